import type { ConfState, ProgressStatus, RaftId, RawNode } from '../core/index.js'
import { votersOf } from '../core/membership.js'
import type { Applier } from './requests/applier.js'
import { copyConf, type RaftRole, roleOf } from './role-events.js'
import type { SnapshotTransfer } from './snapshots/outgoing-snapshots.js'

/** How many voters there are, and which of them respond. */
export interface QuorumStatus {
  /** The number of members that vote. */
  readonly voters: number
  /** Voters that sent a message within an election timeout, plus this peer. A follower receives messages only from its leader. */
  readonly reachable: number
  /** The ids counted in `reachable`. The core's activity flags are not used, because each quorum check clears them. */
  readonly answering: readonly RaftId[]
}

/** The status of one peer, for operators and for membership management. */
export interface RaftRunnerStatus {
  /** This peer's Raft id. */
  readonly id: RaftId
  /** The latest term that this peer has seen. */
  readonly term: number
  /** The leader's Raft id, or 0 if it is unknown. */
  readonly leader: RaftId | 0
  /** This peer's role in that term. */
  readonly role: RaftRole
  /** The highest index that is known to be committed. */
  readonly commitIndex: number
  /** The highest index that has been applied. */
  readonly appliedIndex: number
  /** The last entry of this peer's log. */
  readonly lastIndex: number
  /** The members. */
  readonly conf: ConfState
  /** By member; empty unless this peer leads. */
  readonly progress: ReadonlyMap<RaftId, ProgressStatus>
  /** Whether enough voters respond. */
  readonly quorum: QuorumStatus
  /** Snapshots on their way from and to this peer. */
  readonly transfers: readonly SnapshotTransfer[]
  /** Why the last snapshot failed. The log is not compacted until one succeeds. */
  readonly snapshotFailure?: string
}

export function runnerStatusOf(
  node: RawNode,
  applier: Applier,
  quorum: QuorumStatus,
  transfers: readonly SnapshotTransfer[],
): RaftRunnerStatus {
  const { id, term, lead, commit, progress, raftState } = node.status()
  return {
    id,
    term,
    leader: lead,
    role: roleOf({ raftState }),
    commitIndex: commit,
    appliedIndex: applier.appliedIndex,
    lastIndex: node.lastIndex(),
    conf: copyConf(applier.conf),
    progress,
    quorum,
    transfers,
  }
}

/**
 * When each peer's last message arrived. Milliseconds are for display, and ticks decide reachability. No ticks pass while this
 * process is stalled, so a stall does not make other peers appear unresponsive.
 */
export class LastContacts {
  readonly #lastContact = new Map<RaftId, { readonly atMs: number; readonly atTick: number }>()
  #ticks = 0

  tick(): void {
    this.#ticks++
  }

  recordContact(id: RaftId, nowMs: number): void {
    this.#lastContact.set(id, { atMs: nowMs, atTick: this.#ticks })
  }

  /** Undefined if the peer has sent nothing yet. */
  heardAtMs(id: RaftId): number | undefined {
    return this.#lastContact.get(id)?.atMs
  }

  isHeard(id: RaftId, withinTicks: number): boolean {
    return this.#ticks - (this.#lastContact.get(id)?.atTick ?? Number.NEGATIVE_INFINITY) <= withinTicks
  }

  quorum(self: RaftId, conf: ConfState, withinTicks: number): QuorumStatus {
    const voters = votersOf(conf)
    const answering = voters.filter((id) => id === self || this.isHeard(id, withinTicks))
    return { voters: voters.length, reachable: answering.length, answering }
  }
}
