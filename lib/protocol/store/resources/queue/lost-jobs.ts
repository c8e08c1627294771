/**
 * Requeues the running jobs of a queue worker whose lease has ended. Every manager applies this. Pure.
 *
 * The worker may only have been blocked, so a job remembers the lost attempt (`lostTurn`), whose late success still counts. A job
 * may also be reserved: kept from other workers for a while, to wait for that report.
 */

import { type LeaseRecord, longerLeaseMs } from '../../../../model/apps/lease.js'
import { isRevoked, type JobAttempts, type JobRecord, workerOf } from '../../../../model/apps/queue.js'
import type { StoreDraft } from '../../draft.js'
import { withJobState, withoutReservation } from './job.js'
import { hasJobControl } from './queries.js'
import {
  endRevoked,
  markJobDead,
  type QueueTotalsDelta,
  requeueAtFront,
  settleQueue,
  withError,
  writeJob,
} from './transitions.js'

/**
 * A job is dead-lettered once it has lost as many workers as its `attemptsMax`, clamped to this range. With a lower minimum,
 * ordinary crashes would dead-letter jobs.
 */
const [lossesMin, lossesMax] = [3, 10]

/** What the expiry of a lease stores in each of its jobs: the minimum lease duration for the retry, and the reservation. */
export type JobLeaseExpiry = Pick<JobAttempts, 'leaseMsMin' | 'reservation'>

/**
 * Applies only to a worker whose handlers can block its lease renewals (`mayBlock`). Its jobs are reserved for `reserveMs`, and
 * their retry needs a longer lease.
 */
export function expiryOf(
  { id, node, epoch, ttlMs, mayBlock }: LeaseRecord,
  reserveMs: number | undefined,
): JobLeaseExpiry | undefined {
  if (reserveMs === undefined || !mayBlock) return undefined
  return { leaseMsMin: longerLeaseMs(ttlMs), ...(reserveMs > 0 && { reservation: { lease: id, node, epoch, forMs: reserveMs } }) }
}

/**
 * Requeues or dead-letters the jobs of a lease. Its worker aborts them before the lease can end. A lost attempt does not count as
 * a failure, because the handler may never have started.
 */
export function freeJobsOf(
  draft: StoreDraft,
  { id, stopping = [] }: Pick<LeaseRecord, 'id' | 'stopping'>,
  expiry?: JobLeaseExpiry,
): void {
  const byQueue = new Map<string, QueueTotalsDelta>()
  for (const job of inOrder(draft.tables.queues.heldBy(id))) {
    // The job was cancelled or replaced while it ran, so this attempt is not retried.
    if (isRevoked(job)) {
      endRevoked(draft, job)
      continue
    }
    // The turn is the id of the request that took the job. It begins with the worker's id.
    const lostTurn = job.hold?.turn ?? ''
    // The worker had announced its shutdown before its supervisor killed it, so the loss does not count against the job.
    if (stopping.includes(workerOf(lostTurn))) {
      requeueOrReserve(draft, job, { ...job.tries, lostTurn, ...(expiry?.reservation && expiry) })
      continue
    }
    const counts = byQueue.get(job.queue) ?? {}
    byQueue.set(job.queue, counts)
    counts.lost = (counts.lost ?? 0) + 1
    const lost = withError(draft, job, 'lost', 'its worker died, was blocked, or lost contact with the leader')
    const tries = { ...lost, losses: lost.losses + 1, ...(hasJobControl(draft.tables) && { lostTurn }) }
    // `policy[0]` is `attemptsMax`.
    if (tries.losses < Math.min(Math.max(job.policy[0], lossesMin), lossesMax))
      requeueOrReserve(draft, job, { ...tries, ...expiry })
    else markJobDead(draft, job, tries, counts)
  }
  // Update each queue's totals, and drop finished jobs that exceed its retention.
  for (const [key, counts] of byQueue) settleQueue(draft, key, counts.dead ?? 0, counts)
}

function requeueOrReserve(draft: StoreDraft, job: JobRecord, tries: JobAttempts): void {
  if (tries.reservation === undefined) requeueAtFront(draft, job, tries)
  else writeJob(draft, withJobState(job, 'delayed', draft.atMs + tries.reservation.forMs, tries))
}

/** Offers a reserved job to all workers. A late success still counts until one of them takes it. */
export function releaseReservedJob(draft: StoreDraft, job: JobRecord): void {
  requeueAtFront(draft, withJobState(job, job.state, draft.atMs), withoutReservation(job.tries))
}

export function releaseReservedJobs(draft: StoreDraft, lease: string): void {
  for (const job of inOrder(draft.tables.queues.reservedFor(lease))) releaseReservedJob(draft, job)
}

/**
 * Shortens the wait once the worker is responsive again. It may never report some of the jobs, because the response that assigned
 * them arrived too late.
 */
export function shortenReservation(draft: StoreDraft, lease: string, forMs: number): void {
  for (const job of inOrder(draft.tables.queues.reservedFor(lease))) {
    const { reservation } = job.tries
    if (reservation !== undefined && forMs < reservation.forMs)
      requeueOrReserve(draft, job, { ...job.tries, reservation: { ...reservation, forMs } })
  }
}

/** Jobs of different queues can share a `seq`. Their order matters too, because each may release dependents of one group. */
function inOrder(jobs: JobRecord[]): readonly JobRecord[] {
  return jobs.sort((a, b) => a.seq - b.seq || (a.queue < b.queue ? -1 : 1))
}
