/**
 * Tells a host that is shutting down how many of its tasks are still moving to other nodes, and how long the remaining ones may
 * take to stop. `replacement.ts` moves the tasks.
 */
import type { ShutdownProgress } from '../../../model/nodes/node.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { hasCapacityFor } from '../../../scheduler/index.js'
import { viableTasks } from '../slots.js'
import { endedByItself, isMeantToRun, isMigrating, leavesAtShutdown } from '../task-predicates.js'
import { orderAcrossNodes } from './policy.js'

/** After this many failed successors, the task evidently runs nowhere else, for example because only its node has the image. */
const failuresMax = 3

export function shutdownProgress(view: StoreView, node: string): ShutdownProgress {
  const sinceMs = view.node(node)?.shutdownAtMs ?? 0
  let [moving, stopGraceMs] = [0, 0]
  for (const task of view.tasksOfNode(node)) {
    if (isTerminal(task.observed)) continue
    if (isMigrating(view, task) || isMoving(view, task, sinceMs)) moving++
    // A long grace period of a stateless task must not cancel its own move.
    else stopGraceMs = Math.max(stopGraceMs, view.spec(task.service, task.specVersion)?.task.stopGraceMs ?? 0)
  }
  return { moving, stopGraceMs }
}

/** True for a stateless replica whose move to another node is under way, or is still possible. */
function isMoving(view: StoreView, task: Task, sinceMs: number): boolean {
  const [service, spec] = [view.service(task.service), view.spec(task.service, task.specVersion)]
  if (service === undefined || spec === undefined || task.observed !== 'running' || !leavesAtShutdown(view, task)) return false
  // The task has been replaced, and is finishing its requests.
  if (!isMeantToRun(task)) return true
  const later = [...view.tasksOfSlot(task.service, task.slot)].filter(({ generation }) => generation > task.generation)
  if (later.filter((each) => each.createdAtMs >= sinceMs && endedByItself(each)).length >= failuresMax) return false
  const current = view.spec(service.id, service.specVersion) ?? spec
  const mayNoneStop = current.mode.replicas <= (service.spec.availability?.minRunning ?? 0)
  if (mayNoneStop && orderAcrossNodes(service, current) === 'stop-first') return false
  if (viableTasks(view, later).some(({ node }) => node !== undefined)) return true
  return volumeOwnersOfTask(view, task).length === 0 && hasCapacityFor(view, service, spec, () => true)
}
