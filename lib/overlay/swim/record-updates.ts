/**
 * Merges incoming member records into the SWIM failure detector's table. Records are ordered by epoch, which rises when a process
 * restarts, and then by incarnation, which a member raises to refute a report of its failure. A profile holds a member's address
 * and metadata. An accusation is one member's report that another has failed. A degraded member is a suspect whose host still
 * accepts connections. A rumour is a record that is spread by gossip, either urgently (`pressing`) or at a low rate (`calm`).
 */
import type { NodeId } from '../../base/ids.js'
import { TokenBucket } from '../../base/token-bucket.js'
import { FlapDamper } from './damping.js'
import {
  type Accusation,
  compareRecords,
  type FailureEvidence,
  isAliveOrSuspect,
  isDegraded,
  type MemberProfile,
  type MemberRecord,
  numberMax,
  type ProfileChange,
  reviseMember,
  withoutProfile,
} from './member.js'
import type { MemberSummary, SwimEvent } from './messages.js'
import { Neighbours } from './neighbours.js'
import type { Prober } from './prober.js'
import type { SwimState } from './shared-state.js'
import { Suspicions } from './suspicions.js'

/** Minimum intervals between notices to a suspect, and to a degraded member, which is overloaded and also learns from pings. */
const [resendMs, resendDegradedMs] = [500, 5000]
/** Minimum interval between raises of our own epoch. */
const epochRaiseIntervalMs = 1000
/** Limit on the table size, tombstones included, because an attacker can invent ids for free. */
const membersMax = 32_768
/** Rate limit for probes that verify old reports. When a large partition heals, each member receives thousands of reports. */
const [checksMax, checksPerSecond] = [16, 16]
/**
 * After a dead member returns, old reports are distrusted for this long, as they may come from the other side of a partition.
 * This is several times what healing takes. A flapping or lying member can prolong the state, and members then verify reports at
 * a limited rate.
 */
const partitionHealingMs = 60_000

/** How a record arrived: as a rumour, in a small reply, or in a bulk reply of old records. */
export type RecordOrigin = 'news' | 'answer' | 'history'

/** Applies every update to a member record: picks the newer record, emits events, spreads rumours and refutes claims about us. */
export class RecordUpdater {
  readonly #local: SwimState
  readonly #prober: Prober
  readonly suspicions: Suspicions
  readonly damper = new FlapDamper()
  readonly neighbours: Neighbours
  /** Removed from the cluster for good. */
  readonly removed = new Set<NodeId>()
  readonly #goneSince = new Map<NodeId, number>()
  readonly #sentAtMs = new Map<NodeId, number>()
  readonly #checks = new TokenBucket(checksMax, checksPerSecond)
  #isLeaving = false
  #epochRaisedMs = Number.NEGATIVE_INFINITY
  #returnedMs = Number.NEGATIVE_INFINITY

  constructor(local: SwimState, prober: Prober) {
    this.#local = local
    this.#prober = prober
    this.neighbours = new Neighbours(local)
    this.suspicions = new Suspicions(local, {
      publish: (record) => this.#accept(record, 'news'),
      conclude: (record) => this.#accept(record, 'conclusion'),
      check: (subject, dial) => prober.check(subject, dial),
    })
  }

  get isLeaving(): boolean {
    return this.#isLeaving
  }

  /** Records a packet from a member. A packet from a member considered dead reveals a partition. */
  recordContact(from: NodeId, epoch: number): void {
    const current = this.#local.table.get(from)
    if (current?.state === 'dead' && current.epoch === epoch) this.#recordPartition()
  }

