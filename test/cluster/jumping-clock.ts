import type { Clock } from '../../lib/base/clock.js'
import { systemClock } from '../../lib/base/system.js'

/** The system clock with an adjustable offset. Timers are unaffected. */
export class JumpingClock implements Clock {
  #aheadMs = 0
  #passedMs = 0

  /** Advances only the wall clock. */
  jump(byMs: number): void {
    this.#aheadMs += byMs
  }

  /** Advances both the wall clock and the monotonic clock. */
  pass(byMs: number): void {
    this.#aheadMs += byMs
    this.#passedMs += byMs
  }

  now(): number {
    return systemClock.now() + this.#passedMs
  }

  wallMs(): number {
    return systemClock.wallMs() + this.#aheadMs
  }

  after(delayMs: number, callback: () => void): () => void {
    return systemClock.after(delayMs, callback)
  }

  every(periodMs: number, callback: () => void): () => void {
    return systemClock.every(periodMs, callback)
  }
}
