/**
 * Decides, for the leader, which queue schedules fire (add a job) and when they are due next. If the wall clock was set back,
 * schedules are replanned instead. `used` holds the time ranges that have already fired, so that no time fires twice. Pure.
 */
import { nextCronMs } from '../../../model/apps/cron.js'
import {
  type JobScheduleRecord,
  type ScheduleSpan,
  type ScheduleTiming,
  spanAround,
  wakeMsOf,
} from '../../../model/apps/job-schedule.js'
import { jobsPerCommand } from '../../../model/apps/queue.js'
import type { ScheduleIndexView } from '../../../protocol/store/resources/queue/schedule-index.js'
import type { ScheduleFiring } from '../../../protocol/store/resources/queue/schedule-ops.js'

type NextCron = typeof nextCronMs

/**
 * A clock counts as set back only beyond this. A smaller difference, as after a change of leader, merely delays jobs by that
 * much.
 */
const setBackMs = 1_000

/** The first time after `nowMs` that has not fired. */
export function firstDueMs(
  timing: ScheduleTiming,
  used: readonly ScheduleSpan[],
  nowMs: number,
  next = nextCronMs,
): number | undefined {
  if (!('cron' in timing)) return nowMs + timing.everyMs
  for (let afterMs = nowMs; ;) {
    const dueMs = next(timing.cron, timing.timezone, afterMs)
    const span = dueMs === undefined ? undefined : spanAround(used, dueMs)
    if (span === undefined) return dueMs
    afterMs = span[1]
  }
}

/** The firings of one command. Each is computed only when it is read. */
export function* firingsAt(schedules: ScheduleIndexView, nowMs: number): Generator<ScheduleFiring> {
  const setBack = takeWhile(
    (count) => schedules.lastPlanned(count),
    (schedule) => isSetBack(schedule, nowMs),
  )
  const isDue = (schedule: JobScheduleRecord): boolean => wakeMsOf(schedule) <= nowMs
  const next = memoised(nextCronMs)
  for (const schedule of setBack.length > 0 ? setBack : takeWhile((count) => schedules.earliest(count), isDue)) {
    const { queue, id, version, dueMs = nowMs } = schedule
    // A postponed schedule wakes before its time if the clock was set back meanwhile.
    const action = setBack.length > 0 || dueMs > nowMs ? 'replan' : 'fire'
    yield { queue, id, version, ...stepOf(schedule, action, nowMs, next) }
  }
}

function isSetBack({ plannedAtMs }: JobScheduleRecord, nowMs: number): boolean {
  return plannedAtMs > nowMs + setBackMs
}

function takeWhile<Item>(first: (count: number) => readonly Item[], holds: (item: Item) => boolean): readonly Item[] {
  for (let count = 1; ; count = Math.min(count * 10, jobsPerCommand)) {
    const items = first(count).filter(holds)
    if (items.length < count || count === jobsPerCommand) return items
  }
}

function stepOf(
  schedule: JobScheduleRecord,
  act: 'fire' | 'replan',
  nowMs: number,
  next: NextCron,
): Pick<ScheduleFiring, 'act' | 'nextMs' | 'isAfterGap'> {
  const { timing, used, dueMs = Number.POSITIVE_INFINITY } = schedule
  // The job was delayed, and is due by the corrected clock too.
  if (act === 'replan' && dueMs <= nowMs) return { act, nextMs: dueMs, isAfterGap: schedule.isAfterGap }
  if (!('cron' in timing)) {
    const phaseMs = (nowMs - dueMs) % timing.everyMs
    // After the clock was set back, the old phase would lead to times that have fired.
    return { act, nextMs: nowMs + timing.everyMs + (act === 'fire' ? -phaseMs : Number(phaseMs === 0)) }
  }
  try {
    const nextMs = firstDueMs(timing, used, nowMs, next)
    // True if the next time does not directly follow the one that fires now.
    const isAfterGap = act === 'replan' || nextMs !== next(timing.cron, timing.timezone, dueMs)
    return { act, ...(nextMs !== undefined && { nextMs }), ...(isAfterGap && { isAfterGap }) }
  } catch {
    return { act: 'postpone' } // an earlier leader's Node knew the time zone; the other schedules must go on
  }
}

/** Many schedules share an expression, and computing a time in a zone costs more than the rest of a firing. */
function memoised(next: NextCron): NextCron {
  const times = new Map<string, number | undefined>()
  return (cron, timezone, afterMs) => {
    // Scheduled times are whole seconds.
    const key = `${Math.floor(afterMs / 1_000)} ${timezone} ${cron}`
    if (!times.has(key)) times.set(key, next(cron, timezone, afterMs))
    return times.get(key)
  }
}
