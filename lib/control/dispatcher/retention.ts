/**
 * Decides on the leader which of a service's containers the nodes must keep. In Compose mode a container outlives its task, and
 * the next task of the same slot (replica) reuses it. A container's key is derived from its spec, and identifies the tasks that
 * may reuse it. The result lists the keys and slots that are still wanted, and is sent to the workers with their assignments.
 */

import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { type ContainerRetention, containerKeyOf, type RetainedSlot } from '../../model/stacks/container-reuse.js'
import { hasEnded } from '../../model/tasks/rollout.js'
import { hasFailed, isTerminal, type Task, taskId, taskStateRank } from '../../model/tasks/task.js'
import { hasReason } from '../../model/tasks/task-status.js'
import { chosenReplicas } from '../../model/traffic/handover.js'
import { slotsInUse } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'

/**
 * How often a reused container may fail before it is replaced. A lower number would discard a container that is only waiting for
 * its database. A higher number would prolong an outage.
 */
const usualFailuresMax = 3

/** Undefined if the service reuses no containers. */
export function retentionOf(view: StoreView, service: Service): ContainerRetention | undefined {
  // `kept` lists the earlier versions that are kept for a rollback.
  const { id, rollout, kept = [] } = service
  const spec = view.spec(id, service.specVersion)
  // An automatic rollback returns to the container of an earlier version.
  const versions = [service, ...(hasEnded(rollout) ? [] : kept)]
  const keys = versions.flatMap(({ specVersion }) => keyOf(view, service, specVersion) ?? [])
  if (spec === undefined || keys.length === 0) return undefined
  // All tasks of a global service are listed under slot 0.
  const slots = spec.mode.isGlobal
    ? [{ slot: 0, tasks: slotsInUse(view, service).flatMap((slot) => retainedSlot(view, service, slot).tasks) }]
    : slotNumbersOf(view, service, spec).map((slot) => retainedSlot(view, service, slot))
  return {
    service: id,
    keys: [...new Set([...keys, ...slots.flatMap(({ tasks }) => tasks.map(({ key }) => key))])],
    slots,
    changedAtMs: Math.max(service.updatedAtMs, rollout?.phaseAtMs ?? 0),
    ...(!service.keepsFailingContainers && { failuresMax: failuresMaxOf(spec) }),
  }
}

/**
 * Undefined if the version's containers cannot be reused. The key includes the counter `discards`, so raising that invalidates
 * all existing containers.
 */
function keyOf(view: StoreView, { id, discards = 0 }: Service, specVersion: number): string | undefined {
  const spec = view.spec(id, specVersion)
  const key = spec && containerKeyOf(spec)
  // On a routed network, the address and the host name belong to the task.
  if (key === undefined || spec?.task.networks.some((network) => view.routedNetwork(network.id))) return undefined
  return `${key}.${discards}`
}

/**
 * The slots whose containers are kept. A service that is autoscaled to zero, or has made way for a successor, has no tasks but
 * will fill its lowest slots again.
 */
function slotNumbersOf(view: StoreView, service: Service, { mode }: ResolvedServiceSpec): readonly number[] {
  const slots = new Set(slotsInUse(view, service))
  const count = service.autoscaled === undefined ? (chosenReplicas(service.spec) ?? mode.replicas) : 1
  for (let slot = 1; slots.size < count; slot++) slots.add(slot)
  return [...slots]
}

function retainedSlot(view: StoreView, service: Service, slot: number): RetainedSlot {
  const all = [...view.tasksOfSlot(service.id, slot)]
  const last = all.findLast(({ observed, desired }) => observed === 'running' && desired === 'running') ?? all.findLast(hasRun)
  const tasks = all.flatMap((task) => {
    const key = task === last || !isTerminal(task.observed) ? keyOf(view, service, task.specVersion) : undefined
    const isMeantToRun = task.desired === 'running' && !isTerminal(task.observed)
    return key === undefined ? [] : { id: taskId(task), key, createdAtMs: task.createdAtMs, isMeantToRun }
  })
  return { slot, tasks, ...(last?.node !== undefined && { lastRun: { node: last.node, generation: last.generation } }) }
}

function hasRun(task: Task): boolean {
  const hasFailedToStart = hasFailed(task) && task.exitCode === undefined
  return taskStateRank(task.observed) >= taskStateRank('running') && !hasFailedToStart && !hasReason(task, 'never-started')
}

/**
 * How many failures a reused container is allowed. One restart attempt is left for the fresh container that replaces it. Without
 * restarts, the operator's next start gets the fresh container.
 */
function failuresMaxOf({ mode, restart: { attemptsMax, when } }: ResolvedServiceSpec): number {
  if (when === 'none' && mode.job === undefined) return 1
  if (attemptsMax === 0) return usualFailuresMax
  return Math.min(usualFailuresMax, Math.max(1, attemptsMax - 1))
}
