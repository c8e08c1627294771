/** What happens to the jobs of a lease that has ended. Pure. */

import { type LeaseRecord, longerLeaseMs } from '../../../../model/apps/lease.js'
import { isRevoked, type JobAttempts, type JobRecord, workerOf } from '../../../../model/apps/queue.js'
import type { StoreDraft } from '../../draft.js'
import { withJobState, withoutReservation } from './job.js'
import { hasJobControl } from './queries.js'
import { endRevoked, markJobDead, putBack, type QueueTotalsDelta, settleQueue, withError, writeJob } from './transitions.js'

/** A job may lose as many workers as it has attempts, within these bounds. With fewer, ordinary crashes would kill jobs. */
const [lossesMin, lossesMax] = [3, 10]

/** What an expiry stores in each job. */
export type JobLeaseExpiry = Pick<JobAttempts, 'leaseMsMin' | 'reservation'>

export function expiryOf(
  { id, node, epoch, ttlMs, mayBlock }: LeaseRecord,
  reserveMs: number | undefined,
): JobLeaseExpiry | undefined {
  if (reserveMs === undefined || !mayBlock) return undefined
  return { leaseMsMin: longerLeaseMs(ttlMs), ...(reserveMs > 0 && { reservation: { lease: id, node, epoch, forMs: reserveMs } }) }
}

/** The holder of a lease aborts its jobs before the lease can end. A loss is no failure: the handler may never have started. */
export function freeJobsOf(
  draft: StoreDraft,
  { id, stopping = [] }: Pick<LeaseRecord, 'id' | 'stopping'>,
  expiry?: JobLeaseExpiry,
): void {
  const byQueue = new Map<string, QueueTotalsDelta>()
  for (const job of inOrder(draft.tables.queues.heldBy(id))) {
    if (isRevoked(job)) {
      endRevoked(draft, job)
      continue
    }
    const lostTurn = job.hold?.turn ?? ''
    // The supervisor has killed a process that was stopping, which says nothing about the job.
    if (stopping.includes(workerOf(lostTurn))) {
      handBack(draft, job, { ...job.tries, lostTurn, ...(expiry?.reservation && expiry) })
      continue
    }
    const counts = byQueue.get(job.queue) ?? {}
    byQueue.set(job.queue, counts)
    counts.lost = (counts.lost ?? 0) + 1
    const lost = withError(draft, job, 'lost', 'its worker died, was blocked, or lost contact with the leader')
    const tries = { ...lost, losses: lost.losses + 1, ...(hasJobControl(draft.tables) && { lostTurn }) }
    if (tries.losses < Math.min(Math.max(job.policy[0], lossesMin), lossesMax)) handBack(draft, job, { ...tries, ...expiry })
    else markJobDead(draft, job, tries, counts)
  }
  for (const [key, counts] of byQueue) settleQueue(draft, key, counts.dead ?? 0, counts)
}

function handBack(draft: StoreDraft, job: JobRecord, tries: JobAttempts): void {
  if (tries.reservation === undefined) putBack(draft, job, tries)
  else writeJob(draft, withJobState(job, 'delayed', draft.atMs + tries.reservation.forMs, tries))
}

/** Offers a reserved job to all workers. A late success still counts until one of them takes it. */
export function releaseReservedJob(draft: StoreDraft, job: JobRecord): void {
  putBack(draft, withJobState(job, job.state, draft.atMs), withoutReservation(job.tries))
}

export function releaseAll(draft: StoreDraft, lease: string): void {
  for (const job of inOrder(draft.tables.queues.reservedFor(lease))) releaseReservedJob(draft, job)
}

/** The holder runs again. It may never report some of the jobs, because the response that brought them came too late. */
export function shortenReservation(draft: StoreDraft, lease: string, forMs: number): void {
  for (const job of inOrder(draft.tables.queues.reservedFor(lease))) {
    const { reservation } = job.tries
    if (reservation !== undefined && forMs < reservation.forMs)
      handBack(draft, job, { ...job.tries, reservation: { ...reservation, forMs } })
  }
}

function inOrder(jobs: JobRecord[]): readonly JobRecord[] {
  return jobs.sort((a, b) => a.seq - b.seq)
}
