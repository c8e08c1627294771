/**
 * Read-only queries on a job queue, used both when managers apply a command and by the leader's own code. `key` identifies a
 * queue by namespace and name, and `lease` identifies a worker process. Pure.
 */

import { defaultKeep, type JobRecord } from '../../../../model/apps/queue.js'
import { supports } from '../../../../model/capabilities.js'
import type { StoreView } from '../../view.js'
import { startsLeft } from './rate.js'
import type { QueueView } from './tables.js'

/**
 * The most bytes of completed and cancelled jobs that one queue keeps. Without this bound, large completed jobs would fill every
 * snapshot.
 */
const spentBytesMax = 32 * 1024 * 1024
/**
 * The most jobs that one lease may hold. One command frees them all, and more would stall every manager for a large part of an
 * election timeout.
 */
const heldMax = 10_000

/** The default of `keepDead`. Every manager uses it when applying the log. */
export function defaultKeepDead(view: Pick<StoreView, 'cluster'>): number {
  return supports(view.cluster, 'lastingDeadJobs') ? defaultKeep.keepDead : 10_000
}

/** True if the cluster's feature level supports cancelling and replacing jobs, rate limits and late results. */
export function hasJobControl(view: Pick<StoreView, 'cluster'>): boolean {
  return supports(view.cluster, 'jobControl')
}

/** How many jobs may start now, on all workers together. */
export function countStartableJobs(queues: QueueView, key: string, nowMs: number): number {
  const [record, index] = [queues.record(key), queues.index(key)]
  if (record === undefined || record.isPaused) return 0
  const capacity = (record.settings.concurrencyMax ?? Number.POSITIVE_INFINITY) - index.count('active')
  // `startsLeft` is what the queue's rate limit still allows.
  return Math.max(0, Math.min(index.count('waiting'), capacity, startsLeft(record, nowMs)))
}

/**
 * True if workers may hold jobs that they have not started. A limit counts a job when it is taken, so held jobs would use up a
 * concurrency limit, and could start together beyond a rate limit.
 */
export function allowsPrefetch(view: Pick<StoreView, 'cluster' | 'queues'>, key: string): boolean {
  const record = view.queues.record(key)
  const isLimited = record?.settings.concurrencyMax !== undefined || record?.settings.rateMax !== undefined
  return supports(view.cluster, 'jobPrefetch') && !record?.isPaused && !isLimited
}

/**
 * The job that this lease gets next, unless it already holds `heldMax`. `countStartableJobs` covers the queue's pause and limits.
 */
export function nextFor(queues: QueueView, key: string, lease: string): JobRecord | undefined {
  return queues.countHeldBy(lease) < heldMax ? queues.index(key).nextFor(lease) : undefined
}

/**
 * The finished job that retention deletes next, and when. `atMs: 0` means at once. "Spent" jobs are the completed and cancelled
 * ones; dead-lettered jobs have their own limit, and do not expire. Retention neither counts nor deletes a job that has dependents.
 */
export function nextToDrop(
  view: Pick<StoreView, 'cluster' | 'queues'>,
  key: string,
): { readonly job: JobRecord; readonly atMs: number } | undefined {
  const { queues } = view
  const [settings, index] = [queues.record(key)?.settings, queues.index(key)]
  const [dead, job] = [index.first('dead', 'unneeded'), index.firstSpent]
  if (dead !== undefined && index.count('dead', 'unneeded') > (settings?.keepDead ?? defaultKeepDead(view)))
    return { job: dead, atMs: 0 }
  if (job === undefined) return undefined
  const isOver = index.spent > (settings?.keepCompleted ?? defaultKeep.keepCompleted) || index.spentBytes > spentBytesMax
  return { job, atMs: isOver ? 0 : job.atMs + (settings?.keepMs ?? defaultKeep.keepMs) }
}

/** The number of jobs that need a worker now. Delayed and blocked jobs count only once they become `waiting`. */
export function backlogOf(queues: QueueView, key: string): number {
  const index = queues.index(key)
  return index.count('active') + (queues.record(key)?.isPaused ? 0 : index.count('waiting'))
}

/** True if the cluster's feature level lets jobs record the log index at which they were added (`addedIn`). */
export function hasJobHistory(view: Parameters<typeof hasJobControl>[0]): boolean {
  return supports(view.cluster, 'queueJobIdentity')
}

/** The job that had this id just after the command with index `version`. Undefined if it is no longer known. */
export function jobAsOf(queues: QueueView, queue: string, id: string, version: number, nowMs: number): JobRecord | undefined {
  const job = queues.index(queue).get(id)
  return job !== undefined && job.addedIn <= version ? job : queues.dropped.asOf(queue, id, version, nowMs)
}
