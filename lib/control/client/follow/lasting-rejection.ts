import { SkeinError } from '../../../base/errors.js'
import type { PlacementObstacle, TaskReason } from '../../../model/reasons/task.js'
import { hasReason, taskReason } from '../../../model/tasks/task-status.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'

/** An obstacle is the scheduler's reason for ruling out a node. With one of these, another node may take the task in a moment. */
const transientObstacles: readonly PlacementObstacle[] = [
  'node-unknown',
  'node-degraded',
  'engine-unavailable',
  'cpu',
  'memory',
  'port',
]

/**
 * Returns an error if a slot (one replica of the service) cannot start for a reason that only the user can fix, such as a missing
 * image, so that the client can stop waiting. The scheduler sends a slot back to a node that rejected it only when no other node
 * is left, so the second rejection there is final.
 */
export function lastingRejectionOf({ specVersion }: Service, tasks: readonly Task[]): SkeinError | undefined {
  const current = tasks.filter((task) => task.specVersion === specVersion && task.desired !== 'remove')
  const started = new Set(
    current.filter(({ observed }) => ['starting', 'running', 'complete'].includes(observed)).map(({ slot }) => slot),
  )
  const seen = new Set<string>()
  for (const task of current) {
    if (task.observed === 'pending' && hasOnlyUnfitEngines(taskReason(task)))
      return new SkeinError('ERR_SKEIN_TASK_REJECTED', `${task.name} cannot start: ${task.why}`, { task: task.id })
    if (task.observed !== 'rejected' || started.has(task.slot)) continue
    if (!hasReason(task, 'image-unavailable', 'mount-missing', 'port-unavailable', 'node-unfit')) continue
    const slotKey = `${task.slot} ${task.node}`
    if (seen.has(slotKey))
      return new SkeinError('ERR_SKEIN_TASK_REJECTED', `${task.name} was rejected on ${task.nodeName}: ${task.why}`, {
        task: task.id,
      })
    seen.add(slotKey)
  }
  return undefined
}

/** An engine that is too old or full stays so until an operator acts. One that is down or slow often recovers by itself. */
function hasOnlyUnfitEngines(reason: TaskReason): boolean {
  const obstacles = reason.code === 'unschedulable' ? reason.obstacles : []
  return obstacles.includes('engine-unfit') && !obstacles.some((obstacle) => transientObstacles.includes(obstacle))
}
