/**
 * Decides when a cron-scheduled job runs, and which of its scheduled times are skipped. A time is served when a run starts for
 * it. The last time that was served or skipped is stored, so a new leader neither repeats nor drops a run.
 */

import { cronFault, nextCronMs, timezoneFault } from '../../../model/apps/cron.js'
import { legacyServiceText, serviceReasonOf } from '../../../model/legacy-text/service.js'
import type { ResolvedSchedule } from '../../../model/spec/mode.js'
import type { Service } from '../../../model/spec/service.js'
import type { Op } from '../../../protocol/store/command.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { emptyStep, type PlanStep } from '../plan.js'
import { outcomeOf, type ServiceRun } from './run.js'

/**
 * One instant on both clocks. Records carry the leader's time (`nowMs`), which never goes back. Schedules follow the wall clock.
 */
export interface ScheduleTime {
  readonly nowMs: number
  readonly wallMs: number
}

/**
 * Converts a record's timestamp, which is in the leader's time, to wall-clock time. It is corrected only if it seems to be in the
 * future, which shows that the leader's time was ahead when it was written.
 */
export function onWallClock(atMs: number, { nowMs, wallMs }: ScheduleTime): number {
  return atMs <= wallMs ? atMs : atMs - (nowMs - wallMs)
}

/**
 * Starts or skips the run that is due, or returns when the next one is. All times that were missed without a leader result in one
 * run, for the latest of them.
 */
export function scheduleStep(view: StoreView, job: Service, run: ServiceRun | undefined, instant: ScheduleTime): PlanStep {
  const { id, specVersion, updatedAtMs, runs = [] } = job
  const { nowMs, wallMs } = instant
  const schedule = view.spec(id, specVersion)?.mode.schedule
  if (schedule === undefined) return emptyStep
  const outcome = run && schedule.overlap === 'skip' ? outcomeOf(run) : undefined
  const aheadMs = nowMs - wallMs
  const busyUntilMs = outcome?.state === 'running' ? Number.POSITIVE_INFINITY : (outcome?.endedAtMs ?? updatedAtMs) - aheadMs
  const [servedMs, updatedMs] = [servedUntilMs(job, instant), onWallClock(updatedAtMs, instant)]
  // All times skipped during one suspension are recorded only once.
  const isRecorded = serviceReasonOf(job.skipped?.why)?.code === 'schedule-suspended'
  if (schedule.suspended && isRecorded && servedMs > updatedMs) return emptyStep
  let fromMs = nextTime(schedule, Math.max(updatedMs, servedMs))
  // A time that has had its run under a wrong clock gets no second one.
  while (fromMs !== undefined && runs.some(({ scheduledForMs }) => scheduledForMs === fromMs)) fromMs = nextTime(schedule, fromMs)
  if (fromMs === undefined) return emptyStep
  if (fromMs > wallMs) return { ops: [], wakeAtMs: fromMs + aheadMs }
  const now = (...ops: readonly Op[]): PlanStep => ({ ops, wakeAtMs: undefined })
  const start = { op: 'job.start', id, specVersion, wallMs } as const
  const skip = (untilMs: number, why: string): Op => ({
    op: 'job.skip',
    id,
    specVersion,
    times: { fromMs, toMs: latestTime(schedule, fromMs, untilMs), why },
  })
  if (schedule.suspended) return now(skip(wallMs, legacyServiceText({ code: 'schedule-suspended' })))
  if (fromMs <= busyUntilMs) return now(skip(Math.min(wallMs, busyUntilMs), 'the run before it had not ended'))
  const forMs = latestTime(schedule, fromMs, wallMs)
  return now(...(forMs > fromMs ? [skip(forMs - 1, 'no leader could start it in time')] : []), { ...start, forMs })
}

/** The time up to which the schedule has been served or skipped. After the clock was set back, that is the start of the last run. */
function servedUntilMs({ scheduledAtMs = 0, runs = [] }: Service, instant: ScheduleTime): number {
  const { wallMs } = instant
  const served = runs.map(({ scheduledForMs = 0 }) => scheduledForMs).filter((forMs) => forMs <= wallMs)
  return Math.max(scheduledAtMs <= wallMs ? scheduledAtMs : onWallClock(runs.at(-1)?.startedAtMs ?? 0, instant), ...served)
}

/** The next time of a schedule that was neither served nor skipped. Undefined without a schedule, and while it is suspended. */
export function upcomingMs(
  view: StoreView,
  { id, specVersion, updatedAtMs, scheduledAtMs = 0, runs }: Service,
): number | undefined {
  const schedule = view.spec(id, specVersion)?.mode.schedule
  if (schedule === undefined || schedule.suspended) return undefined
  // The time of an update may be ahead of the wall clock, so a later run takes its place.
  const hasRunSince = scheduledAtMs > 0 && (runs?.at(-1)?.startedAtMs ?? 0) > updatedAtMs
  return nextTime(schedule, Math.max(hasRunSince ? 0 : updatedAtMs, scheduledAtMs))
}

/**
 * The latest scheduled time from `firstMs`, itself a scheduled time, to `untilMs`. It uses bisection, because months may have
 * passed.
 */
function latestTime(schedule: ResolvedSchedule, firstMs: number, untilMs: number): number {
  let [latestMs, boundMs] = [firstMs, untilMs]
  for (let probeMs = firstMs; latestMs < boundMs; probeMs = Math.floor((latestMs + boundMs) / 2)) {
    const nextMs = nextTime(schedule, probeMs)
    if (nextMs !== undefined && nextMs <= boundMs) latestMs = nextMs
    else boundMs = probeMs
  }
  return latestMs
}

const known = new WeakMap<ResolvedSchedule, { readonly second: number; readonly nextMs: number | undefined }>()

/** Cached, because every pass asks, and a time zone conversion takes about a millisecond. */
function nextTime(schedule: ResolvedSchedule, afterMs: number): number | undefined {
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
