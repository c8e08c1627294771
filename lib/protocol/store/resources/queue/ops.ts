/**
 * The Raft log operations that add, cancel, retry and purge jobs, and configure a queue. Every manager applies them. Pure.
 *
 * A job's `hold` names the worker that runs it. A job that is cancelled or replaced while it runs keeps a "revoked" hold until
 * that attempt ends. A "reserved" job waits for a late result from a worker whose lease expired.
 */

import { sumBy } from '../../../../base/values/sum.js'
import {
  array,
  badMessage,
  boolean,
  natural,
  oneOf,
  optional,
  type Reader,
  record,
  string,
} from '../../../../base/wire/decode.js'
import { keyIn } from '../../../../model/apps/lease.js'
import {
  asText,
  isFinished,
  isNewJob,
  isRevoked,
  type JobRecord,
  jobStates,
  type NewJob,
  settingNames,
} from '../../../../model/apps/queue.js'
import { levelFor } from '../../../../model/capabilities.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { operationInNamespace } from '../namespace/operation.js'
import { admitQueue, reclaimQueueCapacity } from './capacity.js'
import { internPolicy, noAttempts, noLease, withJobState } from './job.js'
import { changeKeys, keyChanges } from './key-changes.js'
import { freeJobsOf, releaseReservedJobs } from './lost-jobs.js'
import { hasJobHistory } from './queries.js'
import {
  cancelJob,
  dropFinished,
  dropJob,
  emptyQueue,
  endRevoked,
  entryState,
  settleQueue,
  writeJob,
  writeQueue,
} from './transitions.js'

/** A new job is the tuple `[id, data, delayMs, priority, group, policy]`. */
export const newJob: Reader<NewJob> = (value, path) => {
  if (isNewJob(value)) return value
  throw badMessage(path, 'a job', value)
}
const naturalOrNull: Reader<number | null> = (value, path) => (value === null ? null : natural(value, path))
/** The jobs with these ids, or else the first `count` in the state. */
const jobSelector = { queue: string, ids: optional(array(string)), count: natural }

/**
 * With `isAnonymous`, the log entry does not name the requester. `settleQueue(draft, key, n)` drops up to `n` finished jobs that
 * are past their retention, and deletes the queue if it is unused.
 */
