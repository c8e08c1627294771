/** Predicates on tasks and their nodes that several planners share. */

import type { Node } from '../../model/nodes/node.js'
import { isUnready } from '../../model/spec/health.js'
import {
  endedByNodeDeathOrStop,
  isMeantToRun,
  isTerminal,
  type Task,
  taskStateRank,
  wasDisplaced,
} from '../../model/tasks/task.js'
import { hasReason } from '../../model/tasks/task-status.js'
import { followsMemberRule } from '../../protocol/store/resources/routed/groups.js'
import { runsMigration } from '../../protocol/store/resources/service/migrations.js'
import type { StoreView } from '../../protocol/store/view.js'
import { maySuit } from '../../scheduler/index.js'

export { isMeantToRun }

/** True if the task has ended, or was never placed and never will be. */
export function isOver(task: Task): boolean {
  return isTerminal(task.observed) || (task.node === undefined && !isMeantToRun(task))
}

/** True if the task ended without being shut down or displaced. */
export function endedByItself(task: Task): boolean {
  return isTerminal(task.observed) && task.observed !== 'shutdown' && !wasDisplaced(task)
}

/** True if the task's node is down but may return. The task then continues, unless it has been replaced. */
export function isAway(view: StoreView, task: Task): boolean {
  if (task.node === undefined || isTerminal(task.observed)) return false
  return isNodeAway(view.node(task.node))
}

/** True if the node is down but may return with its tasks. */
export function isNodeAway(node: Node | undefined): boolean {
  return node !== undefined && node.state === 'down' && node.availability !== 'drain'
}

/** True if the task's node is down or removed, so no report of the task's end can be expected. */
export function nodeIsGone(view: StoreView, task: Task): boolean {
  if (task.node === undefined) return false
  const node = view.node(task.node)
  return node === undefined || node.state === 'down'
}

/** True if the task's node is gone, or if the task ended with its peer or engine. */
export function lostItsNode(view: StoreView, task: Task): boolean {
  return isTerminal(task.observed) ? endedByNodeDeathOrStop(task) : nodeIsGone(view, task)
}

/** A task, or a share: all of a service's tasks with one version on one node. */
export type PlacedTask = Pick<Task, 'service' | 'specVersion' | 'node'>

/** True if the task runs and is not being stopped. */
export function isServing({ observed, desired }: Task): boolean {
  return observed === 'running' && desired === 'running'
}

/**
 * True for a task that may stay on a draining node for now. Until the drain times out, a replica stays until its successor takes
 * over, and a job's task until it ends. A migration has no such limit. A global service's task outlasts all of them, because they
 * may depend on it.
 */
export function isLingering(view: StoreView, task: Task): boolean {
  const node = view.node(task.node ?? '')
  if (node?.drain === undefined || node.state === 'down') return false
  if (isMigrating(view, task)) return true
  const isJob = view.spec(task.service, task.specVersion)?.mode.job !== undefined
  if (task.observed !== 'running' && !(isJob && task.observed === 'starting')) return false
  if (!isOfGlobalService(view, task)) return !node.drain.isExpired
  if (!node.drain.isExpired && isNeededMember(view, task)) return true
  return [...view.sharesOfNode(node.id)].some((share) => !isOfGlobalService(view, share))
}

/** True for a global member of clustered software while another is down or stopping, or is on a draining node with a lower id. */
function isNeededMember(view: StoreView, { service: id, node: own = '' }: Task): boolean {
  const service = view.service(id)
  if (service === undefined || !followsMemberRule(view, service)) return false
  return [...view.tasksOfService(id)].some((task) => {
    const node = view.node(task.node ?? '')
    if (node === undefined || node.id === own || isOver(task) || task.desired === 'ready') return false
    if (node.state === 'down') return node.availability !== 'drain'
    return node.drain === undefined ? !isServing(task) || node.state !== 'ready' : node.id < own
  })
}

/** True for a migration or a pre-deploy task that may have started. Stopping it could leave a schema half changed. */
export function isMigrating(view: StoreView, task: Task): boolean {
  const hasStarted =
    task.desired === 'running' && taskStateRank(task.observed) >= taskStateRank('ready') && !isTerminal(task.observed)
  return hasStarted && runsMigration(view, task)
}

export function isOfGlobalService(view: StoreView, { service, specVersion }: PlacedTask): boolean {
  const mode = view.spec(service, specVersion)?.mode
  return mode?.isGlobal === true && mode.job === undefined
}

/** True for a stateless replica whose host is shutting down. All other tasks run until their peer stops them. */
export function leavesAtShutdown(view: StoreView, task: PlacedTask): boolean {
  const node = view.node(task.node ?? '')
  if (node?.shutdownAtMs === undefined || node.state === 'down' || !isReplica(view, task)) return false
  // Tasks up to this version may have data in their image's own VOLUME.
  if (task.specVersion <= (view.service(task.service)?.imageVolumesVersion ?? 0)) return false
  const { mounts = [] } = view.spec(task.service, task.specVersion)?.task ?? {}
  return mounts.every(({ type, readOnly }) => type === 'tmpfs' || readOnly === true)
}

/**
 * True if a running task must be replaced on another node, because its node is draining or shutting down, or no longer suits a
 * service that sets `availability`.
 */
export function mustLeave(view: StoreView, task: PlacedTask): boolean {
  if (leavesAtShutdown(view, task)) return true
  const node = view.node(task.node ?? '')
  if (node?.availability !== 'active') return node?.drain !== undefined && !runsMigration(view, task)
  return (
    movesWithinBudget(view, task) && !maySuit(view, node, task, ({ service, specVersion }) => view.spec(service, specVersion))
  )
}

/**
 * True if the task leaves an unsuitable node by a paced replacement that respects `availability`, instead of being evicted at
 * once.
 */
export function movesWithinBudget(view: StoreView, task: PlacedTask): boolean {
  return view.service(task.service)?.spec.availability !== undefined && isReplica(view, task)
}

/** Global tasks never move, and the task of a job or a migration must not run twice. */
function isReplica(view: StoreView, { service, specVersion }: PlacedTask): boolean {
  const mode = view.spec(service, specVersion)?.mode
  return mode !== undefined && !mode.isGlobal && mode.job === undefined && !runsMigration(view, { service })
}

/** True if the task is not healthy, and its node will not end it for that. */
export function isLeftUnhealthy(view: StoreView, task: Task): boolean {
  return hasReason(task, 'health-check-failing') && view.spec(task.service, task.specVersion)?.task.health?.reportOnly === true
}

/** True if the task fails a check that never ends it, so that whoever waits for it needs a deadline. */
export function mayFailForever(view: StoreView, task: Task): boolean {
  return isUnready(task) || isLeftUnhealthy(view, task)
}

/** The tasks of a service that should run, and whose nodes report that they fail their ready check. */
export function unreadyTasksOf(view: StoreView, service: string): readonly Task[] {
  const tasks = [...view.taskCounts(service).unsteady].flatMap((slot) => [...view.tasksOfSlot(service, slot)])
  return tasks.filter((task) => isUnready(task) && isMeantToRun(task) && !isOver(task) && !nodeIsGone(view, task))
}
