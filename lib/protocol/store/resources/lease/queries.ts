/** What apply and the managers both ask about leases. Pure. */

import { handBackLevel, nameKey } from '../../../../model/apps/lease.js'
import { workerOf } from '../../../../model/apps/queue.js'
import { levelOf } from '../../../../model/level.js'
import type { StoreView } from '../../view.js'

export function hasHandBack(view: Pick<StoreView, 'cluster'>): boolean {
  return levelOf(view.cluster) >= handBackLevel
}

/** The workers that hold jobs under this lease, and the tickets of its schedules that have a run under way. */
export function unfinishedWork({ leases, queues }: Pick<StoreView, 'leases' | 'queues'>, lease: string): ReadonlySet<string> {
  const schedules = [...leases.claimsOfLease(lease)].filter((claim) => {
    const run = claim.kind === 'schedule' ? leases.duty(nameKey(claim))?.runs[0] : undefined
    return run?.ticket === claim.ticket && run.outcome === 'running'
  })
  return new Set([...queues.turnsOf(lease).map(workerOf), ...schedules.map(({ ticket }) => ticket)])
}
