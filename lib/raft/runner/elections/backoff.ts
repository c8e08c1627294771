import { type BasicStatus, NONE } from '../../core/index.js'

/** The longest extra wait, in election timeouts. */
const extraTimeoutsMax = 8

/**
 * Gives elections the time that slow disks need. A vote is sent only once it is on disk, so with a disk that is slower than the
 * election timeout, each term would end before its votes arrive. Pure.
 *
 * - A peer without a leader does not count the time of its own writes.
 * - It cannot see the disks of the others, so from the second term in a row without a leader, it adds a wait that doubles with
 *   each term. The first gets none, because its vote may have been split by chance.
 *
 * The wait applies once in a term. A peer without a quorum only asks for pre-votes, so its term stays and it is not slowed down.
 */
export class ElectionBackoff {
  readonly #electionTicks: number
  #term: number | undefined
  #leaderlessTerms = 0
  #ticksLeft = 0

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks
  }

  /** Counts passed ticks, and returns whether the election timers must ignore them. */
  excuses(ticks: number, { term, lead }: Pick<BasicStatus, 'term' | 'lead'>, isWriting: boolean): boolean {
    const isNewTerm = term !== (this.#term ?? term)
    this.#term = term
    if (lead !== NONE) {
      this.#leaderlessTerms = 0
      this.#ticksLeft = 0
      return false
    }
    if (isNewTerm && ++this.#leaderlessTerms > 1)
      this.#ticksLeft = this.#electionTicks * Math.min(2 ** (this.#leaderlessTerms - 1), extraTimeoutsMax)
    if (isWriting) return true
    if (this.#ticksLeft <= 0) return false
    this.#ticksLeft -= ticks
    return true
  }
}
