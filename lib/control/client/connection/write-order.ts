/** Keeps writes in the order of their calls when a client moves to the leader. The direct path would overtake the detour. */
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

  /** New writes wait for those that are under way. */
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
