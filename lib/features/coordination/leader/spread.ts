/**
 * Balances singletons and cron jobs (duties) across peers, on the leader. Each duty has a queue of claims, one for each process
 * that offers it, and the first claim holds it. A claim's load is the number of duties of that kind that its peer holds. Pure.
 */
import { type LeaseClaim, nameKey, ticketKey } from '../../../model/apps/lease.js'
import type { LeaseView } from '../../../protocol/store/resources/lease/tables.js'

/**
 * Returns the key (`ticketKey`) of each claim in the namespace whose holder should hand over its work. Moving interrupts the
 * work, so a load difference of one is tolerated.
 * @param yielding Keys that were chosen earlier. They count as already moved.
 */
export function planYields(leases: LeaseView, namespace: string, yielding: ReadonlySet<string>): readonly string[] {
  const planned = new Map<string, number>()
  const load = (claim: LeaseClaim): number => planned.get(`${claim.kind} ${claim.node}`) ?? leases.load(claim)
  const add = (claim: LeaseClaim, by: number) => planned.set(`${claim.kind} ${claim.node}`, load(claim) + by)
  const contested = [...leases.dutiesIn(namespace)].flatMap((duty) => {
    const [holder, ...waiting] = leases.queue(nameKey(duty))
    const isMovable = holder?.kind === 'singleton' || holder?.kind === 'schedule'
    return isMovable && waiting.length > 0 ? [{ holder, waiting, isYielding: yielding.has(ticketKey(holder)) }] : []
  })
  const chosen: string[] = []
  for (const { holder, waiting, isYielding } of contested.sort((a, b) => Number(b.isYielding) - Number(a.isYielding))) {
    const next = waiting.reduce((best, claim) => (load(claim) < load(best) ? claim : best))
    if (!isYielding && load(holder) - load(next) < 2) continue
    add(holder, -1)
    add(next, 1)
    if (!isYielding) chosen.push(ticketKey(holder))
  }
  return chosen
}
