/** Finds the most recent time at which a cron schedule was due. Pure. */
import { nextCronMs } from '../../model/apps/cron.js'
import type { Timetable } from '../../model/apps/lease.js'

/** The latest scheduled time in (afterMs, nowMs]. Bisects, so a long outage costs no more than a few dozen steps. */
export function latestTime({ expression, timezone }: Timetable, afterMs: number, nowMs: number): number | undefined {
  const dueAfter = (ms: number): number | undefined => {
    const nextMs = nextCronMs(expression, timezone, ms)
    return nextMs !== undefined && nextMs <= nowMs ? nextMs : undefined
  }
  let foundMs = dueAfter(afterMs)
  if (foundMs === undefined) return undefined
  // Scheduled times are whole seconds.
  for (let limitMs = nowMs; limitMs - foundMs >= 1_000;) {
    const middleMs: number = Math.floor((foundMs + limitMs) / 2)
    const laterMs = dueAfter(middleMs)
    if (laterMs === undefined) limitMs = middleMs
    else foundMs = laterMs
  }
  return foundMs
}
