/**
 * Measures how long queue handlers have run, for their timeouts. Time during which one handler blocks the event loop is
 * "excused": it does not count against the other handlers of the process.
 */
import type { Clock } from '../../base/clock.js'

export interface Stopwatch {
  readonly startMs: number
  /**
   * The part of the total excused time that does not apply to this attempt, because it came before its start or the attempt
   * caused it.
   */
  ownMs: number
}

/** The loop was blocked if twice this time passes without a tick. */
const tickMs = 50
/** Without this bound, a hung job would never time out on a worker that is always busy. */
const excusedMsMax = 60_000

export class Stopwatches {
  readonly #clock: Clock
  #handlers = 0
  #watches = 0
  #excusedMs = 0
  #checkedMs = 0
  #cancelTicks: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A handler begins. Only a handler with a limit gets a stopwatch. */
  begin(timeoutMs: number): Stopwatch | undefined {
    this.#shareBlockedTime()
    this.#handlers++
    if (timeoutMs === 0) return undefined
    if (this.#watches++ === 0) {
      this.#checkedMs = this.#clock.now()
      this.#cancelTicks = this.#clock.every(tickMs, () => this.#shareBlockedTime())
    }
    return { startMs: this.#checkedMs, ownMs: this.#excusedMs }
  }

  /**
   * Attributes the latest blocking to a handler that has just run: from its start until its first wait, or from an unknown moment
   * until it returned.
   */
  charge(watch: Stopwatch | undefined, from: 'start' | 'unknown'): void {
    const blockedMs = this.#blockedMs(from === 'start' ? 0 : 2 * tickMs)
    this.#excusedMs += blockedMs
    if (watch !== undefined) watch.ownMs += blockedMs
  }

  end(watch: Stopwatch | undefined): void {
    this.#handlers--
    if (watch !== undefined && --this.#watches === 0) this.#cancelTicks?.()
  }

  elapsedMs({ startMs, ownMs }: Stopwatch): number {
    this.#shareBlockedTime()
    return this.#clock.now() - startMs - Math.min(this.#excusedMs - ownMs, excusedMsMax)
  }

  /** Accounts for blocking whose cause is unknown. Any running handler may have caused it, so each is charged an equal share. */
  #shareBlockedTime(): void {
    if (this.#watches > 0) this.#excusedMs += this.#blockedMs(2 * tickMs) * (1 - 1 / this.#handlers)
  }

  #blockedMs(leastMs: number): number {
    if (this.#watches === 0) return 0
    const gapMs = this.#clock.now() - this.#checkedMs
    this.#checkedMs += gapMs
    return gapMs > leastMs ? gapMs : 0
  }
}
