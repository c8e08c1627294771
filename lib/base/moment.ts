import type { Clock } from './clock.js'

/** A reading of both clocks. The monotonic clock may stop during suspend, and the wall clock may be set back. */
export interface Moment {
  readonly nowMs: number
  readonly wallMs: number
}

export function momentOf(clock: Pick<Clock, 'now' | 'wallMs'>): Moment {
  return { nowMs: clock.now(), wallMs: clock.wallMs() }
}

/** The larger elapsed time of the two clocks. It includes a suspend, but is too large if the wall clock was set forward. */
export function sinceMs(then: Moment, now: Moment): number {
  return Math.max(now.nowMs - then.nowMs, now.wallMs - then.wallMs)
}

export function earlierBy(ms: number, { nowMs, wallMs }: Moment): Moment {
  return { nowMs: nowMs - ms, wallMs: wallMs - ms }
}
