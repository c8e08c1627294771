/**
 * Keeps writes in call order when a client switches from a follower to the leader. A write sent directly could otherwise overtake
 * an earlier one that the follower is still forwarding.
 */
import type { Clock } from '../../../base/clock.js'
import { settlesWithin } from '../../../base/pause.js'

/** A follower that stalls must not hold up new writes for long. */
const waitMaxMs = 2_000

export class WriteOrder {
  readonly #clock: Clock
  readonly #sent = new Set<Promise<unknown>>()
  #barrier: Promise<unknown> | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Call this after a switch. New writes then wait for those that are in flight. */
  moved(): void {
    if (this.#sent.size === 0 || this.#barrier !== undefined) return
    this.#barrier = settlesWithin(Promise.allSettled(this.#sent), this.#clock, waitMaxMs)
    // This runs directly before the waiting writes continue, so that no newer write slips in between.
    void this.#barrier.then(() => {
      this.#barrier = undefined
    })
  }

  async send<T>(write: () => Promise<T>): Promise<T> {
    if (this.#barrier !== undefined) await this.#barrier
    const sent = write()
    this.#sent.add(sent)
    try {
      return await sent
    } finally {
      this.#sent.delete(sent)
    }
  }
}
