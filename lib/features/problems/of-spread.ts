/** Finds the services whose replicas have all ended up on one node, although another could take some. Pure. */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import { closedBecause, type ProblemOutcome, recovered, serviceOutcome } from '../../control/manager/problem-outcome.js'
import { rebalanceBlocker } from '../../control/orchestrator/rebalance/blockers.js'
import { namespaceOf, qualifiedName } from '../../model/tenants/namespace.js'
import { TaskMover } from '../../scheduler/index.js'

/** A node that has just returned may fail again, and a rolling restart of the hosts moves the tasks once more. */
const graceMs = 30_000

export function* findLostSpread({ view, nowMs }: ProblemContext): Generator<FoundProblem> {
  if (view.nodeCount() < 2) return
  const mover = new TaskMover(view, nowMs)
  for (const service of view.services()) {
    const running = view.runningOfService(service.id)
    if (running.size !== 1 || service.spec.placement?.rebalance) continue
    const [[nodeId, count]] = [...running] as [[string, number]]
    const [node, spec] = [view.node(nodeId), view.spec(service.id, service.specVersion)]
    if (count < 2 || node === undefined || spec === undefined || rebalanceBlocker(view, service, spec) !== undefined) continue
    // Skip a service with no task history on another node: the cluster has merely grown, and no redundancy was lost.
    if (![...view.tasksOfService(service.id)].some((task) => task.node !== undefined && task.node !== nodeId)) continue
    // Count the tasks that a rebalance could move, without planning any move.
    if (mover.movesFor(service, spec, { most: 0 }).count === 0) continue
    yield {
      id: `spread/${service.id}`,
      kind: 'tasks',
      severity: 'warning',
      title: `All ${count} replicas of ${qualifiedName(service, spec.name)} run on ${node.name}`,
      detail: 'they were moved there while other nodes were unavailable; if that node fails, the service is down',
      remedy: `run skein service rebalance ${spec.name}, or set placement.rebalance: true`,
      scope: namespaceOf(service),
      service: service.id,
      graceMs,
    }
  }
}

export function endOfLostSpread(context: ProblemContext, id: string): ProblemOutcome {
  return serviceOutcome(context, id, () =>
    context.view.runningOfService(id).size > 1 ? recovered : closedBecause('its replicas cannot be spread now'),
  )
}
