/**
 * Defines how the managers' replicated store encodes and backs up queues, jobs and job schedules. A "form" is the codec of a
 * record. Store watchers do not receive changes to these rows.
 */

import {
  array,
  badMessage,
  boolean,
  bytes,
  integer,
  natural,
  number,
  object,
  oneOf,
  type Reader,
  record,
  string,
  transform,
} from '../../../../base/wire/decode.js'
import {
  delayReasons,
  type JobScheduleRecord,
  type ScheduleSpan,
  type ScheduleTiming,
} from '../../../../model/apps/job-schedule.js'
import {
  asBytes,
  asText,
  errorReasons,
  isPolicy,
  type JobAttempts,
  type JobError,
  type JobFlow,
  type JobHold,
  type JobRecord,
  jobStates,
  type QueueRecord,
} from '../../../../model/apps/queue.js'
import { unchanged, withRaisedVersion } from '../../backup-rule.js'
import { count, type Form, list, maybe, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'
import { internPolicy, noAttempts, noLease, withJobState, withoutLostTurn } from './job.js'
import { QueueTables, type QueueView } from './tables.js'

const queueForm = openFields<QueueRecord>({
  name: text,
  nextSeq: count,
  isPaused: plain(boolean),
  settings: plain(record(natural)),
  added: count,
  completed: count,
  failed: count,
  lost: count,
  dead: count,
})

const errorForm = openFields<JobError>({
  attempt: count,
  atMs: plain(number),
  node: text,
  reason: plain(oneOf(...errorReasons)),
  message: text,
})
const triesForm = openFields<JobAttempts>({ attempt: count, failures: count, losses: count, errors: list(errorForm) })
/** A hold names the worker that runs a job. `turn` is the id of the request that took the job. */
const holdForm = maybe(openFields<JobHold>({ lease: text, node: text, turn: text }))

const flowForm = openFields<JobFlow>({
  after: list(
    plain((value, path) => {
      if (!Array.isArray(value)) throw badMessage(path, 'a dependency', value)
      return [string(value[0], path), boolean(value[1], path)] as const
    }),
  ),
  isHeld: plain(boolean),
})

/**
 * Hand-written, because a snapshot may hold a million jobs. A job that was never started omits three fields, and `addedIn` comes
 * last unless it is 0. A job with dependencies has all fields, and then its flow.
 */
const jobForm: Form<JobRecord> = {
  pack({ queue, id, seq, data, priority, group, policy, addedAtMs, addedIn, state, atMs, tries, hold, result, flow }) {
    const parts: unknown[] = [queue, id, seq, asBytes(data), priority, group, policy, addedAtMs, jobStates.indexOf(state), atMs]
    if (tries.attempt > 0 || tries.errors.length > 0 || hold !== undefined || flow !== undefined)
      parts.push(triesForm.pack(tries), holdForm.pack(hold), asBytes(result))
    if (flow !== undefined) parts.push(addedIn, flowForm.pack(flow))
    else if (addedIn > 0) parts.push(addedIn)
    return parts
  },
  unpack(parts, path) {
    if (!Array.isArray(parts)) throw badMessage(path, 'an array of fields', parts)
    const [state, isTried] = [jobStates[natural(parts[8], path)], parts.length > 11]
    if (state === undefined || !isPolicy(parts[6])) throw badMessage(path, 'the state and the policy of a job', parts)
    return {
      queue: string(parts[0], path),
      id: string(parts[1], path),
      seq: natural(parts[2], path),
      data: asText(bytes(parts[3], path)),
      priority: integer(parts[4], path),
      group: string(parts[5], path),
      policy: internPolicy(parts[6]),
      addedAtMs: number(parts[7], path),
      addedIn: natural(parts[isTried ? 13 : 10] ?? 0, path),
      state,
      atMs: number(parts[9], path),
      tries: isTried ? triesForm.unpack(parts[10], path) : noAttempts,
      hold: holdForm.unpack(parts[11], path),
      result: isTried ? asText(bytes(parts[12], path)) : '',
      flow: parts.length > 14 ? flowForm.unpack(parts[14], path) : undefined,
    }
  },
}

const [cronTiming, interval] = [object({ cron: string, timezone: string }), object({ everyMs: natural })]
export const timing: Reader<ScheduleTiming> = (value, path) =>
  (Object.hasOwn(value ?? {}, 'cron') ? cronTiming : interval)(value, path)

const scheduleForm = openFields<JobScheduleRecord>({
  queue: text,
  id: text,
  version: count,
  timing: plain(timing),
  data: { pack: asBytes, unpack: transform(bytes, asText) },
  priority: plain(integer),
  group: text,
  policy: plain((value, path) => {
    if (isPolicy(value)) return internPolicy(value)
    throw badMessage(path, 'the policy of a job', value)
  }),
  runsMax: maybe(count),
  runs: count,
  skipped: count,
  dueMs: maybe(count),
  plannedAtMs: count,
  isAfterGap: plain(boolean),
  used: list(plain(transform(array(natural), ([fromMs = 0, toMs = 0]): ScheduleSpan => [fromMs, toMs]))),
  lastJob: maybe(text),
  delay: maybe(plain(object({ reason: oneOf(...delayReasons), untilMs: natural }))),
})

/**
 * Detaches a job from its worker, because a backup has no leases. A job that is running, or reserved for a lost worker, becomes
 * `waiting`. One that was cancelled or replaced while running keeps a `hold` without a lease; `queue.tidy` ends that hold, which
 * also unblocks the job's group.
 */
function withoutLease(job: JobRecord): JobRecord {
  if (job.state === 'active') return withJobState(job, 'waiting', job.atMs)
  if (job.tries.reservation !== undefined)
    return withJobState(job, 'waiting', job.atMs - job.tries.reservation.forMs, withoutLostTurn(job.tries))
  return job.hold === undefined ? job : { ...job, hold: { ...job.hold, lease: noLease } }
}

/**
 * `code` identifies a kind of row on disk. Two options speed up very many rows: `isFlat` freezes only a record's top level, and
 * `keepsEveryWrite` skips deduplication in a command's undo log.
 */
export const queues = defineResource({
  kinds: {
    queue: kindOfRow({ code: 36, key: string, form: queueForm, backup: { save: unchanged, restore: unchanged } }),
    queueJob: kindOfRow({
      code: 37,
      key: string,
      form: jobForm,
      // `addedIn` is a Raft log index, and a restored cluster has a new log.
      backup: { save: withoutLease, restore: (job) => ({ ...job, addedIn: 0 }) },
      isFlat: true,
      keepsEveryWrite: true,
    }),
    queueSchedule: kindOfRow({
      code: 43,
      key: string,
      form: scheduleForm,
      backup: { save: unchanged, restore: withRaisedVersion },
      isFlat: true,
      keepsEveryWrite: true,
    }),
  },
  open() {
    const all = new QueueTables()
    return { tables: all.tables, view: { queues: all as QueueView } }
  },
})
