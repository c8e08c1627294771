/**
 * The clock for the timeouts of the app's calls when skein runs in a worker thread. It pauses while the app's event loop is
 * blocked, because the app can then neither send a call nor receive its response. Leases, schedules and the time limits of work
 * must never use it.
 */
import { whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'

const tickMs = 100
/**
 * The clock advances at most this much while the event loop is blocked. A call with several round trips may be blocked during
 * each, and a lock allows 2 s in total.
 */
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
