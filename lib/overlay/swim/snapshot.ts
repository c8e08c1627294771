/** Saves and restores the SWIM failure detector's member list, so that a restarted peer knows whom to contact. */
import { type NodeId, parseNodeId } from '../../base/ids.js'
import { array, bytes, natural, object, oneOf, optional, read, string } from '../../base/wire/decode.js'
import type { MemberRecord, MemberState } from './member.js'
import { Roster } from './member-table.js'
import type { SupportedLanes } from './options.js'

/** The member list as stored on disk. Includes failed members, so that a restarted node keeps trying them (serf#333). */
export interface MemberSnapshot {
  readonly members: readonly SavedMember[]
}

export interface SavedMember {
  readonly id: NodeId
  /** Rises when the member restarts. */
  readonly epoch: number
  /** Rises when the member refutes a report of its failure, or changes its address or metadata. */
  readonly incarnation: number
  readonly state: Exclude<MemberState, 'suspect'>
  readonly address: string
  /** `both` for UDP and TCP, or `stream` for TCP only. */
  readonly lanes: SupportedLanes
  readonly meta: Uint8Array
  readonly profileVersion: number
  /** When the member was first recorded as dead or left, in milliseconds since 1970. */
  readonly goneMs?: number | undefined
}

const savedMember = object({
  id: parseNodeId,
  epoch: natural,
  incarnation: natural,
  state: oneOf('alive', 'dead', 'left'),
  address: string,
  lanes: oneOf('both', 'stream'),
  meta: bytes,
  profileVersion: natural,
  goneMs: optional(natural),
})
const snapshot = object({ members: array(savedMember) })

export function snapshotOf(members: Iterable<MemberRecord>): MemberSnapshot {
  const all: SavedMember[] = []
  for (const { id, epoch, incarnation, state, profile } of members) {
    if (profile === undefined) continue
    const { address, lanes, meta, version } = profile
    all.push({
      id,
      epoch,
      incarnation,
      state: state === 'suspect' ? 'alive' : state,
      address,
      lanes,
      meta,
      profileVersion: version,
    })
  }
  return { members: all }
}

/**
 * When each member was first recorded as gone. Without these times, a peer that restarts nightly would never expire a tombstone.
 */
export type GoneTimes = ReadonlyMap<NodeId, number>

export function goneTimesOf({ members }: MemberSnapshot): GoneTimes {
  return new Map(members.flatMap(({ id, goneMs }) => (goneMs === undefined ? [] : [[id, goneMs]])))
}

/** Sets `goneMs` on dead and left members: the time from `before`, or else `wallMs`. */
export function withGoneTimes({ members }: MemberSnapshot, before: GoneTimes, wallMs: number): MemberSnapshot {
  return {
    members: members.map((member) =>
      member.state === 'alive' ? member : { ...member, goneMs: Math.min(before.get(member.id) ?? wallMs, wallMs) },
    ),
  }
}

/** Drops the members that have been gone for `tombstoneMs` or longer. */
export function withoutExpiredMembers({ members }: MemberSnapshot, wallMs: number, tombstoneMs: number): MemberSnapshot {
  return { members: members.filter(({ goneMs }) => goneMs === undefined || wallMs - goneMs < tombstoneMs) }
}

/** Reads what was kept on disk. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
export function readSnapshot(value: unknown): MemberSnapshot {
  return read(snapshot, value, 'members')
}

/** Builds the initial member list from a snapshot. */
export function rosterOf({ members }: MemberSnapshot): Roster {
  return new Roster(
    members.map(({ id, epoch, incarnation, state, address, lanes, meta, profileVersion }) => {
      const profile = { version: profileVersion, address, lanes, meta }
      return { id, epoch, incarnation, state, profileVersion, profile, accusations: [] }
    }),
  )
}
