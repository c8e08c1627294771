/**
 * Builds the status reports of one Raft peer: its role, term and indexes and, on the leader, each member's replication progress.
 */
import type { ProgressState } from './progress.js'
import type { Raft } from './raft.js'
import type { ConfState, RaftId, RaftState } from './state.js'

/** The part of the status that is cheap to compute: a single flat object. */
export interface BasicStatus {
  /** This peer. */
  readonly id: RaftId
  /** The latest term that this peer has seen. */
  readonly term: number
  /** The candidate that got this peer's vote in that term, or `NONE`. */
  readonly vote: RaftId
  /** The highest index that is known to be committed. */
  readonly commit: number
  /** The highest index that has been applied. */
  readonly applied: number
  /** The leader, or `NONE` if none is known. */
  readonly lead: RaftId
  /** This peer's role. */
  readonly raftState: RaftState
}

/** One member as the leader sees it. */
export interface ProgressStatus {
  /** The highest index that the member is known to have. */
  readonly match: number
  /** The index of the next entry to send. */
  readonly next: number
  /** Whether the leader probes the member's log, streams entries, or sends a snapshot. */
  readonly state: ProgressState
  /** The leader sends no more entries for now. */
  readonly paused: boolean
  /** The index of the snapshot that is on its way, or 0. */
  readonly pendingSnapshot: number
  /** The member has answered since the leader last checked its quorum. */
  readonly recentActive: boolean
  /** The member does not vote. */
  readonly isLearner: boolean
  /** Number of append messages in flight. */
  readonly inflight: number
  /** The limit of append messages in flight is reached. */
  readonly inflightFull: boolean
}

/** A read-only view for operators and for membership management. */
export interface RaftStatus extends BasicStatus {
  /** The member to which this leader is handing over, or `NONE`. */
  readonly leadTransferee: RaftId
  /** The members. */
  readonly config: ConfState
  /** By member, in ascending order; empty unless this peer leads. */
  readonly progress: ReadonlyMap<RaftId, ProgressStatus>
}

export function basicStatusOf(raft: Raft): BasicStatus {
  return {
    id: raft.id,
    term: raft.term,
    vote: raft.vote,
    commit: raft.log.committed,
    applied: raft.log.applied,
    lead: raft.lead,
    raftState: raft.state,
  }
}

export function statusOf(raft: Raft): RaftStatus {
  const progress = new Map<RaftId, ProgressStatus>()
  for (const peer of raft.state === 'StateLeader' ? raft.tracker.members : []) {
    progress.set(peer.id, {
      match: peer.match,
      next: peer.next,
      state: peer.state,
      paused: peer.paused,
      pendingSnapshot: peer.pendingSnapshot,
      recentActive: peer.recentActive,
      isLearner: peer.isLearner,
      inflight: peer.inflights.count,
      inflightFull: peer.inflights.full,
    })
  }
  return { ...basicStatusOf(raft), leadTransferee: raft.leadTransferee, config: raft.tracker.conf, progress }
}
