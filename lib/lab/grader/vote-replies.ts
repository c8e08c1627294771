/**
 * Helps the grader to advise a student whose Raft became leader without a majority: it may have counted a stale vote, a duplicate
 * or a refusal.
 */
import type { GraderMessage } from './actions.js'

const adviceFor = {
  stale: 'It has received a vote of an earlier term. Ignore replies to requests of earlier terms',
  copy: 'It has received the same vote twice. Count each voter once',
} as const

/** The replies that a server has received during one candidacy. They show why it leads without a majority. */
export class VoteReplies {
  readonly #term: number
  readonly #voters = new Set<number>()
  readonly #invalid: (keyof typeof adviceFor | 'refusal')[] = []

  constructor(term: number) {
    this.#term = term
  }

  received({ from, rpc, isAccepting }: GraderMessage): void {
    if (!isAccepting) this.#invalid.push('refusal')
    else if (rpc.term < this.#term) this.#invalid.push('stale')
    else if (this.#voters.has(from)) this.#invalid.push('copy')
    else this.#voters.add(from)
  }

  /** Undefined if several mistakes could explain the replies. */
  advice(term: number, majority: number, hasLed: boolean): string | undefined {
    const replies = this.#voters.size + this.#invalid.length
    if (term !== this.#term || replies === 0)
      return hasLed ? 'It has led an earlier term. When the term rises, become a follower and stop sending heartbeats' : undefined
    // A counted rejection looks the same as a wrong majority, so they share their advice.
    const [kind, ...others] = new Set(this.#invalid.filter((each) => each !== 'refusal'))
    if (kind === undefined) return hasLed ? undefined : `It needs ${majority} granted votes, including its own`
    // A stale vote may also complete the count of the earlier election.
    return others.length === 0 && (kind === 'stale' || 1 + replies >= majority) ? adviceFor[kind] : undefined
  }
}
