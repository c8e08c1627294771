/** Wraps a virtual clock so that a test can simulate a blocked event loop. */
import type { Clock } from '../../../../lib/base/clock.js'

export interface StallingClock extends Clock {
  /** The timeouts that are due within this time fire at its end, as after a blocked event loop. Intervals skip their turns. */
  stall(durationMs: number): void
}

export function stallingClock(clock: Clock): StallingClock {
  let untilMs = 0
  return {
    ...clock,
    stall(durationMs) {
      untilMs = clock.now() + durationMs
    },
    after(delayMs, callback) {
      const fire = (): void => {
        if (clock.now() < untilMs) cancel = clock.after(untilMs - clock.now(), fire)
        else callback()
      }
      let cancel = clock.after(delayMs, fire)
      return () => cancel()
    },
    every: (periodMs, callback) => clock.every(periodMs, () => clock.now() < untilMs || callback()),
  }
}
