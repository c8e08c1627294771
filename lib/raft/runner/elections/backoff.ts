import { type BasicStatus, type Message, NONE } from '../../core/index.js'

/** The longest extra wait, in election timeouts. */
const extraTimeoutsMax = 8

export interface ElectionBackoffParts {
  readonly electionTicks: number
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
 *   each term. A rejected vote ends that wait, because a split vote needs a new term, and not more time.
 *
 * The wait applies once in a term. A peer without a quorum only asks for pre-votes, so its term stays and it is not slowed down.
 */
export class ElectionBackoff {
  readonly #parts: ElectionBackoffParts
  #term: number | undefined
  #rejectedInTerm = 0
  #leaderlessTerms = 0
  #ticksLeft = 0

  constructor(parts: ElectionBackoffParts) {
    this.#parts = parts
  }

  /** Whether this peer must not begin another campaign yet. */
  isWaiting(): boolean {
    const { electionTicks, status, isWriting } = this.#parts
    const { term, lead } = status()
    if (lead !== NONE) this.#leaderlessTerms = 0
    else if (term !== (this.#term ?? term)) {
      const failed = this.#leaderlessTerms++
      this.#ticksLeft = failed === 0 ? 0 : electionTicks * Math.min(2 ** failed, extraTimeoutsMax)
    }
    this.#term = term
    return this.#leaderlessTerms > 0 && (isWriting() || (this.#ticksLeft > 0 && term !== this.#rejectedInTerm))
  }

  /** Counts passed ticks, and returns whether the election timers must ignore them. */
  excuses(ticks: number): boolean {
    if (!this.isWaiting()) return false
    if (!this.#parts.isWriting()) this.#ticksLeft -= ticks
    return true
  }

  onMessages(messages: readonly Pick<Message, 'type' | 'reject' | 'term'>[]): void {
    for (const { type, reject, term } of messages) if (type === 'MsgVoteResp' && reject) this.#rejectedInTerm = term
  }
}
