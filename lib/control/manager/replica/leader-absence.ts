import { SharedIntervals } from '../../../base/async/shared-intervals.js'
import type { Clock } from '../../../base/clock.js'

/** Consecutive checks without a leader that are tolerated. Counting checks instead of time ignores stalls of this process. */
const checksMax = 5

/** Detects when this manager has been without a leader for so long that its tables may be stale. */
export class LeaderAbsence {
  readonly #checks: SharedIntervals
  readonly #isLed: () => boolean

  /** @param waitMs how long there must have been no leader: several elections */
  constructor(clock: Clock, waitMs: number, isLed: () => boolean) {
    this.#checks = new SharedIntervals(clock, waitMs / checksMax)
    this.#isLed = isLed
  }

  /** Calls `callback` once after `waitMs` without a leader, counted from this call at the earliest. Returns a cancel function. */
  observe(callback: () => void): () => void {
    let missed = 0
    const stop = this.#checks.add(() => {
      missed = this.#isLed() ? 0 : missed + 1
      if (missed <= checksMax) return
      stop()
      callback()
    })
    return stop
  }
}
