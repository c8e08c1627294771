import { everyShared, SharedIntervals } from '../../base/async/shared-intervals.js'
import type { Clock } from '../../base/clock.js'

const tickMs = 2_000

/**
 * A clock for periodic checks that need no exact time. Multiples of two seconds share one timer, because waking an idle process
 * costs more than most checks do. The first call of such a period comes up to two seconds early.
 */
export function choreClock(clock: Clock): Clock {
  const ticks = new SharedIntervals(clock, tickMs)
  return {
    now: () => clock.now(),
    wallMs: () => clock.wallMs(),
    after: (delayMs, callback) => clock.after(delayMs, callback),
    every(periodMs, callback) {
      if (periodMs % tickMs !== 0) return everyShared(clock, periodMs, callback)
      let count = 0
      return ticks.add(() => {
        if (++count % (periodMs / tickMs) === 0) callback()
      })
    },
  }
}
