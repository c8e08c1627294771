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
import { neededBy } from '../../../../model/apps/job-flow.js'
import { keyIn } from '../../../../model/apps/lease.js'
import {
  isFinished,
  isNewJob,
  isRevoked,
  type JobFlow,
  type JobRecord,
  jobStates,
  type NewJob,
  settingNames,
} from '../../../../model/apps/queue.js'
import { levelFor, supports } from '../../../../model/capabilities.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { operationInNamespace } from '../namespace/operation.js'
import { checkWrittenJobs, reclaimQueueCapacity } from './capacity.js'
import { addGraph, canRelink, jobGraph } from './flows.js'
import { noAttempts, noLease, withJobState } from './job.js'
import { changeKeys, keyChanges } from './key-changes.js'
import { freeJobsOf, releaseReservedJobs } from './lost-jobs.js'
import { addedInOf, appendJobs, existingOrNewQueue } from './new-jobs.js'
import type { JobSubset } from './state-list.js'
import { cancelJob, dropFinished, dropJob, endRevoked, entering, settleQueue, writeJob, writeQueue } from './transitions.js'

/** A new job is the tuple `[id, data, delayMs, priority, group, policy]`. */
export const newJob: Reader<NewJob> = (value, path) => {
  if (isNewJob(value)) return value
  throw badMessage(path, 'a job', value)
}
const naturalOrNull: Reader<number | null> = (value, path) => (value === null ? null : natural(value, path))
/** The jobs with these ids, or else the first `count` in the state. */
const jobSelector = { queue: string, ids: optional(array(string)), count: natural }
interface JobSelection {
  readonly ids?: readonly string[]
  readonly count: number
}

/**
 * With `isAnonymous`, the log entry does not name the requester. `settleQueue(draft, key, n)` drops up to `n` finished jobs that
 * are past their retention, and deletes the queue if it is unused.
 */
