import type { Moment } from '../../raft/core/lease.js'

/**
 * A simulated machine's wall and monotonic clocks, derived from the simulator's virtual time `now`. Both run at the same,
 * possibly skewed, rate. Suspending the machine stops the monotonic clock.
 */
export class SimClock {
  #speed: number
  #seenAt: number
  #suspendedUntil = 0
  #monotonicMs = 0
  #wallMs: number

  constructor(speed: number, now: number) {
    this.#speed = speed
    this.#seenAt = now
    this.#wallMs = now
  }

  at(now: number): Moment {
    const since = Math.max(this.#seenAt, Math.min(now, this.#suspendedUntil))
    this.#monotonicMs += (now - since) * this.#speed
    this.#wallMs += (now - this.#seenAt) * this.#speed
    this.#seenAt = now
    return { monotonicMs: this.#monotonicMs, wallMs: this.#wallMs }
  }

  suspend(now: number, until: number): void {
    this.at(now)
    this.#suspendedUntil = until
  }

  /** Ends any suspension and sets the clock rate. */
  go(now: number, speed: number): void {
    this.at(now)
    this.#suspendedUntil = 0
    this.#speed = speed
  }
}
