/** Predicates on tasks and their nodes that several planners share. */
import type { Node } from '../model/node.js'
import { isTerminal, rank, type Task, wasDisplaced } from '../model/task.js'
import type { View } from '../store/view.js'

/** True if the desired state is `ready` or `running`. */
export function isMeantToRun(task: Task): boolean {
  return rank(task.desired) <= rank('running')
}

/** True if the task has ended, or was never placed and never will be. */
export function isOver(task: Task): boolean {
  return isTerminal(task.observed) || (task.node === undefined && !isMeantToRun(task))
}

/** True if the task ended without being shut down or displaced. */
export function endedByItself(task: Task): boolean {
  return isTerminal(task.observed) && task.observed !== 'shutdown' && !wasDisplaced(task)
}

/** True if the task's node is down but may return. The task then continues, unless it has been replaced. */
export function isAway(view: View, task: Task): boolean {
  if (task.node === undefined || isTerminal(task.observed)) return false
  return isNodeAway(view.node(task.node))
}

/** True if the node is down but may return with its tasks. */
export function isNodeAway(node: Node | undefined): boolean {
  return node !== undefined && node.state === 'down' && node.availability !== 'drain'
}

/** True if the task's node is down or removed, so no report of the task's end can be expected. */
export function nodeIsGone(view: View, task: Task): boolean {
  if (task.node === undefined) return false
  const node = view.node(task.node)
  return node === undefined || node.state === 'down'
}
