import type { Lease } from './lease.js'
import type { RaftLog } from './log.js'
import type { Tracker } from './membership.js'
import type { Message, MessageFields, MessageType } from './messages.js'
import type { ResolvedRaftOptions } from './options.js'
import type { ReadQueue } from './read-queue.js'
import type { StandbyWait } from './standby-wait.js'
import type { RaftId, RaftState, ReadState } from './state.js'

/**
 * One Raft server as the rules of its roles see it (thesis Figure 3.1). `Raft` in raft.ts implements it, and passes itself to
 * follower.ts, candidate.ts and leader.ts. A role changes this state and sends messages, but cannot step or tick the server.
 */
export interface Server {
  readonly id: RaftId
  readonly options: ResolvedRaftOptions
  readonly log: RaftLog
  /** The members, their replication progress, and the votes of the current election. */
  tracker: Tracker

  readonly term: number
  readonly state: RaftState
  lead: RaftId
  /** Confirmed reads that have yet to be handed to the caller. */
  readonly readStates: ReadState[]
  electionElapsed: number
  /** Ticks since this peer last responded to a heartbeat, which renews its promise not to vote for another leader. */
  ticksSincePromise: number
  /** The index of the last snapshot that was restored. */
  restoredIndex: number

  // --- leader state
  leadTransferee: RaftId
  /** No membership change may be proposed before this index is applied. */
  pendingConfIndex: number
  uncommittedBytes: number
  /** Reads that wait for a quorum to confirm this leader. */
  readonly reads: ReadQueue
  /** Tracks for how long no other peer can be elected. */
  readonly lease: Lease
  /** Delays a sole voter's commits. @internal */
  readonly standbyWait: StandbyWait

  // --- queries. `isBound`: a promise not to vote or campaign is in force. `promotable`: this peer may campaign.
  readonly isBound: boolean
  readonly promotable: boolean
  committedInCurrentTerm(): boolean
  newTracker(): Tracker

  // --- messages out
  send(type: MessageType, to: RaftId, fields?: MessageFields): void
  forward(m: Message, to: RaftId): void
  queue(m: Message): void

  // --- roles
  becomeFollower(term: number, lead: RaftId): void
  becomePreCandidate(): void
  becomeCandidate(): void
  becomeLeader(): void
}
