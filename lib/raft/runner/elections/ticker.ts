import type { Clock } from '../../../base/clock.js'
import { realTimers } from '../../../base/timers.js'
import { type Summary, SummaryCollector } from '../summary.js'

/**
 * Drives the core's logical clock. After a stall only one tick fires, and only after pending input has been read. Otherwise a
 * stalled process would mistake its own pause for the failure of another peer.
 *
 * Timers never fire early, but one tick may be late and the next on time. So n ticks last at least n - 2 periods.
 */
export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #tick: (ticks: number) => void
  #cancel: (() => void) | undefined
  #lastMs = 0
  /** The number of ticks that the running timer covers. More than one while an idle member sleeps (see `rest`). */
  #span = 1
  /** The ticks that the pending immediate delivers. */
  #due = 0
  #immediate: NodeJS.Immediate | undefined
  /** Number of ticks skipped because the process was busy or suspended. */
  missed = 0
  readonly #lagSeconds = new SummaryCollector()

  constructor(clock: Clock, tickMs: number, tick: (ticks: number) => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#tick = tick
  }

  /** How late the ticks fired. */
  get lagSeconds(): Summary {
    return this.#lagSeconds.summary
  }

  start(): void {
    this.#span = 1
    this.#lastMs = this.#clock.now()
    this.#cancel = this.#clock.every(this.#tickMs, () => this.#timer())
  }

  /**
   * Sleeps for `ticks` periods, delivers the whole ones at once, and then ticks as usual.
   * @returns The ticks of an earlier rest that have passed. They are not delivered.
   */
  rest(ticks: number): number {
    const nowMs = this.#clock.now()
    const slept = Math.floor(Math.min(this.#span, (nowMs - this.#lastMs) / this.#tickMs))
    if (this.#span > 1 && slept === 0) return 0
    if (this.#span > 1) this.#lagSeconds.add(0)
    this.#cancel?.()
    this.#due = 1
    this.#span = ticks
    this.#lastMs = nowMs
    this.#cancel = this.#clock.after(Math.ceil(ticks * this.#tickMs), () => {
      this.#timer()
      this.start()
    })
    return slept
  }

  /** Wakes from `rest` early, without delivering the ticks that were slept through. */
  resume(): void {
    this.#due = 1
    if (this.#span === 1) return
    this.#cancel?.()
    this.start()
  }

  stop(): void {
    this.#span = 1
    this.#cancel?.()
    realTimers.clearImmediate(this.#immediate)
    this.#immediate = undefined
  }

  #timer(): void {
    const nowMs = this.#clock.now()
    const dueMs = this.#lastMs + this.#span * this.#tickMs
    this.#lastMs = nowMs
    this.missed += Math.max(0, Math.floor((nowMs - dueMs) / this.#tickMs))
    if (this.#immediate !== undefined) return
    this.#due = Math.floor(this.#span)
    // Immediates run after the poll phase, so messages waiting in the sockets are stepped before the tick.
    this.#immediate = realTimers.setImmediate(() => {
      this.#immediate = undefined
      this.#lagSeconds.add(Math.max(0, this.#clock.now() - dueMs) / 1_000)
      this.#tick(this.#due)
    })
  }
}
