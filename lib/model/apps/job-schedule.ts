/**
 * The records and limits of job schedules, which add a job to a queue by a cron expression or at an interval. See
 * docs/guides/queues/schedules.md.
 */
import { isName, type JobPolicy } from './queue.js'

/** The maximum number of schedules in one namespace. */
export const schedulesMax = 100_000
/** Leaves room for the due time in the ids of its jobs. */
export const scheduleIdBytesMax = 200
export const scheduleIdMessage = `expected text of 1 to ${scheduleIdBytesMax} bytes without control characters`

export type ScheduleTiming = { readonly cron: string; readonly timezone: string } | { readonly everyMs: number }

/** The first and the last of a series of consecutive scheduled times. */
export type ScheduleSpan = readonly [fromMs: number, toMs: number]

/** Why a due job cannot be added. `full`: there is no capacity for it. `timezone`: the leader's Node.js does not know the zone. */
export const delayReasons = ['full', 'timezone'] as const

/** All times are on the leader's wall clock. */
export interface JobScheduleRecord {
  /** The queue's table key, made of its namespace and name. */
  readonly queue: string
  readonly id: string
  /**
   * The log index of the command that last planned the next run. A command that fires the schedule must match it, so each planned
   * run happens once.
   */
  readonly version: number
  readonly timing: ScheduleTiming
  /** This payload and the next three fields are copied into each job that the schedule adds. */
  readonly data: string
  readonly priority: number
  readonly group: string
  readonly policy: JobPolicy
  readonly runsMax: number | undefined
  readonly runs: number
  readonly skipped: number
  /** The number of scheduled times skipped since `lastJob` was added. */
  readonly skippedInRow?: number
  /** Undefined if the expression matches no further time. */
  readonly dueMs: number | undefined
  /** When it was last planned. A clock that shows an earlier time has been set back. */
  readonly plannedAtMs: number
  /** True unless `dueMs` directly follows the end of the last span in `used`. */
  readonly isAfterGap: boolean
  /** The times of a cron expression that have fired. They stay used if the clock is set back. The current span is last. */
  readonly used: readonly ScheduleSpan[]
  readonly lastJob: string | undefined
  /** Set while the job that is due cannot be added. */
  readonly delay: { readonly reason: (typeof delayReasons)[number]; readonly untilMs: number } | undefined
}

export function isScheduleId(value: unknown): value is string {
  return isName(value) && Buffer.byteLength(value) <= scheduleIdBytesMax
}

/** Undefined if the schedule has finished. */
export function nextDueMs({ dueMs, runs, runsMax }: JobScheduleRecord): number | undefined {
  return runsMax !== undefined && runs >= runsMax ? undefined : dueMs
}

/** When the leader next has to act. */
export function wakeMsOf(schedule: JobScheduleRecord): number {
  return schedule.delay?.untilMs ?? nextDueMs(schedule) ?? Number.POSITIVE_INFINITY
}

export function spanAround(used: readonly ScheduleSpan[], atMs: number): ScheduleSpan | undefined {
  return used.find(([fromMs, toMs]) => fromMs <= atMs && atMs <= toMs)
}

export function isSameTiming(a: ScheduleTiming, b: ScheduleTiming): boolean {
  return 'cron' in a ? 'cron' in b && a.cron === b.cron && a.timezone === b.timezone : 'everyMs' in b && a.everyMs === b.everyMs
}
