/** Takes unstarted tasks off a node whose disk is stalled. Its running tasks stay, because they may not need that disk. Pure. */

import type { Node } from '../../model/nodes/node.js'
import { type Task, taskStateRank } from '../../model/tasks/task.js'
import { volumeOwnersOfTask } from '../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import { hasCapacityFor, isDrawnToNode } from '../../scheduler/index.js'
import { isMeantToRun } from './task-predicates.js'

/** The tasks that have not started on the stalled node, and that another node can take. */
export function movableFromStalled(view: StoreView, node: Node): readonly Task[] {
  if (!node.isStalled) return []
  const hasCapacityByVersion = new Map<string, boolean>()
  const canMove = (task: Task): boolean => {
    const [service, spec] = [view.service(task.service), view.spec(task.service, task.specVersion)]
    if (service === undefined || spec === undefined || spec.mode.isGlobal) return false
    if (task.pinnedNode !== undefined || volumeOwnersOfTask(view, task).length > 0 || isDrawnToNode(view, task, spec))
      return false
    const key = `${task.service} ${task.specVersion}`
    const hasCapacity = hasCapacityByVersion.get(key) ?? hasCapacityFor(view, service, spec, () => true)
    hasCapacityByVersion.set(key, hasCapacity)
    return hasCapacity
  }
  return [...view.tasksOfNode(node.id)].filter((task) => isMeantToRun(task) && waitsForDisk(view, task) && canMove(task))
}

/** True if the task cannot start, because its node must store the state `starting` first. */
export function waitsForDisk(view: StoreView, task: Task): boolean {
  return taskStateRank(task.observed) < taskStateRank('starting') && view.node(task.node ?? '')?.isStalled === true
}
