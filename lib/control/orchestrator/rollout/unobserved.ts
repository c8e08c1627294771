/**
 * Stores the fact that an outage, such as that of a container engine, kept a new version's tasks from being observed. The nodes'
 * reports of such gaps exist only in the leader's memory, but later rollbacks, the proxies and a new leader also need to know.
 */

import { isProven, wasUnobserved } from '../../../model/tasks/rollout.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import type { Op } from '../../../protocol/store/command.js'
import { networkOutageEndMs } from '../../../protocol/store/resources/routed/tunnels.js'
import type { RolloutContext } from './context.js'

/** A canary is recorded again after each outage, because its proxies then count its requests anew. */
export function unobservedOps(context: RolloutContext): readonly Op[] {
  const { service, canary } = context
  const endMs = outageEndMs(context)
  if (endMs === undefined) return []
  const isDue = !wasUnobserved(service) || (canary !== undefined && Number.isFinite(endMs) && isUnrecorded(context, endMs))
  return isDue ? [{ op: 'service.unobserved', id: service.id, specVersion: service.specVersion }] : []
}

/** True while the counted requests of a canary may include those of an outage. */
export function countsOutage(context: RolloutContext): boolean {
  const endMs = outageEndMs(context)
  return endMs !== undefined && isUnrecorded(context, endMs)
}

function isUnrecorded({ service }: RolloutContext, endMs: number): boolean {
  return endMs > (service.unobserved?.atMs ?? 0)
}

/**
 * When the last outage that affected a task of the new version ended. Infinity while one lasts, and undefined if there was none
 * or the version has already proved stable.
 */
function outageEndMs({ view, service, reports, canary }: RolloutContext): number | undefined {
  if (isProven(service)) return undefined
  const first = service.rollout?.specVersion ?? 0
  const ends: number[] = []
  // A node that is down never closes its gaps.
  for (const node of [...view.runningOfService(service.id).keys()].filter((id) => view.node(id)?.state !== 'down'))
    for (const [id, { untilMs = Number.POSITIVE_INFINITY }] of reports.gapsOn(node)) {
      const task = view.taskById(id)
      if (task?.service === service.id && task.specVersion >= first) ends.push(untilMs)
    }
  // A container that has ended with its engine refuses connections until the proxies learn of its end.
  for (const task of canary === undefined ? [] : view.taskCounts(service.id).failures)
    if (task.specVersion >= first && hasReason(task, 'engine-lost')) ends.push(task.observedAtMs)
  // The requests of a canary fail while it cannot reach the rest of its routed network.
  for (const task of canary !== undefined && view.hasRoutedNetworks ? view.tasksOfService(service.id) : []) {
    const endMs = task.specVersion >= first && task.observed === 'running' ? networkOutageEndMs(view, task) : 0
    if (endMs > task.createdAtMs) ends.push(endMs)
  }
  return ends.length === 0 ? undefined : ends.reduce((a, b) => Math.max(a, b))
}
