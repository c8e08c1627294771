/**
 * Decides when a scheduled job runs, and which of its times are skipped. The last time that was served or skipped is stored, so a
 * new leader neither repeats nor drops a run. Pure.
 */

import { cronFault, nextCronMs, timezoneFault } from '../../../model/apps/cron.js'
import { legacyServiceText, serviceReasonOf } from '../../../model/legacy-text/service.js'
import { levelOf } from '../../../model/level.js'
import type { ResolvedSchedule } from '../../../model/spec/mode.js'
import type { Service } from '../../../model/spec/service.js'
import type { Op } from '../../../protocol/store/command.js'
import type { View } from '../../../protocol/store/view.js'
import { nothing, type PlanStep } from '../plan.js'
import { outcomeOf, type Run } from './run.js'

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

/** All times that passed without a leader make one run, which serves the latest of them. */
export function scheduleStep(view: View, job: Service, run: Run | undefined, { nowMs, wallMs }: Instant): PlanStep {
  const { id, specVersion, updatedAtMs } = job
  const schedule = view.spec(id, specVersion)?.mode.schedule
  if (schedule === undefined) return nothing
  const hasRecords = levelOf(view.cluster) >= 5
  const outcome = run && schedule.overlap === 'skip' ? outcomeOf(run) : undefined
  const aheadMs = nowMs - wallMs
  const busyUntilMs = outcome?.state === 'running' ? Number.POSITIVE_INFINITY : (outcome?.endedAtMs ?? updatedAtMs) - aheadMs
  if (!hasRecords && busyUntilMs === Number.POSITIVE_INFINITY) return nothing
  const servedMs = (job.scheduledAtMs ?? 0) > wallMs + setBackMaxMs ? 0 : (job.scheduledAtMs ?? 0)
  // One event stands for all times of a suspension.
  const isNoted = serviceReasonOf(job.skipped?.why)?.code === 'schedule-suspended'
  if (schedule.suspended && isNoted && servedMs > updatedAtMs - aheadMs) return nothing
  const fromMs = nextTime(schedule, Math.max(hasRecords ? updatedAtMs - aheadMs : busyUntilMs, servedMs))
  if (fromMs === undefined) return nothing
  if (fromMs > wallMs) return { ops: [], wakeAtMs: fromMs + aheadMs }
  const now = (...ops: readonly Op[]): PlanStep => ({ ops, wakeAtMs: undefined })
  const start = { op: 'job.start', id, specVersion, wallMs } as const
  if (!hasRecords) return now(start)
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

/** The next time of a schedule that was neither served nor skipped. Undefined without a schedule, and while it is suspended. */
export function upcomingMs(view: View, { id, specVersion, updatedAtMs, scheduledAtMs = 0 }: Service): number | undefined {
  const schedule = view.spec(id, specVersion)?.mode.schedule
  if (schedule === undefined || schedule.suspended) return undefined
  return nextTime(schedule, Math.max(updatedAtMs, scheduledAtMs))
}

/** The last time from `firstMs`, which is one, to `untilMs`. It bisects, because months of times may have passed. */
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
