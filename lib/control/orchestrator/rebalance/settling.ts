/** Decides when a node that has joined or returned may get tasks by `placement.rebalance`. Pure. */
import { defaultNamespace } from '../../../model/tenants/namespace.js'
import type { StoreView } from '../../../protocol/store/view.js'

/**
 * How long a node must be ready, and a service unchanged. A shorter time moves tasks twice when several nodes arrive together. A
 * longer time leaves a new node idle.
 */
export const settleMs = 15_000
/** Each further loss of a node within this time makes the wait `lossFactor` times as long, up to this time. */
const lossesWithinMs = 3_600_000
const lossFactor = 4

/** The nodes that are not trusted yet, by id, each with the end of its wait. The losses are counted in the cluster's events. */
export function unsettledNodes(view: StoreView, nowMs: number): ReadonlyMap<string, number> {
  const recent = [...view.nodes()].filter(({ state, stateAtMs }) => state === 'ready' && nowMs < stateAtMs + lossesWithinMs)
  const losses = new Map<string, number[]>()
  for (const { kind, action, name, atMs } of recent.length === 0 ? [] : view.events.valuesIn(defaultNamespace))
    if (kind === 'node' && (action === 'lost' || action === 'left')) losses.set(name, [...(losses.get(name) ?? []), atMs])
  const unsettled = new Map<string, number>()
  for (const { id, name, stateAtMs } of recent) {
    const count = losses.get(name)?.filter((atMs) => atMs > stateAtMs - lossesWithinMs).length ?? 0
    const untilMs = stateAtMs + Math.min(lossesWithinMs, settleMs * lossFactor ** Math.max(0, count - 1))
    if (untilMs > nowMs) unsettled.set(id, untilMs)
  }
  return unsettled
}
