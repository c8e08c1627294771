import type { Clock } from '../../../base/clock.js'
import type { RaftRunner } from '../../../raft/runner/index.js'

export interface FirstElectionDeps {
  readonly clock: Clock
  readonly tickMs: number
  readonly raft: Pick<RaftRunner, 'status' | 'campaign'>
  /** The voters with a live link, including this manager. */
  reachable(): ReadonlySet<number>
}

/** A live leader's heartbeat arrives over a working link within this many ticks. */
const quietTicks = 2
/** The extra wait while some voters are not linked yet. Campaigning without them risks competing candidates. */
const missingVoterTicks = 5
/** Managers that start together campaign this far apart, to avoid a split vote. */
const staggerMs = 40

/**
 * Skips the election timeout when all managers start together and there is no leader to wait for. A manager campaigns once all
 * voters are linked, or a majority has been linked for a while. If a leader does exist, its followers reject the pre-vote and no
 * term increases (thesis §9.6). Runs at most once per start.
 */
export class FirstElection {
  readonly #deps: FirstElectionDeps
  #waiting: { readonly isComplete: boolean; readonly cancel: () => void } | undefined
  #isOver = false

  constructor(deps: FirstElectionDeps) {
    this.#deps = deps
  }

  /** Call after any change of links or Raft state. */
  check(): void {
    if (this.#isOver) return
    const { clock, tickMs, raft, reachable } = this.#deps
    const { id, leader, term, conf } = raft.status()
    if (leader !== 0) {
      this.stop()
      return
    }
    const linked = conf.voters.filter((voter) => reachable().has(voter)).sort((a, b) => a - b)
    const [rank, isComplete] = [linked.indexOf(id), linked.length === conf.voters.length]
    const mayCampaign = rank >= 0 && linked.length * 2 > conf.voters.length
    if (mayCampaign && this.#waiting?.isComplete === isComplete) return
    this.#waiting?.cancel()
    this.#waiting = undefined
    if (!mayCampaign) return
    const ticks = isComplete ? quietTicks : quietTicks + missingVoterTicks
    const cancel = clock.after(ticks * tickMs + rank * staggerMs, () => {
      this.stop()
      const now = raft.status()
      // A newer term means that another manager has campaigned and may have won.
      if (now.leader === 0 && now.role === 'follower' && now.term === term) raft.campaign()
    })
    this.#waiting = { isComplete, cancel }
  }

  stop(): void {
    this.#isOver = true
    this.#waiting?.cancel()
  }
}
