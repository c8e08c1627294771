import type { Clock } from '../../lib/base/clock.js'
import { pause } from '../../lib/base/pause.js'

/** A timeout that is generous even on a busy machine. */
export const testTimeoutMs = 60_000

/**
 * Returns a function that polls until its check returns something truthy. It throws after a minute on `clock`, with the last
 * error or result.
 */
export function eventuallyBy(clock: Clock) {
  return async <T>(what: string, check: () => Promise<T>): Promise<NonNullable<T>> => {
    const beganMs = clock.now()
    let last: unknown
    while (clock.now() < beganMs + testTimeoutMs) {
      try {
        const result = await check()
        if (result) return result
        last = result
      } catch (error) {
        last = error
      }
      // Most checks are calls to a cluster, so polling slows down during a long wait.
      await pause(clock, Math.min(250, 20 + (clock.now() - beganMs) / 10))
    }
    throw new Error(`not within ${testTimeoutMs} ms: ${what}; last: ${String(last)}`, { cause: last })
  }
}
