/** Checks whether nodes can run a service's tasks, without planning a placement. Pure. */

import { driverBlocker } from '../model/nodes/driver-status.js'
import { scarceKindOf } from '../model/nodes/generic.js'
import type { Node } from '../model/nodes/node.js'
import { meetsConstraints } from '../model/spec/constraints.js'
import { addResources, noResources, resourcesFit } from '../model/spec/resources.js'
import type { ResolvedServiceSpec, Service } from '../model/spec/service.js'
import { type Task, wasDisplaced } from '../model/tasks/task.js'
import { claimsOfTask, portsCollide } from '../model/traffic/port.js'
import { RoutedPlacement, routedNetworksOf, routingBlocker } from '../protocol/store/resources/routed/queries.js'
import type { StoreView } from '../protocol/store/view.js'
import { breaksAffinity, type ResolvedAffinityRule, rulesForPlacing } from './affinity.js'
import { countsForSpread, holdsResources } from './groups.js'

/** True when the node takes tasks, offers the driver, meets the constraints, and is large enough. */
export function couldRun(view: StoreView, node: Node, { task, placement }: ResolvedServiceSpec): boolean {
  if (node.state !== 'ready' || node.availability !== 'active' || node.description === undefined) return false
  if (node.shutdownAtMs !== undefined) return false
  if (!node.description.drivers.includes(task.driver) || !resourcesFit(task.reserve, node.description.resources)) return false
  // Generic resources are countable ones, such as GPUs. Each pair is a task's needs and a number of tasks.
  if (task.reserve.generic && scarceKindOf(node.description.generic, [[task.reserve.generic, 1]]) !== undefined) return false
  // Each of the task's routed networks, which span nodes through WireGuard, must work on this node.
  if (routedNetworksOf(view, task).some((network) => routingBlocker(view, node, network) !== undefined)) return false
  return driverBlocker(node, task) === undefined && meetsConstraints(node, placement.constraints)
}

/** True if the node itself rejected the task, for example because it lacks the program or function. */
export function rejectedByNode(task: Task): boolean {
  return task.observed === 'rejected' && !wasDisplaced(task)
}

/** Returns true for a task that will not be replaced or removed. Only such tasks count against `maxPerNode`. */
export type TaskStaysPredicate = (task: Task) => boolean

/** True if some node whose disk is not stalled has capacity for one more task of this spec, and meets its affinity rules. */
export function hasCapacityFor(view: StoreView, service: Service, spec: ResolvedServiceSpec, stays: TaskStaysPredicate): boolean {
  const rules = rulesForPlacing(view, spec)
  for (const node of view.nodes())
    if (!node.isStalled && obeys(node, rules) && hasCapacity(view, node, service, spec, stays)) return true
  return false
}

/** True when the task's own node has capacity for another of the service once the task is stopped. */
export function hasCapacityToReplace(
  view: StoreView,
  service: Service,
  spec: ResolvedServiceSpec,
  replaced: Task,
  stays: TaskStaysPredicate,
): boolean {
  const node = replaced.node === undefined ? undefined : view.node(replaced.node)
  return node !== undefined && obeys(node, rulesForPlacing(view, spec)) && hasCapacity(view, node, service, spec, stays, replaced)
}

/**
 * True when the node can take another task of the service, all of whose other tasks count against `maxPerNode`.
 * @param giver A task on that node that counts as already stopped.
 */
export function hasCapacityOn(view: StoreView, service: Service, spec: ResolvedServiceSpec, id: string, giver?: Task): boolean {
  const node = view.node(id)
  return (
    node !== undefined && obeys(node, rulesForPlacing(view, spec)) && hasCapacity(view, node, service, spec, () => true, giver)
  )
}

function obeys({ id }: Node, rules: readonly ResolvedAffinityRule[]): boolean {
  return !rules.some((rule) => breaksAffinity(rule, id))
}

/** Whether one more task fits on the node. `without` is a task there that counts as already stopped. */
function hasCapacity(
  view: StoreView,
  node: Node,
  { id }: Service,
  spec: ResolvedServiceSpec,
  stays: TaskStaysPredicate,
  without?: Task,
): boolean {
  if (!couldRun(view, node, spec) || hasPortTaken(view, node, spec, without)) return false
  if (RoutedPlacement.of(view, spec.task)?.blocker(node, without?.addresses) !== undefined) return false
  const { maxPerNode } = spec.placement
  const { reserve } = spec.task
  if (reserve.generic !== undefined) {
    const holders = Array.from(holdersOn(view, node, without), ([task, count]) => [task.reserve.generic, count] as const)
    if (scarceKindOf(node.description?.generic, [...holders, [reserve.generic, 1]]) !== undefined) return false
  }
  if (maxPerNode === 0 && reserve.cpuNanos === 0 && reserve.memoryBytes === 0) return true
  const reserved = { cpuNanos: 0, memoryBytes: 0 }
  for (const [task, count] of holdersOn(view, node, without)) {
    reserved.cpuNanos += task.reserve.cpuNanos * count
    reserved.memoryBytes += task.reserve.memoryBytes * count
  }
  const counts = (task: Task): boolean => task.service === id && task !== without && countsForSpread(task) && stays(task)
  const ofService = maxPerNode === 0 ? 0 : [...view.tasksOfNode(node.id)].filter(counts).length
  const capacity = node.description?.resources ?? noResources
  return resourcesFit(addResources(reserved, reserve), capacity) && (maxPerNode === 0 || ofService < maxPerNode)
}

function hasPortTaken(view: StoreView, node: Node, spec: ResolvedServiceSpec, without: Task | undefined): boolean {
  const needed = claimsOfTask(spec.task)
  if (needed.length === 0) return false
  for (const [task] of holdersOn(view, node, without)) {
    if (claimsOfTask(task).some((each) => needed.some((claim) => portsCollide(claim, each)))) return true
  }
  return false
}

/** The templates of the node's unfinished tasks, each with its number of tasks. */
function* holdersOn(
  view: StoreView,
  node: Node,
  without: Task | undefined,
): Generator<readonly [ResolvedServiceSpec['task'], number]> {
  for (const { service, specVersion, holding } of view.sharesOfNode(node.id)) {
    const hasIt = without?.service === service && without.specVersion === specVersion && holdsResources(without)
    const [spec, count] = [view.spec(service, specVersion), hasIt ? holding - 1 : holding]
    if (spec !== undefined && count > 0) yield [spec.task, count]
  }
}
