/** Configures the Raft core, the algorithm without I/O, for the runner that connects it to a disk, a clock and a network. */
import { type MemoryStorage, RawNode } from '../core/index.js'
import type { ResolvedRunnerOptions } from './options.js'

/**
 * For how long a follower promises not to vote for another leader, which lease reads rely on. It is the minimum duration of
 * `electionTicks` ticks. One period is deducted because the first tick may fire immediately. Another is deducted because a busy
 * event loop can make one tick late and the next on time (see Ticker).
 */
function votePromiseMs({ electionTicks, tickMs }: ResolvedRunnerOptions): number {
  return (electionTicks - 2) * tickMs
}

/** Creates the core with the runner's fixed settings: pre-vote, check-quorum, step-down on removal and asynchronous writes. */
export function makeCore(options: ResolvedRunnerOptions, storage: MemoryStorage): RawNode {
  return new RawNode({
    id: options.id,
    electionTick: options.electionTicks,
    heartbeatTick: 1,
    storage,
    maxUncommittedEntriesSize: options.maxUncommittedBytes,
    asyncStorageWrites: true,
    checkQuorum: true,
    votePromise: options.leaseReads ? votePromiseMs(options) : 0,
    numberedHeartbeats: true,
    preVote: true,
    ranksTimeouts: true,
    stepDownOnRemoval: true,
    disableProposalForwarding: true,
    waitsForStandby: options.waitsForStandby,
    random: options.random,
  })
}
