/** Maps a task's state to a Docker container state. Pure. */

import { hasReason } from '../../../model/tasks/task-status.js'
import type { Task } from '../../../protocol/contract/tasks.js'

export type ContainerState = 'created' | 'running' | 'exited' | 'dead'

/**
 * Undefined for a task that has no container yet, or never had one. `dead` means that the real state is unknown, because the
 * task's node is down.
 */
export function stateOf(task: Task): ContainerState | undefined {
  const { observed, away } = task
  if (observed === 'ready') return 'created'
  if (observed === 'starting' || observed === 'running') return away ? 'dead' : 'running'
  if (observed === 'orphaned') return 'dead'
  return ['complete', 'shutdown', 'failed'].includes(observed) && !hasReason(task, 'never-started') ? 'exited' : undefined
}
