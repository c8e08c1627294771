/** The state of a task's container. Pure. */

import { hasReason } from '../../../model/tasks/task-status.js'
import type { Task } from '../../../protocol/contract/tasks.js'

export type ContainerState = 'created' | 'running' | 'exited' | 'dead'

/** Undefined for a task that has no container yet, or never had one. `dead`: nobody knows, because the task's node is away. */
export function stateOf(task: Task): ContainerState | undefined {
  const { observed, away } = task
  if (observed === 'ready') return 'created'
  if (observed === 'starting' || observed === 'running') return away ? 'dead' : 'running'
  if (observed === 'orphaned') return 'dead'
  return ['complete', 'shutdown', 'failed'].includes(observed) && !hasReason(task, 'never-started') ? 'exited' : undefined
}
