/** Decides when a scheduled job runs. The start of the last run is stored, so a new leader neither repeats nor drops a run. Pure. */
import { cronFault, nextCronMs, timezoneFault } from '../../model/cron.js'
import type { Schedule } from '../../model/mode.js'
import type { Service } from '../../model/service.js'
import type { View } from '../../store/view.js'
import { outcomeOf, runOf } from './run.js'

/**
 * A run that began further in the future than this was started by a wrong clock, and is ignored. After a smaller correction of
 * the clock the job waits, so that no time is served twice.
 */
const setBackMaxMs = 3 * 60 * 60_000

/** One instant on both clocks. Records carry the leader's time, and schedules follow the wall clock. */
export interface Instant {
  readonly nowMs: number
  readonly wallMs: number
}

/**
 * The wall clock time of the next run. A past time means that the run is due, so all times missed without a leader make one run.
 * Undefined without a schedule, and while a run holds back the next one.
 */
export function nextRunMs(view: View, job: Service, { nowMs, wallMs }: Instant): number | undefined {
  const schedule = view.spec(job.id, job.specVersion)?.mode.schedule
  if (schedule === undefined) return undefined
  const run = schedule.overlap === 'skip' ? runOf(view, job) : undefined
  const outcome = run && outcomeOf(run)
  if (outcome?.state === 'running') return undefined
  const freeSinceMs = (outcome?.endedAtMs ?? job.updatedAtMs) - (nowMs - wallMs)
  const { scheduledAtMs = 0 } = job
  return nextTime(schedule, Math.max(freeSinceMs, scheduledAtMs > wallMs + setBackMaxMs ? 0 : scheduledAtMs))
}

const known = new WeakMap<Schedule, { readonly second: number; readonly nextMs: number | undefined }>()

/** Cached, because every pass asks, and a time zone conversion takes about a millisecond. */
function nextTime(schedule: Required<Schedule>, afterMs: number): number | undefined {
  const second = Math.floor(afterMs / 1000)
  const last = known.get(schedule)
  if (last?.second === second) return last.nextMs
  const { cron, timezone } = schedule
  // The leader that accepted the schedule may have had newer time zone tables. That must not stop all planning.
  const isReadable = cronFault(cron) === undefined && timezoneFault(timezone) === undefined
  const nextMs = isReadable ? nextCronMs(cron, timezone, afterMs) : undefined
  known.set(schedule, { second, nextMs })
  return nextMs
}
