/**
 * The messages that the SWIM failure detectors of peers exchange, and the effects that the I/O-free core asks its runner to
 * perform. A rumour is a member record that is piggybacked on a packet. A brief is a record's `MemberSummary`. A member's epoch
 * rises when it restarts, and its incarnation when it refutes a report of its failure. To compare their member tables, peers
 * divide them into buckets by id, and hash each bucket.
 */
import type { NodeId } from '../../base/ids.js'
import type { Coordinate } from './coordinate.js'
import type { FailureEvidence, MemberRecord } from './member.js'
import type { SupportedLanes } from './options.js'

/**
 * How a packet travels. UDP datagrams may be lost or reordered. A link, the TCP connection between two peers, is reliable and
 * ordered while it lasts.
 */
export type SwimLane = 'datagram' | 'link'

/** One message with its sender and recipient. Rumours fill the remaining space. */
export interface SwimPacket {
  /** Lets a process at a reused address discard packets meant for its predecessor. */
  readonly to: NodeId
  readonly from: NodeId
  readonly epoch: number
  readonly incarnation: number
  readonly message: SwimMessage
  readonly records: readonly MemberRecord[]
}

export type SwimMessage =
  /** `digest` is the hash of the sender's table. A receiver whose digest differs requests a sync. */
  | { readonly type: 'ping'; readonly seq: number; readonly digest: number }
  | { readonly type: 'ack'; readonly seq: number; readonly digest: number; readonly coordinate: Coordinate }
  /**
   * Asks the receiver to ping `target` as a relay. `remainingMs` is what is left of the requester's deadline; a nack counts only
   * within it.
   */
  | { readonly type: 'ping-req'; readonly seq: number; readonly target: NodeId; readonly remainingMs: number }
  /** The target answered the relay. */
  | { readonly type: 'heard'; readonly seq: number }
  /** The target did not answer the relay. Shows the requester that its own network works. */
  | { readonly type: 'nack'; readonly seq: number }
  /** Carries only records, which the receiver passes on. */
  | { readonly type: 'gossip' }
  /** The sender's bucket hashes. Requests briefs of the buckets that differ. */
  | { readonly type: 'sync'; readonly buckets: Uint32Array }
  /** All the sender's records in the listed buckets out of `count`. Records are encoded as briefs. */
  | {
      readonly type: 'briefs'
      readonly count: number
      readonly buckets: readonly number[]
      readonly briefs: readonly (MemberSummary | MemberRecord)[]
    }
  /** Requests the full records of these members. */
  | { readonly type: 'pull'; readonly ids: readonly NodeId[] }
  /** Carries records that answer a pull or repair a difference. They may be old. */
  | { readonly type: 'share' }

/** A record without accusations and profile. `profileVersion` is the version stored, which may lag the version announced. */
export type MemberSummary = Pick<MemberRecord, 'id' | 'epoch' | 'incarnation' | 'state' | 'profileVersion'>

export function briefOf(brief: MemberSummary | MemberRecord): MemberSummary {
  if (!('profile' in brief)) return brief
  const profileVersion = brief.profile?.version ?? 0
  return profileVersion === brief.profileVersion ? brief : { ...brief, profileVersion }
}

/**
 * Evidence about a peer from links and connection attempts.
 * - `linked`, `closed`: a link came up, or closed cleanly.
 * - `reset`, `expired`: a link broke, or timed out.
 * - `refused`, `accepting`: the peer's host refused or accepted a connection.
 * - `silent`: a dial timed out.
 * - `local`: our own network failed, which proves nothing about the peer.
 */
export type PeerEvidence = 'linked' | 'closed' | 'reset' | 'expired' | FailureEvidence | 'local'

/** Signals that a member changed. `members()` has the authoritative state. */
export interface SwimEvent {
  readonly type: 'joined' | 'alive' | 'suspect' | 'degraded' | 'failed' | 'left' | 'updated'
  readonly member: MemberRecord
}

export type SwimEffect =
  | { readonly type: 'send'; readonly lane: SwimLane; readonly address: string; readonly packet: SwimPacket }
  /** Try to connect to the peer, and report the result through `evidence`: `refused`, `accepting`, `silent` or `local`. */
  | { readonly type: 'triage'; readonly peer: NodeId; readonly address: string; readonly timeoutMs: number }
  /** The complete set of peers to which membership needs links. */
  | { readonly type: 'neighbours'; readonly peers: readonly MemberRecord[] }
  /** Dial a dead member in case it is back, since datagrams may not reach it. */
  | { readonly type: 'connect'; readonly peer: NodeId; readonly address: string }
  | { readonly type: 'event'; readonly event: SwimEvent }
  /** Our datagrams turned out to be blocked (`stream`) or to work again. The change is gossiped to all members. */
  | { readonly type: 'lanes'; readonly lanes: SupportedLanes }
  /** A peer reported a later epoch of this member, and we moved above it. Another process may be using our id. */
  | { readonly type: 'outbid'; readonly epoch: number }
