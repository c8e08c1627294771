/**
 * Queries about leases, under which an app's process holds its locks, cron schedules and queue jobs. They are used both when
 * applying the Raft log and by other code on the managers.
 */

import { nameKey } from '../../../../model/apps/lease.js'
import { workerOf } from '../../../../model/apps/queue.js'
import type { StoreView } from '../../view.js'

/**
 * The work in progress under this lease: the ids of queue workers that hold jobs, and the tickets (claim ids) of cron schedules
 * that are running.
 */
export function unfinishedWork({ leases, queues }: Pick<StoreView, 'leases' | 'queues'>, lease: string): ReadonlySet<string> {
  const schedules = [...leases.claimsOfLease(lease)].filter((claim) => {
    const run = claim.kind === 'schedule' ? leases.duty(nameKey(claim))?.runs[0] : undefined
    return run?.ticket === claim.ticket && run.outcome === 'running'
  })
  return new Set([...queues.turnsOf(lease).map(workerOf), ...schedules.map(({ ticket }) => ticket)])
}
