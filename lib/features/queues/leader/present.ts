/** Turns the records of queues and jobs into what users and workers receive. Pure. */

import { listedProgressBytesMax, progressBytesMax } from '../../../model/apps/job-activity.js'
import { nameKey } from '../../../model/apps/lease.js'
import {
  asBytes,
  defaultKeep,
  isRevoked,
  type JobError,
  type JobRecord,
  jobStates,
  jobsPerCommand,
  listedState,
  type QueueJobState,
  type QueueRecord,
} from '../../../model/apps/queue.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { JobEnding } from '../../../protocol/contract/apps/job-flows.js'
import type {
  QueueJob,
  QueueJobPage,
  QueueJobSummary,
  QueueStatus,
  Revocation,
  TakenJob,
} from '../../../protocol/contract/apps/queues.js'
import type { JobIndexView } from '../../../protocol/store/resources/queue/job-index.js'
import { defaultKeepDead } from '../../../protocol/store/resources/queue/queries.js'
import type { Store } from '../../../protocol/store/store.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ActivityStore } from '../activity/activity-store.js'

type Source = Pick<Store, 'view' | 'time'>

/** @param nowMs In the leader's time. */
export function presentQueue(record: QueueRecord, view: StoreView, nowMs: number, workers: number): QueueStatus {
  const { name, namespace, isPaused, settings, added, completed, failed, lost, dead } = record
  const index = view.queues.index(nameKey(record))
  const schedules = view.queues.schedules.countOf(nameKey(record))
  return {
    name,
    ...inNamespace(namespace),
    counts: Object.fromEntries(jobStates.map((state) => [state, index.count(state)])) as QueueStatus['counts'],
    oldestWaitingMs: Math.max(0, nowMs - (index.first('waiting')?.atMs ?? nowMs)),
    oldestBlockedMs: oldestBlockedMs(index, nowMs),
    sizeBytes: index.sizeBytes,
    workers,
    ...(schedules > 0 && { schedules }),
    isPaused,
    ...defaultKeep,
    keepDead: defaultKeepDead(view),
    ...settings,
    totals: { added, completed, failed, lost, dead },
  }
}

/** Jobs that wait for their dependencies do not count, because a flow may rightly take days. */
export function oldestBlockedMs(index: JobIndexView, nowMs: number): number {
  return Math.max(0, nowMs - (index.first('blocked', 'unheld')?.atMs ?? nowMs))
}

export function presentFullJob(
  store: Source,
  job: JobRecord,
  activity: ActivityStore | undefined,
): QueueJob<Uint8Array, Uint8Array> {
  return {
    ...presentJob(store, job, withStacks(job.tries.errors)),
    data: asBytes(job.data),
    result: asBytes(job.result),
    ...progressOf(job, activity, progressBytesMax),
    logs: activity?.logsOf(job) ?? [],
  }
}

function progressOf(job: JobRecord, activity: ActivityStore | undefined, bytesMax: number): { readonly progress?: Uint8Array } {
  const progress = activity?.progressOf(job) ?? ''
  return progress === '' || progress.length > bytesMax ? {} : { progress: asBytes(progress) }
}

function presentJob(store: Source, job: JobRecord, errors: readonly JobError[]): QueueJobSummary {
  const dateOf = (atMs: number): Date => new Date(store.time.onWallClock(atMs))
  const nameOf = (node: string): string => store.view().node(node)?.name ?? node
  return {
    id: job.id,
    state: job.state,
    priority: job.priority,
    ...(job.group !== '' && { group: job.group }),
    attempts: job.tries.attempt,
    attemptsMax: job.policy[0],
    addedAt: dateOf(job.addedAtMs),
    at: dateOf(job.atMs),
    ...(job.hold && { node: nameOf(job.hold.node) }),
    sizeBytes: job.data.length,
    errors: errors.map(({ atMs, node, ...error }) => ({ ...error, at: dateOf(atMs), node: nameOf(node) })),
  }
}

/** A stored stack of '' means that it equals the next error's. */
function withStacks(errors: readonly JobError[]): readonly JobError[] {
  return errors.map((error, at) =>
    error.stack === '' ? { ...error, stack: errors.slice(at).find(({ stack }) => stack)?.stack ?? '' } : error,
  )
}

/** The schema of `queues.jobs` accepts only the states up to 5 in a cursor, so state 6 is written as 5 with zeros before the time. */
const sixthState = '5:00'

/** `after` is the cursor of the page's first job: the number of its state, its time and its `seq`. */
export function pageOfJobs(
  store: Source,
  key: string,
  { state: only, limit, after = '0:0:0' }: { readonly state?: QueueJobState; readonly limit: number; readonly after?: string },
  activity?: ActivityStore,
): QueueJobPage {
  const [first = 0, atMs = 0, seq = 0] = after.replace(sixthState, '6:').split(':').map(Number)
  const index = store.view().queues.index(key)
  const jobs = jobStates.flatMap((state, number) =>
    number < first || (only ?? state) !== state
      ? []
      : index.slice(state, limit + 1, number === first ? { atMs, seq } : undefined),
  )
  const next = jobs[limit]
  return {
    items: jobs.slice(0, limit).map((job) => {
      const lastError = job.tries.errors.slice(-1).map(({ stack: _, ...error }) => error)
      return { ...presentJob(store, job, lastError), ...progressOf(job, activity, listedProgressBytesMax) }
    }),
    ...(next && { next: `${jobStates.indexOf(listedState(next))}:${next.atMs}:${next.seq}`.replace(/^6:/, sixthState) }),
  }
}

/**
 * A job as its worker receives it. A revoked (cancelled or replaced) job is sent too: only the worker knows whether an earlier
 * response arrived, so only it can release the job.
 */
export function takenJob(job: JobRecord): TakenJob {
  const { id, data, tries, group, policy, flow } = job
  // `[id, data, attempt, group, timeoutMs, failuresLeft]`. A `failuresLeft` of 0 marks a revoked job.
  const taken = [
    id,
    asBytes(data),
    Math.max(1, tries.attempt),
    group,
    policy[3],
    isRevoked(job) ? 0 : policy[0] - tries.failures,
  ] as const
  return flow === undefined && tries.retriedAfter === undefined ? taken : [...taken, tries.retriedAfter ?? 0, flow !== undefined]
}

/**
 * The cancelled or replaced jobs that a lease still holds, as many as fit into one message. The rest follow with the stream's
 * heartbeats.
 */
export function revocationsFor(lease: string, revoked: Iterable<JobRecord>): readonly Revocation[] {
  return [...revoked]
    .flatMap(({ id, state, hold }): Revocation[] =>
      hold?.lease === lease ? [[id, hold.turn, state === 'cancelled' ? state : 'replaced']] : [],
    )
    .slice(0, jobsPerCommand)
}

/** @param job Finished, or undefined if it is not kept. */
export function endingOf(id: string, job: JobRecord | undefined): JobEnding {
  if (job === undefined) return { id, state: 'gone' }
  if (job.state === 'cancelled') return { id, state: 'cancelled' }
  const last = job.tries.errors.at(-1)
  if (job.state === 'dead') return { id, state: 'dead', error: last?.message ?? '', ...(last?.stack && { stack: last.stack }) }
  if (last?.reason === 'result') return { id, state: 'completed', error: last.message }
  return { id, state: 'completed', ...(job.result !== '' && { result: asBytes(job.result) }) }
}
