/**
 * Lets a Raft leader serve linearizable reads without contacting its followers, for as long as no other leader can have been
 * elected.
 */
import type { JointConfig } from './quorum.js'
import type { RaftId } from './state.js'

/**
 * A point in time on both clocks of one process. The monotonic clock may stop while the machine is suspended, and the wall clock
 * may be set back. Elapsed time is therefore the larger of the two differences.
 */
export interface Moment {
  /** The clock that is never set. */
  readonly monotonicMs: number
  /** Milliseconds since 1970. */
  readonly wallMs: number
}

/** The fraction of a vote promise that the leader relies on. The rest allows for 10% clock drift between peers. */
const SHARE_USED = 0.9
/** Number of heartbeats whose send time is kept. A response to an older heartbeat is too late to be useful. */
const BEATS_MAX = 64

interface Promised {
  /** Send time of the acknowledged heartbeat. The peer's promise cannot have started earlier. */
  readonly since: Moment
  readonly lengthMs: number
}

/**
 * The leader's lease: its followers' promises, in this term, not to vote for another peer for a while (thesis §6.4.1).
 *
 * Each heartbeat response carries the promised duration, taken from the follower's own settings. A follower that promises nothing
 * does not count. A promise runs from the heartbeat's send time, so a slow network or stalled process cannot extend it. While a
 * quorum is bound, no other leader can be elected and this leader's commit index is the latest.
 */
export class Lease {
  #beat = 0
  #lastSentBeat = 0
  readonly #sentAt = new Map<number, Moment>()
  readonly #promised = new Map<RaftId, Promised>()
  #isGivenAway = false

  /** Allocates the sequence number of the next heartbeat. */
  nextBeat(): number {
    return ++this.#beat
  }

  /** Records the send time of all heartbeats created since the last call. */
  leaves(at: Moment): void {
    while (this.#lastSentBeat < this.#beat) {
      this.#sentAt.set(++this.#lastSentBeat, at)
      this.#sentAt.delete(this.#lastSentBeat - BEATS_MAX)
    }
  }

  /** Records that `id` acknowledged heartbeat `beat` with a promise of `lengthMs`. */
  promised(id: RaftId, beat: number, lengthMs: number): void {
    const since = this.#sentAt.get(beat)
    if (since === undefined || lengthMs <= 0) return
    const known = this.#promised.get(id)
    if (known === undefined || since.monotonicMs >= known.since.monotonicMs) this.#promised.set(id, { since, lengthMs })
  }

  /** Ends the lease for this term. After MsgTimeoutNow is sent, followers may vote for the transferee however late it arrives. */
  giveAway(): void {
    this.#isGivenAway = true
  }

  /** True if no other leader can have been elected until now. */
  holds(self: RaftId, voters: JointConfig, now: Moment): boolean {
    if (this.#isGivenAway) return false
    return voters.isQuorum((id) => id === self || this.#hasValidPromise(id, now))
  }

  #hasValidPromise(id: RaftId, now: Moment): boolean {
    const promised = this.#promised.get(id)
    if (promised === undefined) return false
    const { since, lengthMs } = promised
    const elapsedMs = Math.max(now.monotonicMs - since.monotonicMs, now.wallMs - since.wallMs)
    return elapsedMs < lengthMs * SHARE_USED
  }
}