  /** Records a partition and drops our death rumours. The other side would otherwise accept them for its own live members. */
  #recordPartition(): void {
    this.#returnedMs = this.#local.nowMs
    this.#local.rumours.dropDead()
  }

  /** Merges a record from another member. Returns true if it changed something. */
  learn(record: MemberRecord, origin: RecordOrigin, from: NodeId): boolean {
    if (record.id === this.#local.id) return this.#refute(record, from)
    if (this.removed.has(record.id)) return false
    const current = this.#local.table.get(record.id)
    if (current === undefined) {
      if (this.#local.table.size >= membersMax) return false
      // A member that joined through us is announced to the others directly, and so needs no rumour.
      const isIntroducedByUs = this.#local.introductions.take(record, from)
      return this.#accept(record, origin === 'history' || isIntroducedByUs ? 'history' : 'news')
    }
    const order = compareRecords(record, current)
    if (order < 0) return this.#takeProfile(current, record, origin)
    if (order === 0) return this.#addAccusations(current, record, origin) || this.#takeProfile(current, record, origin)
    if (record.state === 'dead' && isAliveOrSuspect(current)) return this.#handleDeathReport(current, record, origin, from)
    return this.#accept(record, origin === 'history' ? 'history' : 'news')
  }

  /** Handles a death report about an alive or suspect member. Without enough witnesses it counts only as a suspicion. */
  #handleDeathReport(current: MemberRecord, death: MemberRecord, origin: RecordOrigin, from: NodeId): boolean {
    if (death.epoch > current.epoch)
      return this.#accept(reviseMember(death, { profile: death.profile ?? current.profile }), 'news')
    const accusations = this.suspicions.together(current.state === 'suspect' ? current.accusations : [], death.accusations)
    // Undefined unless enough credible members have accused it.
    const proof = this.suspicions.proofOf(accusations)
    // A death in a sync reply may be old. Probe the member instead, unless the report has proof and no partition is healing.
    if (origin !== 'news' && current.state === 'alive' && !(proof !== undefined && this.#hasNoRecentPartition)) {
      this.#investigate(death)
      return false
    }
    if (proof !== undefined)
      return this.#accept(reviseMember(death, { accusations: proof }), origin === 'history' ? 'history' : 'news')
    const opinion = accusations.length > 0 ? accusations : [{ by: from, saw: 'silent' } as const]
    return this.#learnSuspicion(current, reviseMember(death, { state: 'suspect', accusations: opinion }))
  }

  /**
   * True if no dead member returned recently. Old reports with witnesses are then accepted without a probe. Otherwise, after a
   * fifth of 10,000 members failed, each survivor would probe hundreds.
   */
  get #hasNoRecentPartition(): boolean {
    return this.#local.nowMs - this.#returnedMs >= partitionHealingMs
  }

  /**
   * Resolves a member that is dead in one table and alive in another. After a partition each side considers the other side dead,
   * so the member is probed and the report is not synced. Returns false if no partition is healing.
   */
  probeIfHealing(death: MemberSummary): boolean {
    if (this.#hasNoRecentPartition) return false
    this.#investigate(death)
    return true
  }

  /** Probes the accused member and gives it the chance to refute. */
  #investigate(death: MemberSummary): void {
    const { id, epoch, incarnation, state, profileVersion } = death
    if (this.#prober.isProbing(id) || !this.#checks.take(this.#local.nowMs)) return
    // Omit the accusations, so that the member does not reply to each accuser separately.
    this.sendRecord(id, { id, epoch, incarnation, state, profileVersion, profile: undefined, accusations: [] })
    this.#prober.check(id)
  }

  #learnSuspicion(current: MemberRecord, suspicion: MemberRecord): boolean {
    return compareRecords(suspicion, current) > 0
      ? this.#accept(suspicion, 'news')
      : this.#addAccusations(current, suspicion, 'news')
  }

  #addAccusations(current: MemberRecord, record: MemberRecord, origin: RecordOrigin): boolean {
    if (current.state !== 'suspect') return false
    const accusations = this.suspicions.together(current.accusations, record.accusations)
    if (accusations === current.accusations) return false
    // Once there are enough confirmations, spread only stronger evidence.
    const isEnough =
      current.accusations.length > this.#local.options.confirmations && !hasStrongerEvidence(accusations, current.accusations)
    const next = reviseMember(current, { accusations, profile: record.profile })
    return this.#accept(next, isEnough || origin === 'history' ? 'history' : 'news')
  }

  /** Adopts a newer profile, which may arrive later than the member's state. */
  #takeProfile(current: MemberRecord, record: MemberRecord, origin: RecordOrigin): boolean {
    const { epoch, profile } = record
    if (profile === undefined || epoch !== current.epoch || profile.version <= (current.profile?.version ?? 0)) return false
    const isComplete =
      compareRecords(record, current) === 0 && current.accusations.length === 0 && record.accusations.length === 0
    const profileVersion = Math.max(current.profileVersion, profile.version)
    const canReuseRecord = isComplete && profileVersion === record.profileVersion
    const next = this.#local.share(canReuseRecord ? record : reviseMember(current, { profile, profileVersion }))
    this.#local.table.set(next)
    if (origin === 'news') this.#local.spread(next, current.profile === undefined ? 'calm' : 'pressing')
    this.suspicions.dialability.check(next.id)
    this.neighbours.moved(current, next)
    this.event('updated', next)
    return true
  }

  /**
   * Stores a newer record and emits its events. Spreads the record unless its origin is `history`. A `conclusion` is our own
   * decision that a suspect is dead, which the other members reach too.
   */
  #accept(update: MemberRecord, origin: 'news' | 'history' | 'conclusion'): boolean {
    // Recipients already share an alive record. Each member builds its own accusation lists, so those records need interning.
    const record = update.state === 'alive' ? update : this.#local.share(update)
    const current = this.#local.table.get(record.id)
    const known = current?.epoch === record.epoch ? current.profile : undefined
    const isKnownNewer = known !== undefined && known.version > (record.profile?.version ?? 0)
    // After a restart reported without a profile, keep the old address. Its version of 0 triggers a pull of the new profile.
    const profile = isKnownNewer ? known : (record.profile ?? known ?? oldProfile(current))
    const next = profile === record.profile ? record : this.#local.share(reviseMember(record, { profile }))
    // A new incarnation closes the old suspicion: the member refuted it, even if we missed the refutation.
    if (
      current !== undefined &&
      (next.state !== 'suspect' || next.epoch !== current.epoch || next.incarnation !== current.incarnation)
    )
      this.suspicions.close(current, next)
    this.#local.table.set(next)
    const isCalm = current === undefined || origin === 'conclusion'
    if (origin !== 'history') this.#local.spread(recordToSpread(record, current), isCalm ? 'calm' : 'pressing')
    if (current?.state === 'dead' && current.epoch === next.epoch && isAliveOrSuspect(next)) this.#recordPartition()
    if (!isAliveOrSuspect(next)) this.#goneSince.set(next.id, Math.trunc(this.#local.nowMs))
    else if (current !== undefined && !isAliveOrSuspect(current)) this.#goneSince.delete(next.id)
    if (next.state === 'suspect') this.suspicions.update(next)
    // Test whether the address in the new profile accepts connections.
    if (next.profile !== undefined && next.profile !== known) this.suspicions.dialability.check(next.id)
    if (current !== undefined && isAliveOrSuspect(next)) this.neighbours.moved(current, next)
    this.#announce(current, next)
    return true
  }

  #announce(current: MemberRecord | undefined, next: MemberRecord): void {
    const wasHere = current !== undefined && isAliveOrSuspect(current)
    // Update the set of ring neighbours to which we keep connections.
    if (current === undefined && isAliveOrSuspect(next)) this.neighbours.arrived()
    else if (wasHere !== isAliveOrSuspect(next)) this.neighbours.announce()
    const isRestart = current !== undefined && current.epoch !== next.epoch
    switch (next.state) {
      case 'alive':
        if (!wasHere || isRestart) this.event('joined', next)
        else if (current.state === 'suspect') this.event('alive', next)
        if (wasHere && next.profile !== current.profile) this.event('updated', next)
        return
      case 'suspect':
        if (isDegraded(next) && !(current !== undefined && isDegraded(current))) this.event('degraded', next)
        else if (current?.state !== 'suspect') this.event('suspect', next)
        return
      case 'dead':
        if (wasHere) this.event('failed', next)
        return
      case 'left':
        if (wasHere) this.event('left', next)
    }
  }

  event(type: SwimEvent['type'], member: MemberRecord): void {
    if (type === 'failed' || type === 'degraded') this.damper.penalise(member.id, this.#local.nowMs)
    this.#local.emit({ type: 'event', event: { type, member } })
  }

  /** Refutes a claim about this member by gossiping a higher incarnation. The sender and the accusers are notified directly. */
  #refute(record: MemberRecord, from: NodeId): boolean {
    const { self } = this.#local
    if (record.epoch > self.epoch) return this.#raiseEpochAbove(record.epoch, self.profile)
    const isOld = compareRecords(record, self) <= 0 && record.profileVersion <= self.profileVersion
    if (this.#isLeaving || record.epoch < self.epoch || isOld) return false
    // Being declared dead is direct evidence of a partition.
    if (record.state === 'dead') this.#recordPartition()
    // Being accused suggests that we are slow, so worsen our own health score, which lengthens our timeouts.
    if (record.state !== 'alive') this.#local.awareness.add(1)
    const incarnation = Math.max(record.incarnation, record.profileVersion, self.incarnation) + 1
    // A forged record can exhaust the incarnation numbers. A new epoch resets them.
    if (incarnation > numberMax) return this.#raiseEpochAbove(self.epoch, self.profile)
    if (record.profileVersion <= self.profileVersion) this.publish(reviseMember(self, { incarnation }))
    else this.publish(reviseMember(self, { incarnation, profileVersion: incarnation, profile: profileOf(self, incarnation) }))
    const short = [withoutProfile(this.#local.self)]
    const accusers = new Set([from, ...record.accusations.map(({ by }) => by)])
    for (const accuser of accusers) this.#local.send(accuser, { type: 'gossip' }, { records: short })
    return true
  }

  /**
   * Moves above a later epoch reported for this member. The cause is a forgery, a restored data directory or a second process
   * with our id. The link layer handles duplicates. Stopping here would let any member silence another.
   */
  #raiseEpochAbove(epoch: number, profile: MemberProfile | undefined): boolean {
    const { nowMs, self } = this.#local
    if (this.#isLeaving || epoch >= numberMax || nowMs - this.#epochRaisedMs < epochRaiseIntervalMs) return false
    this.#epochRaisedMs = nowMs
    this.#local.emit({ type: 'outbid', epoch })
    const later = { ...(profile as MemberProfile), version: 1 }
    this.publish(reviseMember(self, { epoch: epoch + 1, incarnation: 1, profileVersion: 1, profile: later }))
    return true
  }

  /** Publishes our next incarnation, with any profile change. Starts a new epoch if the incarnation numbers are exhausted. */
  publishIncarnation(change?: ProfileChange): void {
    const { self } = this.#local
    const profile = change === undefined ? self.profile : { ...(self.profile as MemberProfile), ...change }
    const incarnation = self.incarnation + 1
    if (incarnation > numberMax) {
      const isPossible = !this.#isLeaving && self.epoch < numberMax
      if (!this.#raiseEpochAbove(self.epoch, profile) && isPossible)
        this.#local.after(epochRaiseIntervalMs, () => this.publishIncarnation(change))
      return
    }
    const announced = { ...(profile as MemberProfile), version: incarnation }
    this.publish(
      reviseMember(
        self,
        change === undefined ? { incarnation } : { incarnation, profileVersion: incarnation, profile: announced },
      ),
    )
  }

  /** Stores and spreads a new version of our own record. */
  publish(self: MemberRecord): void {
    const before = this.#local.self
    this.#local.table.set(self)
    this.#local.spread(self.profile === before.profile ? withoutProfile(self) : self)
  }

  /** Sends a member the record that we hold about it. Rate limited. */
  sendRecord(id: NodeId, record: MemberRecord): void {
    const { nowMs } = this.#local
    const againMs = isDegraded(record) ? resendDegradedMs : resendMs
    if (nowMs - (this.#sentAtMs.get(id) ?? Number.NEGATIVE_INFINITY) < againMs) return
    this.#sentAtMs.set(id, nowMs)
    this.#local.send(id, { type: 'gossip' }, { records: [withoutProfile(record)] })
  }

  /** Announces that we leave. Claims about this member are no longer refuted. */
  leave(): void {
    if (this.#isLeaving) return
    this.#isLeaving = true
    const { self } = this.#local
    const farewell = reviseMember(self, { incarnation: Math.min(self.incarnation + 1, numberMax), state: 'left' })
    this.#local.table.set(farewell)
    this.#local.spread(withoutProfile(farewell))
  }

  /** Forgets a member that was removed from the cluster, and ignores further records about it. */
  remove(id: NodeId): void {
    this.removed.add(id)
    const current = this.#local.table.get(id)
    if (current === undefined || id === this.#local.id) return
    const gone = reviseMember(current, { state: 'left', accusations: [] })
    this.suspicions.close(current, gone)
    this.#local.rumours.drop(id)
    this.#local.table.delete(id)
    if (isAliveOrSuspect(current)) this.event('left', gone)
    this.neighbours.announce()
  }

  /** Deletes these records unless they have been updated since. */
  forget(records: readonly MemberRecord[]): void {
    const { table } = this.#local
    for (const record of records) if (table.get(record.id) === record) table.delete(record.id)
  }

  prune(nowMs: number): void {
    const { options, table } = this.#local
    this.suspicions.prune(nowMs)
    for (const id of this.damper.prune(nowMs)) {
      const record = table.get(id)
      if (record?.state === 'alive') this.event('alive', record)
    }
    for (const [id, atMs] of this.#sentAtMs) if (nowMs - atMs > resendDegradedMs) this.#sentAtMs.delete(id)
    for (const [id, atMs] of this.#goneSince) {
      if (nowMs - atMs < options.tombstoneMs) continue
      this.#goneSince.delete(id)
      table.delete(id)
    }
  }
}

/** Whether `next` has more refusals than `current`, or the first accepted connection. */
function hasStrongerEvidence(next: readonly Accusation[], current: readonly Accusation[]): boolean {
  const count = (all: readonly Accusation[], seen: FailureEvidence): number => all.filter(({ saw }) => saw === seen).length
  return count(next, 'refused') > count(current, 'refused') || (count(next, 'accepting') > 0 && count(current, 'accepting') === 0)
}

/** The record to spread. Includes the profile only if it is new to us, and so probably to others. */
function recordToSpread(record: MemberRecord, current: MemberRecord | undefined): MemberRecord {
  if (record.profile === undefined) return record
  const isNew =
    current === undefined || current.epoch !== record.epoch || (current.profile?.version ?? 0) < record.profile.version
  return isNew ? record : withoutProfile(record)
}

function profileOf({ profile }: MemberRecord, version: number): MemberProfile {
  return { ...(profile as MemberProfile), version }
}

/** The previous epoch's profile, used to reach the member until its new profile arrives. */
function oldProfile(current: MemberRecord | undefined): MemberProfile | undefined {
  return current?.profile === undefined ? undefined : { ...current.profile, version: 0 }
}
