/** Runs many periodic callbacks on a few shared timers. Waking the process costs more than most callbacks do. */
import type { Clock } from '../clock.js'

/** Callbacks per timer. This many block the event loop for about a millisecond. */
const callbacksPerTimerMax = 64

interface SharedTimer {
  readonly callbacks: Set<(dueMs: number) => void>
  readonly cancel: () => void
}

export class SharedIntervals {
  readonly #clock: Clock
  readonly #periodMs: number
  readonly #timers = new Set<SharedTimer>()

  constructor(clock: Clock, periodMs: number) {
    this.#clock = clock
    this.#periodMs = periodMs
  }

  /** Calls `callback` with its due time every period, starting within one period. Returns a cancel function. */
  add(callback: (dueMs: number) => void): () => void {
    const timer = [...this.#timers].find(({ callbacks }) => callbacks.size < callbacksPerTimerMax) ?? this.#begin()
    timer.callbacks.add(callback)
    return () => {
      if (!timer.callbacks.delete(callback) || timer.callbacks.size > 0) return
      timer.cancel()
      this.#timers.delete(timer)
    }
  }

  #begin(): SharedTimer {
    const callbacks = new Set<(dueMs: number) => void>()
    let dueMs = this.#clock.now() + this.#periodMs
    const cancel = this.#clock.every(this.#periodMs, () => {
      const wasDueMs = dueMs
      // A callback may cancel itself or another callback.
      for (const callback of [...callbacks]) if (callbacks.has(callback)) callback(wasDueMs)
      dueMs = this.#clock.now() + this.#periodMs
    })
    const timer: SharedTimer = { callbacks, cancel }
    this.#timers.add(timer)
    return timer
  }
}

const oneSecondIntervals = new WeakMap<Clock, SharedIntervals>()

/** Like `clock.every`, but all checks with a period of one second share a timer. Their first call may come early. */
export function everyShared(clock: Clock, periodMs: number, callback: () => void): () => void {
  if (periodMs !== 1_000) return clock.every(periodMs, callback)
  const intervals = oneSecondIntervals.get(clock) ?? new SharedIntervals(clock, periodMs)
  oneSecondIntervals.set(clock, intervals)
  return intervals.add(callback)
}
