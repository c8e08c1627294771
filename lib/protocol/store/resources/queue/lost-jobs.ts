/** What happens to the jobs of a lease that has ended. Pure. */

import { type Lease, longerLeaseMs } from '../../../../model/apps/lease.js'
import { isRevoked, type JobRecord, type Tries, workerOf } from '../../../../model/apps/queue.js'
import type { Draft } from '../../draft.js'
import { moved, unreserved } from './job.js'
import { bury, type Counts, endRevoked, putBack, settle, withError, writeJob } from './moves.js'
import { hasJobControl } from './queries.js'

/** A job may lose as many workers as it has attempts, within these bounds. With fewer, ordinary crashes would kill jobs. */
const [lossesMin, lossesMax] = [3, 10]

/** What an expiry stores in each job. */
export type Expiry = Pick<Tries, 'leaseMsMin' | 'reservation'>

export function expiryOf({ id, node, epoch, ttlMs, mayBlock }: Lease, reserveMs: number | undefined): Expiry | undefined {
  if (reserveMs === undefined || !mayBlock) return undefined
  return { leaseMsMin: longerLeaseMs(ttlMs), ...(reserveMs > 0 && { reservation: { lease: id, node, epoch, forMs: reserveMs } }) }
}

/** The holder of a lease aborts its jobs before the lease can end. A loss is no failure: the handler may never have started. */
export function freeJobsOf(draft: Draft, { id, stopping = [] }: Pick<Lease, 'id' | 'stopping'>, expiry?: Expiry): void {
  const byQueue = new Map<string, Counts>()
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
    else bury(draft, job, tries, counts)
  }
  for (const [key, counts] of byQueue) settle(draft, key, counts.dead ?? 0, counts)
}

function handBack(draft: Draft, job: JobRecord, tries: Tries): void {
  if (tries.reservation === undefined) putBack(draft, job, tries)
  else writeJob(draft, moved(job, 'delayed', draft.atMs + tries.reservation.forMs, tries))
}

/** Offers a reserved job to all workers. A late success still counts until one of them takes it. */
export function release(draft: Draft, job: JobRecord): void {
  putBack(draft, moved(job, job.state, draft.atMs), unreserved(job.tries))
}

export function releaseAll(draft: Draft, lease: string): void {
  for (const job of inOrder(draft.tables.queues.reservedFor(lease))) release(draft, job)
}

/** The holder runs again. It may never report some of the jobs, because the response that brought them came too late. */
export function shortenReservation(draft: Draft, lease: string, forMs: number): void {
  for (const job of inOrder(draft.tables.queues.reservedFor(lease))) {
    const { reservation } = job.tries
    if (reservation !== undefined && forMs < reservation.forMs)
      handBack(draft, job, { ...job.tries, reservation: { ...reservation, forMs } })
  }
}

function inOrder(jobs: JobRecord[]): readonly JobRecord[] {
  return jobs.sort((a, b) => a.seq - b.seq)
}