export const queueOps = {
  /**
   * Skips a job whose id already exists, unless `replace` lists its position. If it skips all jobs, it also skips the key-value
   * changes in `keys`. The result is the first new `seq`.
   */
  'queue.add': operationInNamespace(
    {
      isAnonymous: true,
      fields: { queue: string, jobs: array(newJob), keys: optional(keyChanges), replace: optional(array(natural)) },
    },
    (draft, { queue: name, jobs, keys, replace, namespace }) => {
      const [{ queues }, key] = [draft.tables, keyIn(namespace, name)]
      const fresh = withoutDuplicates(draft, key, jobs, new Set(replace))
      const addedIn = fresh.map(([id]) => addedInOf(draft, replace && queues.index(key).get(id)))
      if (fresh.length > 0) {
        if (keys !== undefined) changeKeys(draft, keys, namespace)
        const bytes = sumBy(fresh, ([id, data, , , group]) => id.length + data.length + group.length)
        const running = replace === undefined ? 0 : endReplacedJobs(draft, key, fresh)
        reclaimQueueCapacity(draft, namespace, name, { jobs: fresh.length - running, bytes })
      }
      const was = existingOrNewQueue(draft, name, namespace)
      let seq = was.nextSeq
      // Reuse the index's key string, so that all jobs of the queue share one copy in memory.
      for (const [at, job] of fresh.entries())
        writeJob(draft, newRecord(draft, queues.index(key).key || key, seq++, addedIn[at] ?? 0, job))
      writeQueue(draft, key, { ...was, nextSeq: seq, added: was.added + fresh.length })
      draft.result = was.nextSeq
    },
  ),
  /** Skips finished jobs. `force` ends the holds too, also of jobs cancelled earlier. The result is the number of changed jobs. */
  'queue.cancel': operationInNamespace(
    { fields: { queue: string, ids: array(string), force: optional(boolean) } },
    (draft, { queue, ids, force, namespace }) => {
      const key = keyIn(namespace, queue)
      const jobs = selectJobs(draft, key, jobStates, { ids, count: 0 }).filter(
        (job) => !isFinished(job) || (force && isRevoked(job)),
      )
      for (const job of jobs) cancelJob(draft, job)
      if (force)
        for (const job of selectJobs(draft, key, ['cancelled'], { ids, count: 0 }).filter(isRevoked)) endRevoked(draft, job)
      settleQueue(draft, key, jobs.length)
      draft.result = jobs.length
    },
  ),
  /** Ends the delays of jobs that are not reserved. A blocked job still waits for its group. The result is their number. */
  'queue.promote': operationInNamespace({ fields: { queue: string, ids: array(string) } }, (draft, { queue, ids, namespace }) => {
    const jobs = selectJobs(draft, keyIn(namespace, queue), ['delayed', 'blocked'], { ids, count: 0 }).filter(
      ({ state, atMs, tries }) => (state === 'delayed' ? tries.reservation === undefined : atMs > draft.atMs),
    )
    for (const job of jobs)
      writeJob(
        draft,
        withJobState(job, job.state === 'delayed' ? 'waiting' : 'blocked', Math.min(job.atMs, draft.atMs), job.tries, job.hold),
      )
    draft.result = jobs.length
  }),
  /** Null restores a setting's default. */
  'queue.configure': operationInNamespace(
    { fields: { queue: string, isPaused: optional(boolean), settings: record(naturalOrNull) } },
    (draft, { queue, isPaused, settings: change, namespace }) => {
      // `starts` lists the recent job starts, which only a rate limit needs.
      const { starts, ...was } = existingOrNewQueue(draft, queue, namespace)
      const merged = settingNames.map((name) => [name, change[name] === undefined ? was.settings[name] : change[name]] as const)
      const settings = Object.fromEntries(merged.filter(([, value]) => typeof value === 'number'))
      writeQueue(draft, keyIn(namespace, queue), {
        ...was,
        isPaused: isPaused ?? was.isPaused,
        settings,
        ...(starts && 'rateMax' in settings && { starts }),
      })
    },
  ),
  /** Dead jobs start afresh, at the end of their groups. They keep their errors. The result is their number. */
  'queue.retry': operationInNamespace({ fields: jobSelector }, (draft, { queue, namespace, ...which }) => {
    const key = keyIn(namespace, queue)
    const [was, jobs] = [draft.tables.queues.record(key), selectJobs(draft, key, ['dead'], which)]
    draft.result = jobs.length
    if (was === undefined) return
    let seq = was.nextSeq
    for (const job of jobs) {
      const tries = { ...job.tries, failures: 0, losses: 0 }
      writeJob(draft, withJobState({ ...job, seq: seq++ }, entryState(draft, key, job.group, draft.atMs), draft.atMs, tries))
    }
    writeQueue(draft, key, { ...was, nextSeq: seq })
  }),
  /** Never removes a job that a worker holds. The result is the number of removed jobs. */
  'queue.purge': operationInNamespace(
    { fields: { ...jobSelector, states: array(oneOf(...jobStates)) } },
    (draft, { queue, namespace, states, ...which }) => {
      const key = keyIn(namespace, queue)
      const jobs = selectJobs(draft, key, states, which).filter(({ hold }) => hold === undefined)
      for (const job of jobs) dropJob(draft, job)
      settleQueue(draft, key, 0)
      draft.result = jobs.length
    },
  ),
  /**
   * Moves at most `count` due jobs from `delayed` to `waiting`, and deletes at most `count` finished jobs that are past their
   * retention.
   */
  'queue.tidy': operationInNamespace(
    { isAnonymous: true, fields: { queue: string, count: natural } },
    (draft, { queue, count, namespace }) => {
      const key = keyIn(namespace, queue)
      // End the revoked holds that came from a backup, which stores them without a lease.
      freeJobsOf(draft, { id: noLease })
      for (const job of draft.tables.queues.index(key).nextDue(count)) {
        if (job.atMs > draft.atMs) break
        writeJob(draft, withJobState(job, 'waiting', job.atMs))
      }
      settleQueue(draft, key, count)
    },
  ),
  /** Evicts the oldest `count` completed or cancelled jobs. The leader proposes it when the managers are short of memory. */
  'queue.evict': operationInNamespace(
    { level: levelFor('memoryEviction'), isAnonymous: true, fields: { queue: string, count: natural } },
    (draft, { queue, count, namespace }) => {
      const key = keyIn(namespace, queue)
      const oldest = () => draft.tables.queues.index(key).firstSpent
      for (let [job, left] = [oldest(), count]; job !== undefined && left > 0; job = oldest(), left--) dropFinished(draft, job)
      settleQueue(draft, key, 0)
    },
  ),
  /** Stops waiting for the worker of an expired lease, and offers its reserved jobs to all workers. */
  'queue.release': operation({ isAnonymous: true, fields: { lease: string } }, (draft, op) =>
    releaseReservedJobs(draft, op.lease),
  ),
}

