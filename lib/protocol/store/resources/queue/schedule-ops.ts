/**
 * The Raft log operations on job schedules, which add jobs to a queue by a cron expression or an interval. Every manager applies
 * them, but only the leader computes the due times, because the managers' time zone data can differ. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, natural, object, oneOf, optional, type Read, string } from '../../../../base/wire/decode.js'
import {
  isSameTiming,
  type JobScheduleRecord,
  nextDueMs,
  type ScheduleSpan,
  schedulesMax,
  spanAround,
} from '../../../../model/apps/job-schedule.js'
import { keyIn, namespaceOfKey } from '../../../../model/apps/lease.js'
import { asText, isFinished, jobKey } from '../../../../model/apps/queue.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { operationInNamespace } from '../namespace/operation.js'
import { evictCompletedJobs, hasQueueCapacity, reclaimQueueCapacity } from './capacity.js'
import { internPolicy, noAttempts } from './job.js'
import { addedInOf, existingOrNewQueue } from './new-jobs.js'
import { newJob } from './ops.js'
import { hasJobHistory } from './queries.js'
import { timing } from './rows.js'
import { bytesOfSchedule } from './schedule-index.js'
import { entryState, settleQueue, writeJob, writeQueue } from './transitions.js'

/**
 * - `fire`: adds the job that is due, and moves on to `nextMs`.
 * - `replan`: the clock was set back, so the schedule only moves to `nextMs`.
 * - `postpone`: the leader does not know the time zone.
 */
const firing = object({
  queue: string,
  id: string,
  version: natural,
  act: oneOf('fire', 'replan', 'postpone'),
  nextMs: optional(natural),
  /** `nextMs` does not directly follow the last time that fired, so it starts a new span in `used`. */
  isAfterGap: optional(boolean),
})
export type ScheduleFiring = Read<typeof firing>

/**
 * A cron schedule remembers this many spans of consecutive times that have fired (`used`), so that they do not fire again if the
 * clock is set back. An outage starts one new span; a clock jump and its correction start two.
 */
const spansRetained = 8
/** If a due job cannot be added, the schedule retries after half of the time by which it is overdue, within these bounds. */
const [retryMsMin, retryMsMax] = [1_000, 30_000]

/** `wallMs` is the leader's wall clock, and `dueMs` is when a schedule fires next. */
export const scheduleOps = {
  /** `job` has the schedule's id. `dueMs` counts only if the schedule is new, has finished, or changes its timing. The result is 1 if it is new. */
  'queue.schedule': operationInNamespace(
    {
      isAnonymous: true,
      fields: { queue: string, job: newJob, timing, runsMax: optional(natural), dueMs: optional(natural), wallMs: natural },
    },
    (draft, { queue: name, job: [id, packed, , priority, group, policy], timing, runsMax, dueMs, wallMs, namespace }) => {
      const queue = keyIn(namespace, name)
      const was = draft.tables.queues.schedules.get(jobKey(queue, id))
      const fields = { queue, id, timing, data: asText(packed), priority, group, policy: internPolicy(policy), runsMax }
      if (was === undefined) admitSchedule(draft, namespace, name)
      const bytes = bytesOfSchedule(fields) - (was === undefined ? 0 : bytesOfSchedule(was))
      if (was === undefined || bytes > 0) reclaimQueueCapacity(draft, namespace, name, { jobs: Number(was === undefined), bytes })
      const record = existingOrNewQueue(draft, name, namespace)
      const plan = { version: draft.version, dueMs, plannedAtMs: wallMs, isAfterGap: true, delay: undefined }
      if (was === undefined || !isSameTiming(was.timing, timing))
        write(draft, { ...fields, ...plan, runs: 0, skipped: 0, used: was?.used ?? [], lastJob: was?.lastJob })
      else {
        // The timing is unchanged, so keep the next due time, unless the schedule has finished under the old or the new
        // `runsMax`.
        const keepsPlan = nextDueMs(was) !== undefined && nextDueMs({ ...was, runsMax }) !== undefined
        write(draft, keepsPlan ? { ...was, ...fields } : { ...was, ...fields, ...plan })
      }
      writeQueue(draft, queue, record)
      draft.result = Number(was === undefined)
    },
  ),
  /** Leaves the jobs that were added. The result is the number of removed schedules. */
  'queue.unschedule': operationInNamespace(
    { isAnonymous: true, fields: { queue: string, ids: array(string) } },
    (draft, { queue: name, ids, namespace }) => {
      const queue = keyIn(namespace, name)
      const keys = [...new Set(ids)].map((id) => jobKey(queue, id)).filter((key) => draft.tables.queues.schedules.get(key))
      for (const key of keys) draft.write({ kind: 'queueSchedule', key, record: undefined })
      settleQueue(draft, queue, 0)
      draft.result = keys.length
    },
  ),
  /** Ignores a firing whose schedule has been planned again, by an earlier leader's command for example. Is never refused. */
  'queue.fire': operation(
    { isAnonymous: true, fields: { firings: array(firing), wallMs: natural } },
    (draft, { firings, wallMs }) => {
      const full = new Set<string | undefined>()
      for (const { queue, id, version, act, nextMs, isAfterGap = false } of firings) {
        const was = draft.tables.queues.schedules.get(jobKey(queue, id))
        if (!isCurrent(was, version)) continue
        const schedule = { ...was, version: draft.version, plannedAtMs: wallMs }
        const next = { dueMs: nextMs, isAfterGap, delay: undefined }
        const dueMs = nextDueMs(was)
        if (act === 'replan' || dueMs === undefined) write(draft, { ...schedule, ...next })
        else if (act === 'postpone') write(draft, delayed(schedule, dueMs, 'timezone'))
        else {
          const fired = fire(draft, schedule, dueMs, full)
          write(draft, fired === undefined ? delayed(schedule, dueMs, 'full') : { ...fired, ...next, used: withUsed(was, dueMs) })
        }
      }
    },
  ),
}

