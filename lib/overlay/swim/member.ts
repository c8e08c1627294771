/**
 * The record that the SWIM failure detector keeps for each member (a peer), and the rules for ordering and merging records. A
 * member that is accused of having failed refutes that by raising its incarnation number.
 */
import { mixBits } from '../../base/hash.js'
import type { NodeId } from '../../base/ids.js'
import type { SupportedLanes } from './options.js'

/** A member's state. Within one incarnation, a state later in this list overrides an earlier state. */
export type MemberState = 'alive' | 'suspect' | 'dead' | 'left'

/** What an accuser observed: no response, an accepted connection to an unresponsive process, or a refused connection. */
export type FailureEvidence = 'silent' | 'accepting' | 'refused'

/** One member's report that another appears to have failed. */
export interface Accusation {
  readonly by: NodeId
  readonly saw: FailureEvidence
}

/** The data that a member publishes about itself. */
export interface MemberProfile {
  /** The incarnation in which the profile was published. The higher version wins. */
  readonly version: number
  /** `host:port` for both UDP and TCP, or '' for a member that only makes outgoing connections. */
  readonly address: string
  /** Whether the member can be reached by UDP and TCP, or by TCP only. */
  readonly lanes: SupportedLanes
  /** Up to 512 bytes of metadata for higher layers, which SWIM does not interpret. */
  readonly meta: Uint8Array
}

export type ProfileChange = Partial<Pick<MemberProfile, 'meta' | 'address' | 'lanes'>>

export const metaBytesMax = 512
/** Accusations per record: the first, the three confirmations that give the shortest suspicion, and one spare. */
export const accusationsMax = 5

/** The largest epoch, incarnation or profile version on the wire. */
export const numberMax = 0xffff_ffff

/**
 * What is known of a member. Ordered by (epoch, incarnation, state): the epoch counts starts of the process, the incarnation its
 * refutations; both are raised by the member alone.
 */
export interface MemberRecord {
  readonly id: NodeId
  readonly epoch: number
  readonly incarnation: number
  readonly state: MemberState
  /** The profile version of this incarnation. A member that holds an older profile pulls the new one. */
  readonly profileVersion: number
  /** Omitted from a rumour when the recipients should already have the profile. */
  readonly profile: MemberProfile | undefined
  /** The accusations against the member, sorted. Empty in the states `alive` and `left`. */
  readonly accusations: readonly Accusation[]
}

/** Interns a record, so that thousands of tables in one process share equal records. May return its argument. */
export type RecordInterner = (record: MemberRecord) => MemberRecord

const ranks: Readonly<Record<MemberState, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 }
const weights: Readonly<Record<FailureEvidence, number>> = { silent: 0, accepting: 1, refused: 2 }

/** What orders records of one member. */
export type MemberVersion = Pick<MemberRecord, 'epoch' | 'incarnation' | 'state'>

/** Positive if `one` is newer, negative if `other` is newer, and 0 if they rank equally. */
export function compareRecords(one: MemberVersion, other: MemberVersion): number {
  return one.epoch - other.epoch || one.incarnation - other.incarnation || ranks[one.state] - ranks[other.state]
}

/**
 * Copies a record with changes. Naming every field gives all records the same object shape. Reading records dominates the cost of
 * a large group, and is a tenth cheaper this way than with spread copies.
 */
export function reviseMember(record: MemberRecord, change: Partial<MemberRecord>): MemberRecord {
  const { epoch, incarnation, state, profileVersion, accusations } = change
  return {
    id: record.id,
    epoch: epoch ?? record.epoch,
    incarnation: incarnation ?? record.incarnation,
    state: state ?? record.state,
    profileVersion: profileVersion ?? record.profileVersion,
    profile: 'profile' in change ? change.profile : record.profile,
    accusations: accusations ?? record.accusations,
  }
}

/** The record without its profile, for recipients that already have the profile. */
export function withoutProfile(record: MemberRecord): MemberRecord {
  return record.profile === undefined ? record : reviseMember(record, { profile: undefined })
}

/** The member's address, or undefined if the address is unknown or the member only dials out. */
export function addressOf({ profile }: Pick<MemberRecord, 'profile'>): string | undefined {
  return profile?.address === '' ? undefined : profile?.address
}

export function isAliveOrSuspect({ state }: Pick<MemberRecord, 'state'>): boolean {
  return state === 'alive' || state === 'suspect'
}

export function isAlive({ state }: Pick<MemberRecord, 'state'>): boolean {
  return state === 'alive'
}

export function isDead({ state }: Pick<MemberRecord, 'state'>): boolean {
  return state === 'dead'
}

/** Whether a suspect's host still accepts connections, which suggests a paused process rather than a dead one. */
export function isDegraded({ state, accusations }: MemberRecord): boolean {
  return state === 'suspect' && accusations.some(({ saw }) => saw === 'accepting')
}

/** Whether an accuser is credible. */
export type CredibilityCheck = (accuser: NodeId) => boolean

/**
 * Merges two lists, keeping each accuser's strongest accusation and at most `accusationsMax` in total. Credible accusers have
 * priority. Otherwise five dead accusers could crowd out the live ones, and the suspicion would never end.
 * If all accusers are credible, merge order does not matter. Returns `current` itself when `more` adds nothing.
 */
export function mergeAccusations(
  current: readonly Accusation[],
  more: readonly Accusation[],
  isCredible: CredibilityCheck = everyone,
): readonly Accusation[] {
  // Fast path: the same accusations arrive many times.
  if (more === current || more.every((each) => addsNothing(each, current, isCredible))) return current
  const merged = [...current]
  for (const each of more) {
    const at = merged.findIndex(({ by }) => by === each.by)
    if (at === -1) merged.push(each)
    else if (weights[each.saw] > weights[(merged[at] as Accusation).saw]) merged[at] = each
  }
  merged.sort(compareAccusations)
  if (merged.length <= accusationsMax) return merged
  const first = merged.filter(({ by }) => isCredible(by))
  const retained = [...first, ...merged.filter(({ by }) => !isCredible(by))].slice(0, accusationsMax).sort(compareAccusations)
  return retained.every((each, at) => each === current[at]) ? current : retained
}

const everyone: CredibilityCheck = () => true

function addsNothing(each: Accusation, current: readonly Accusation[], isCredible: CredibilityCheck): boolean {
  if (current.some(({ by, saw }) => by === each.by && weights[saw] >= weights[each.saw])) return true
  const last = current[accusationsMax - 1]
  if (last === undefined || compareAccusations(each, last) < 0) return false
  return !isCredible(each.by) || current.every(({ by }) => isCredible(by))
}

function compareAccusations(one: Accusation, other: Accusation): number {
  return weights[other.saw] - weights[one.saw] || (one.by < other.by ? -1 : one.by > other.by ? 1 : 0)
}

/**
 * A record's contribution to the table digest. A suspect hashes as alive, or every passing suspicion would trigger a sync. Dead
 * and left members hash as unknown, because tombstones expire at different times. A table that still has them alive differs
 * anyway.
 */
export function hashRecord({ epoch, incarnation, state, profile }: MemberRecord, idHash: number): number {
  if (!isAliveOrSuspect({ state })) return 0
  return mixBits(mixBits(mixBits(idHash ^ epoch) ^ incarnation) ^ (4 * (profile === undefined ? 0 : profile.version + 1)))
}
