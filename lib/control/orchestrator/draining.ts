/**
 * Decides whether a task that is draining its connections still occupies its slot (replica), or whether a rollout may move on
 * without waiting for it.
 */

import type { Task } from '../../model/tasks/task.js'
import { holdsVolumeOrHostPort } from '../../model/tasks/update-order.js'
import { isReachable } from '../../model/traffic/port.js'
import { demandIn, demandOf } from '../../protocol/store/resources/namespace/demand.js'
import { fitsSurge } from '../../protocol/store/resources/namespace/quotas.js'
import { sharesOf } from '../../protocol/store/resources/task/task-counts.js'
import type { StoreView } from '../../protocol/store/view.js'
import { policyOf } from './rollout/policy.js'
import { isMeantToRun } from './task-predicates.js'
import { ViewCache } from './view-cache.js'

const taskQuotas = ['tasks', 'cpus', 'memoryBytes', 'limitCpus', 'limitMemoryBytes'] as const
const fits = new ViewCache<boolean>()

/** With start-first, a task that only finishes its open connections frees its slot. It keeps its reservations until it exits. */
export function drainsOutsideSlot(view: StoreView, task: Task): boolean {
  if (isMeantToRun(task) || task.observed !== 'running') return false
  const service = view.service(task.service)
  const own = view.spec(task.service, task.specVersion)?.task
  const spec = service && view.spec(service.id, service.specVersion)
  if (service === undefined || spec === undefined || own === undefined || spec.mode.job !== undefined) return false
  // A task with a volume, a host port or data in its image's VOLUME keeps the slot until it exits.
  if (holdsVolumeOrHostPort(own) || task.specVersion <= (service.imageVolumesVersion ?? 0)) return false
  // So does a task that gets no connections, or that must never run twice (self-fencing).
  if (!isReachable(own) || own.selfFenceAfterMs !== undefined || policyOf(view, service, spec).order !== 'start-first')
    return false
  const { namespace } = service
  return namespace === undefined || fits.get(view, namespace, () => isWithinSurge(view, namespace))
}

/**
 * True if the namespace's use, including its stopping tasks, is within `surgeFactor` times its quotas. Without this bound, a
 * tenant could pile up any number of draining tasks by deploying again and again.
 */
function isWithinSurge(view: StoreView, namespace: string): boolean {
  const [settings, used] = [view.namespace(namespace) ?? {}, { ...demandIn(view, namespace) }]
  for (const { id, spec } of view.servicesIn(namespace)) {
    // For each version and node, `holding` counts the tasks that have not ended, and `meantToRun` those of them that are not
    // stopping.
    for (const { specVersion, holding, meantToRun } of sharesOf(view.taskCounts(id))) {
      const own = holding > meantToRun ? view.spec(id, specVersion) : undefined
      if (own === undefined) continue
      const stopping = demandOf(
        view,
        settings,
        { name: spec.name, task: spec.task },
        { ...own, mode: { replicas: holding - meantToRun } },
      )
      for (const name of taskQuotas) used[name] += stopping[name]
    }
  }
  return taskQuotas.every((name) => fitsSurge(view, namespace, name, used[name]))
}
