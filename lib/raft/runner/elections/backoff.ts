import { backoffMs } from '../../../base/backoff.js'
import type { Random } from '../../../base/random.js'
import { type BasicStatus, NONE } from '../../core/index.js'

/** The longest extra wait, in election timeouts. */
const extraTimeoutsMax = 16

export interface ElectionBackoffParts {
  readonly electionTicks: number
  readonly random: Random
  status(): Pick<BasicStatus, 'term' | 'lead'>
  /** Whether this peer's disk is writing. */
  isWriting(): boolean
}

/**
 * Gives an election the time that slow disks need. A vote is sent only once it is on disk, so with a disk that is slower than the
 * election timeout, each term would end before its votes arrive.
 *
 * - During an election, a peer waits for its own writes.
 * - It cannot see the disks of the others. So from the second term in a row without a leader, it adds a wait that doubles with
 *   each term. Half of the wait is random, so that it also separates candidates that split the vote.
 *
 * The wait applies once in a term. A peer without a quorum only asks for pre-votes, so its term stays and it is not slowed down.
 */
export class ElectionBackoff {
  readonly #parts: ElectionBackoffParts
  #term: number | undefined
  #leaderlessTerms = 0
  #ticksLeft = 0

  constructor(parts: ElectionBackoffParts) {
    this.#parts = parts
  }

  /** Call when the leader changes, because a term can be shorter than a tick. */
  update(): void {
    const { electionTicks, random, status } = this.#parts
    const { term, lead } = status()
    if (lead !== NONE) this.#leaderlessTerms = 0
    else if (term !== (this.#term ?? term)) {
      const failed = this.#leaderlessTerms++
      const boundsInTicks = { firstMs: electionTicks, maxMs: extraTimeoutsMax * electionTicks }
      this.#ticksLeft = failed === 0 ? 0 : backoffMs(failed, boundsInTicks, random)
    }
    this.#term = term
  }

  /** Whether this peer must not begin another campaign yet. */
  isWaiting(): boolean {
    this.update()
    return this.#leaderlessTerms > 0 && (this.#parts.isWriting() || this.#ticksLeft > 0)
  }

  /** Counts passed ticks, and returns whether the election timers must ignore them. */
  excuses(ticks: number): boolean {
    if (!this.isWaiting()) return false
    if (!this.#parts.isWriting()) this.#ticksLeft -= ticks
    return true
  }
}
