/** A container whose peer is away takes connections as long as a tunnel to its node's proxy is open. Pure. */
import type { CatalogTask } from '../../../model/traffic/catalog.js'

export function withAwayTasks(tasks: readonly CatalogTask[], reaches: (node: string) => boolean): readonly CatalogTask[] {
  return tasks.map((task) => (task.isAway ? { ...task, state: reaches(task.node) ? 'ready' : 'draining' } : task))
}
