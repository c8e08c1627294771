import type { Clock } from '../../../base/clock.js'
import { real } from '../../../base/timers.js'
import { type Summary, Tally } from '../summary.js'

/**
 * Drives the core's logical clock. After a stall only one tick fires, and only after pending input has been read. Otherwise a
 * stalled process would mistake its own pause for the failure of another peer.
 *
 * Timers never fire early, but one tick may be late and the next on time. So n ticks last at least n - 2 periods.
 */
export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #tick: () => void
  #cancel: (() => void) | undefined
  #lastMs = 0
  #immediate: NodeJS.Immediate | undefined
  /** Number of ticks skipped because the process was busy or suspended. */
  missed = 0
  readonly #lagSeconds = new Tally()

  constructor(clock: Clock, tickMs: number, tick: () => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#tick = tick
  }

  /** How late the ticks fired. */
  get lagSeconds(): Summary {
    return this.#lagSeconds.summary
  }

  start(): void {
    this.#lastMs = this.#clock.now()
    this.#cancel = this.#clock.every(this.#tickMs, () => this.#timer())
  }

  stop(): void {
    this.#cancel?.()
    real.clearImmediate(this.#immediate)
    this.#immediate = undefined
  }

  #timer(): void {
    const nowMs = this.#clock.now()
    const dueMs = this.#lastMs + this.#tickMs
    const elapsed = Math.floor((nowMs - this.#lastMs) / this.#tickMs)
    this.#lastMs = nowMs
    this.missed += Math.max(0, elapsed - 1)
    if (this.#immediate !== undefined) return
    // Immediates run after the poll phase, so messages waiting in the sockets are stepped before the tick.
    this.#immediate = real.setImmediate(() => {
      this.#immediate = undefined
      this.#lagSeconds.add(Math.max(0, this.#clock.now() - dueMs) / 1_000)
      this.#tick()
    })
  }
}
