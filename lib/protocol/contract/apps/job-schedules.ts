/**
 * The public types and RPC declarations of schedules that add jobs to a queue, by a cron expression or at an interval. See
 * docs/guides/queues/schedules.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import { isScheduleId, scheduleIdMessage } from '../../../model/apps/job-schedule.js'
import { isInRange, isName, isNewJob, type NewJob, queueNameMessage, rangeMessage } from '../../../model/apps/queue.js'
import { defineMethod, returns } from '../define.js'
import { count } from '../schemas.js'

/** A schedule that adds a job to its queue at each of its times. */
export interface QueueSchedule<Data = unknown> {
  /** Unique within its queue. Its jobs have the ids `ID@MILLISECONDS`. */
  readonly id: string
  /** The data of each job. */
  readonly data: Data
  /** The cron expression. Absent if the schedule uses `everyMs`. */
  readonly cron?: string
  /** The time zone of `cron`. Absent if the schedule uses `everyMs`. */
  readonly timezone?: string
  /** The interval in milliseconds. Absent if the schedule uses `cron`. */
  readonly everyMs?: number
  /** The number of jobs after which the schedule finishes. Absent if there is no limit. */
  readonly runsMax?: number
  /** The options of each job, in the form that `schedule` takes. */
  readonly job: {
    readonly priority: number
    readonly attemptsMax: number
    readonly backoffMs: number
    readonly backoffMaxMs: number
    readonly timeoutMs?: number
    readonly group?: string
  }
  /** How many jobs it has added since its timing was set. */
  readonly runs: number
  /** How many times it has skipped since then, because the previous job had not finished. */
  readonly skipped: number
  /** When the next job is due. Absent if the schedule has finished. */
  readonly nextAt?: Date
  /** True while the job that is due cannot be added, because a limit or a quota on jobs is reached. */
  readonly isDelayed: boolean
  /** The id of the last job that it added. */
  readonly lastJob?: string
}

/** One page of `queues.schedules`. Pass `next` as `after` to read on. */
export interface QueueSchedulePage<Data = unknown> {
  /** Ordered by id. */
  readonly items: readonly QueueSchedule<Data>[]
  /** Set if there are more schedules. Pass it as `after`. */
  readonly next?: string
}

/** Chooses the page that `queues.schedules` lists. */
export interface QueueScheduleFilter {
  /** From 1 to 500. Default 100. A page also ends after 1 MiB of data. */
  readonly limit?: number | undefined
  /** Lists the schedules whose ids sort after this one. */
  readonly after?: string | undefined
}

const queue = v.custom<string>(isName, queueNameMessage)
const id = v.custom<string>(isScheduleId, scheduleIdMessage)
const within = (option: 'everyMs' | 'runsMax') => v.custom<number>((value) => isInRange(option, value), rangeMessage(option))

/** Any peer or client may call these, but an access key needs at least the role `coordinator`. */
const appMethodTraits = { access: 'everybody', keyRole: 'coordinator' } as const

/** @internal */
export const jobScheduleMethods = {
  /** `job` is a tuple whose first element is the schedule's id. Its delay is ignored. */
  'queues.schedule': defineMethod({
    params: v.strictObject({
      queue,
      job: v.custom<NewJob>((value) => isNewJob(value) && isScheduleId(value[0]), 'expected a job'),
      timing: v.union([
        v.strictObject({ cron: v.string(), timezone: v.string() }),
        v.strictObject({ everyMs: within('everyMs') }),
      ]),
      runsMax: v.optional(within('runsMax')),
    }),
    result: returns<{ readonly isNew: boolean; readonly nextAt?: Date }>(),
    target: { of: ({ queue, job }) => [queue, job[0]] },
    ...appMethodTraits,
    audit: 'refusals',
    isQueued: true,
  }),
  'queues.unschedule': defineMethod({
    params: v.strictObject({ queue, id }),
    result: returns<boolean>(),
    target: ['queue', 'id'],
    ...appMethodTraits,
    audit: 'refusals',
    isQueued: true,
  }),
  'queues.schedules': defineMethod({
    params: v.strictObject({ queue, limit: v.pipe(count, v.minValue(1), v.maxValue(500)), after: v.optional(id) }),
    result: returns<QueueSchedulePage<Uint8Array>>(),
    effect: 'read',
    ...appMethodTraits,
    isList: true,
  }),
}
