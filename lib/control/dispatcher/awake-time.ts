import { everyShared } from '../../base/async/shared-intervals.js'
import type { Clock } from '../../base/clock.js'

const checkIntervalMs = 1_000

/**
 * A monotonic clock that leaves out stalls and clock jumps longer than twice `checkIntervalMs`. A stalled process cannot receive
 * heartbeats, so that time must not count as a node's silence. Timeouts on this clock fire late rather than early.
 */
export class AwakeTime {
  readonly #clock: Clock
  readonly #cancel: () => void
  #lastMs: number
  #lostMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
    this.#lastMs = clock.now()
    this.#cancel = everyShared(clock, checkIntervalMs, () => this.now())
  }

  now(): number {
    const nowMs = this.#clock.now()
    const passedMs = nowMs - this.#lastMs
    if (passedMs > 2 * checkIntervalMs) this.#lostMs += passedMs
    this.#lastMs = nowMs
    return nowMs - this.#lostMs
  }

  /** Milliseconds left out so far. */
  get lostMs(): number {
    this.now()
    return this.#lostMs
  }

  stop(): void {
    this.#cancel()
  }
}