export function existingOrNewQueue(draft: StoreDraft, name: string, namespace: string | undefined) {
  const found = draft.tables.queues.record(keyIn(namespace, name))
  if (found === undefined) admitQueue(draft, namespace, name)
  return found ?? emptyQueue(name, namespace)
}

function withoutDuplicates(
  { tables }: StoreDraft,
  key: string,
  jobs: readonly NewJob[],
  replace: ReadonlySet<number>,
): readonly NewJob[] {
  const [index, fresh] = [tables.queues.index(key), new Map<string, NewJob>()]
  for (const [at, job] of jobs.entries()) {
    if (replace.has(at)) fresh.delete(job[0])
    else if (fresh.has(job[0]) || index.get(job[0]) !== undefined) continue
    fresh.set(job[0], job)
  }
  return [...fresh.values()]
}

/**
 * The log index that distinguishes a new job from others with its id. A job that is replaced before it finishes has no result, so
 * the replacement inherits its index, and its callers get the replacement's result.
 */
export function addedInOf(draft: StoreDraft, replaced?: JobRecord): number {
  if (replaced !== undefined && !isFinished(replaced)) return replaced.addedIn
  return hasJobHistory(draft.tables) ? draft.version : 0
}

/** Ends the jobs that these jobs replace. Returns the number of running ones, whose records stay to pass on their holds. */
function endReplacedJobs(draft: StoreDraft, key: string, jobs: readonly NewJob[]): number {
  const earlier = selectJobs(draft, key, jobStates, { ids: jobs.map(([id]) => id), count: 0 })
  for (const job of earlier) {
    if (isFinished(job)) draft.tables.queues.dropped.add(job, draft.atMs, draft.version - 1)
    if (job.hold === undefined) dropJob(draft, job)
    else cancelJob(draft, { ...job, data: '', tries: noAttempts })
  }
  return earlier.filter(({ hold }) => hold !== undefined).length
}

function newRecord(
  draft: StoreDraft,
  queue: string,
  seq: number,
  addedIn: number,
  [id, data, delayMs, priority, group, policy]: NewJob,
): JobRecord {
  const [addedAtMs, atMs] = [draft.atMs, draft.atMs + delayMs]
  // If the replaced job still runs, the new job takes over its revoked hold, and stays blocked until that attempt ends.
  const hold = draft.tables.queues.index(queue).get(id)?.hold
  return {
    queue,
    id,
    seq,
    data: asText(data),
    priority,
    group,
    policy: internPolicy(policy),
    addedAtMs,
    addedIn,
    state: hold === undefined ? entryState(draft, queue, group, atMs) : 'blocked',
    atMs,
    tries: noAttempts,
    hold,
    result: '',
  }
}

function selectJobs(
  { tables }: StoreDraft,
  key: string,
  states: readonly JobRecord['state'][],
  { ids, count }: { readonly ids?: readonly string[]; readonly count: number },
): readonly JobRecord[] {
  const index = tables.queues.index(key)
  if (ids === undefined) return [...new Set(states)].flatMap((state) => index.slice(state, count)).slice(0, count)
  return [...new Set(ids)].flatMap((id) => index.get(id) ?? []).filter(({ state }) => states.includes(state))
}