function isCurrent(schedule: JobScheduleRecord | undefined, version: number): schedule is JobScheduleRecord {
  return schedule?.version === version
}

function write(draft: StoreDraft, schedule: JobScheduleRecord): void {
  draft.write({ kind: 'queueSchedule', key: jobKey(schedule.queue, schedule.id), record: schedule })
}

function admitSchedule({ tables }: StoreDraft, namespace: string | undefined, queue: string): void {
  if (tables.queues.schedules.counts.of(namespace) < schedulesMax) return
  const message = `queue ${queue}: a namespace has at most ${schedulesMax} schedules; remove unused ones with unschedule`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'schedules', size: schedulesMax + 1, limit: schedulesMax })
}

/**
 * Adds the job for this time, or skips the time. Undefined if the job does not fit.
 * @param full The namespaces in which this command has searched in vain for completed jobs to evict.
 */
function fire(
  draft: StoreDraft,
  schedule: JobScheduleRecord,
  dueMs: number,
  full: Set<string | undefined>,
): JobScheduleRecord | undefined {
  const { tables, atMs } = draft
  const { queue, data, priority, group, policy, lastJob } = schedule
  const id = `${schedule.id}@${dueMs}`
  const namespace = namespaceOfKey(queue)
  const index = tables.queues.index(queue)
  const last = lastJob === undefined ? undefined : index.get(lastJob)
  const hasFired = index.get(id) !== undefined || ('cron' in schedule.timing && spanAround(schedule.used, dueMs) !== undefined)
  const isPurging = namespace !== undefined && tables.namespace(namespace)?.isPurging
  // Skip this time if it has fired before, the namespace is being removed, or the previous job is unfinished or still runs.
  if (hasFired || isPurging || (last !== undefined && (!isFinished(last) || last.hold !== undefined)))
    return skip(draft, schedule)
  const more = { jobs: 1, bytes: id.length + group.length + data.length }
  if (!full.has(namespace)) evictCompletedJobs(draft, namespace, more)
  const record = tables.queues.record(queue)
  if (record === undefined || !hasQueueCapacity(tables, namespace, more)) return void full.add(namespace)
  const [seq, state] = [record.nextSeq, entryState(draft, queue, group, atMs)]
  const fresh = { tries: noAttempts, hold: undefined, result: '', flow: undefined }
  writeJob(draft, {
    queue,
    id,
    seq,
    data,
    priority,
    group,
    policy,
    addedAtMs: atMs,
    addedIn: addedInOf(draft),
    state,
    atMs,
    ...fresh,
  })
  writeQueue(draft, queue, { ...record, nextSeq: seq + 1, added: record.added + 1 })
  const { skippedInRow: _, ...rest } = schedule
  return { ...rest, runs: schedule.runs + 1, lastJob: id }
}

function skip(draft: StoreDraft, schedule: JobScheduleRecord): JobScheduleRecord {
  const [record, skipped] = [draft.tables.queues.record(schedule.queue), schedule.skipped + 1]
  if (record === undefined || !hasJobHistory(draft.tables)) return { ...schedule, skipped }
  writeQueue(draft, schedule.queue, { ...record, skipped: (record.skipped ?? 0) + 1 })
  return { ...schedule, skipped, skippedInRow: (schedule.skippedInRow ?? 0) + 1 }
}

function delayed(schedule: JobScheduleRecord, dueMs: number, reason: 'full' | 'timezone'): JobScheduleRecord {
  const waitMs = Math.min(Math.max(Math.floor((schedule.plannedAtMs - dueMs) / 2), retryMsMin), retryMsMax)
  return { ...schedule, delay: { reason, untilMs: schedule.plannedAtMs + waitMs } }
}

/** Records `dueMs` as fired. The earliest span is forgotten first, because the clock is least likely to return there. */
function withUsed({ timing, used, isAfterGap }: JobScheduleRecord, dueMs: number): readonly ScheduleSpan[] {
  if (!('cron' in timing)) return used
  const current = isAfterGap ? undefined : used.at(-1)
  if (current !== undefined) return used.with(-1, [current[0], dueMs])
  return [...used.toSorted((a, b) => a[1] - b[1]).slice(1 - spansRetained), [dueMs, dueMs]]
}
