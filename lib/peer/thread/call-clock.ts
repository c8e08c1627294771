/**
 * The clock for the time limits of the app's calls. It stands still during a block, because the app can then neither send a call
 * nor take its response. Leases, schedules and the time limits of work must never use it.
 */
import { whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'

const tickMs = 100
/** A block counts as this long. A call of several round trips may meet a block in each, and a lock allows 2 s for all. */
const blockMs = 150

/** @param ended From then on the clock sets no timer of its own, and counts all time. */
export function callClockOver(clock: Clock, ended: AbortSignal): Clock {
  let [skippedMs, stopsAtMs] = [0, clock.now() + blockMs]
  const now = (): number => Math.min(clock.now(), stopsAtMs) - skippedMs
  const runFor = (forMs: number): void => {
    const nowMs = clock.now()
    skippedMs += Math.max(0, nowMs - stopsAtMs)
    stopsAtMs = nowMs + forMs
  }
  const cancelTicks = clock.every(tickMs, () => runFor(blockMs))
  whenAborted(ended, () => {
    cancelTicks()
    runFor(Number.POSITIVE_INFINITY)
  })
  return {
    now,
    wallMs: () => clock.wallMs(),
    every: (periodMs, callback) => clock.every(periodMs, callback),
    after(delayMs, callback) {
      const dueMs = now() + delayMs
      let cancel = clock.after(delayMs, function check() {
        const leftMs = dueMs - now()
        if (leftMs < 1) callback()
        else cancel = clock.after(leftMs, check)
      })
      return () => cancel()
    },
  }
}