export const queueOps = {
  /**
   * Skips a job whose id already exists, unless `replace` lists its position. If it skips all jobs, it also skips the key-value
   * changes in `keys`. `graph` says what the jobs wait for. The result is the first new `seq`.
   */
  'queue.add': operationInNamespace(
    {
      isAnonymous: true,
      fields: {
        queue: string,
        jobs: array(newJob),
        keys: optional(keyChanges),
        replace: optional(array(natural)),
        graph: optional(jobGraph),
      },
    },
    (draft, { queue: name, jobs, keys, replace, graph, namespace }) => {
      const { queues } = draft.tables
      const key = keyIn(namespace, name)
      const positions = withoutDuplicates(draft, key, jobs, new Set(replace))
      const fresh = positions.map((at) => jobs[at] as NewJob)
      const addedIn = fresh.map(([id]) => addedInOf(draft, replace && queues.index(key).get(id)))
      const append = (flows: readonly (JobFlow | undefined)[] = []): void => {
        const appended = fresh.map((job, at) => ({ job, flow: flows[at], addedIn: addedIn[at] }))
        draft.result = appendJobs(draft, namespace, name, appended)
      }
      if (fresh.length === 0) return append()
      if (keys !== undefined) changeKeys(draft, keys, namespace)
      const running = replace === undefined ? 0 : endReplacedJobs(draft, key, fresh)
      if (graph === undefined) {
        const bytes = sumBy(fresh, ([id, data, , , group]) => id.length + data.length + group.length)
        reclaimQueueCapacity(draft, namespace, name, { jobs: fresh.length - running, bytes })
        return append()
      }
      const roots = positions.map((at) => ({ queue: name, id: (jobs[at] as NewJob)[0], wait: graph.waits[at] ?? null }))
      addGraph(draft, namespace, roots, graph.prepared, append)
      checkWrittenJobs(draft, namespace, name)
    },
    ({ graph }) => graph && { what: 'after', level: levelFor('jobFlows') },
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
  /**
   * Dead jobs start afresh, at the end of their groups. They keep their errors. So does a cancelled job that has dependents, if
   * `ids` names it. The result is their number.
   */
  'queue.retry': operationInNamespace({ fields: jobSelector }, (draft, { queue, namespace, ...which }) => {
    const { queues, cluster } = draft.tables
    const key = keyIn(namespace, queue)
    const was = queues.record(key)
    draft.result = 0
    if (was === undefined) return
    let seq = was.nextSeq
    for (const job of selectJobs(draft, key, which.ids === undefined ? ['dead'] : ['dead', 'cancelled'], which)) {
      if (job.state === 'cancelled' && (job.hold || !queues.dependencies.isNeeded(key, job.id) || !canRelink(queues, job)))
        continue
      const counted = supports(cluster, 'jobTurns') && job.tries.attempt > 0 && { retriedAfter: job.tries.attempt }
      const tries = { ...job.tries, failures: 0, losses: 0, ...counted }
      writeJob(draft, entering(draft, { ...job, seq: seq++, atMs: draft.atMs, tries }))
    }
    writeQueue(draft, key, { ...was, nextSeq: seq })
    draft.result = seq - was.nextSeq
  }),
  /** Never removes a job that a worker holds, or one whose dependents remain. The result is the number of removed jobs. */
  'queue.purge': operationInNamespace(
    { fields: { ...jobSelector, states: array(oneOf(...jobStates)) } },
    (draft, { queue, namespace, states, ...which }) => {
      const key = keyIn(namespace, queue)
      draft.result = purgeJobs(draft, key, states, which, draft.tables.namespace(namespace ?? '')?.isPurging === true)
      settleQueue(draft, key, 0)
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

/** @param isWholeNamespace All dependents are about to go too, so no job is kept for them. */
function purgeJobs(
  draft: StoreDraft,
  key: string,
  states: readonly JobRecord['state'][],
  which: JobSelection,
  isWholeNamespace: boolean,
): number {
  const { queues } = draft.tables
  const ids = which.ids && new Set(which.ids)
  const jobs = [...selectJobs(draft, key, states, which, isWholeNamespace ? 'all' : 'unneeded')]
  let removed = 0
  // The list grows by the dependencies of each removed job, so that a chain goes in one command.
  for (const job of jobs) {
    if (ids === undefined && removed === which.count) break
    if (job.hold !== undefined || queues.index(key).get(job.id) === undefined) continue
    if (!isWholeNamespace && queues.dependencies.isNeeded(key, job.id)) continue
    dropJob(draft, job)
    removed++
    for (const [dependency] of neededBy(job) ?? []) {
      const next = queues.job(dependency)
      if (next?.queue === key && states.includes(next.state) && (ids?.has(next.id) ?? true)) jobs.push(next)
    }
  }
  return removed
}

/** The positions of the jobs to add. */
function withoutDuplicates(
  { tables }: StoreDraft,
  key: string,
  jobs: readonly NewJob[],
  replace: ReadonlySet<number>,
): readonly number[] {
  const [index, fresh] = [tables.queues.index(key), new Map<string, number>()]
  for (const [at, job] of jobs.entries()) {
    if (replace.has(at)) fresh.delete(job[0])
    else if (fresh.has(job[0]) || index.get(job[0]) !== undefined) continue
    fresh.set(job[0], at)
  }
  return [...fresh.values()]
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

function selectJobs(
  { tables }: StoreDraft,
  key: string,
  states: readonly JobRecord['state'][],
  { ids, count }: JobSelection,
  subset: JobSubset = 'all',
): readonly JobRecord[] {
  const index = tables.queues.index(key)
  if (ids === undefined)
    return [...new Set(states)].flatMap((state) => index.slice(state, count, undefined, subset)).slice(0, count)
  return [...new Set(ids)].flatMap((id) => index.get(id) ?? []).filter(({ state }) => states.includes(state))
}
