import type { Clock } from '../../base/clock.js'
import type { RaftRunner } from '../../raft/runner/index.js'

export interface FirstElectionWorld {
  readonly clock: Clock
  readonly tickMs: number
  readonly raft: Pick<RaftRunner, 'status' | 'campaign'>
  /** Voters that there is a link to, this manager among them. */
  reachable(): ReadonlySet<number>
}

/** Over a link that is up, a leader that lives is heard by then. */
const quietTicks = 2
/** ... and the other voters have mostly come by then, if they come: who asks alone may meet another one who does. */
const companyTicks = 5
/** Managers that start together ask one after the other, this far apart: together they would split the vote. */
const staggerMs = 40

/**
 * An election timeout is there to notice that a leader has gone. Where all managers start together there is none: once all voters are linked, or
 * a majority for a while, and nobody is heard to lead, one asks for votes at once. Should there be a leader after all, those that hear it refuse, and no term grows
 * (thesis §9.6). Once after each start; what comes of it is left to raft.
 */
export class FirstElection {
  readonly #world: FirstElectionWorld
  #waiting: { readonly isWhole: boolean; readonly cancel: () => void } | undefined
  #isOver = false

  constructor(world: FirstElectionWorld) {
    this.#world = world
  }

  /** After news of links or of raft. */
  look(): void {
    if (this.#isOver) return
    const { clock, tickMs, raft, reachable } = this.#world
    const { id, leader, term, conf } = raft.status()
    if (leader !== 0) {
      this.stop()
      return
    }
    const linked = conf.voters.filter((voter) => reachable().has(voter)).sort((a, b) => a - b)
    const [turn, isWhole] = [linked.indexOf(id), linked.length === conf.voters.length]
    const mayAsk = turn >= 0 && linked.length * 2 > conf.voters.length
    if (mayAsk && this.#waiting?.isWhole === isWhole) return
    this.#waiting?.cancel()
    this.#waiting = undefined
    if (!mayAsk) return
    const ticks = isWhole ? quietTicks : quietTicks + companyTicks
    const cancel = clock.after(ticks * tickMs + turn * staggerMs, () => {
      this.stop()
      const now = raft.status()
      // In a newer term somebody has asked, and may have been elected.
      if (now.leader === 0 && now.role === 'follower' && now.term === term) raft.campaign()
    })
    this.#waiting = { isWhole, cancel }
  }

  stop(): void {
    this.#isOver = true
    this.#waiting?.cancel()
  }
}
