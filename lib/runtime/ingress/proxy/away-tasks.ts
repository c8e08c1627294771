/**
 * Sets the state of "away" tasks: containers that keep running while their peer is down, for example during its restart. Such a
 * task counts as ready as long as this proxy `reaches` its node's proxy through an open tunnel. Pure.
 */
import type { CatalogTask } from '../../../model/traffic/catalog.js'

export function withAwayTasks(tasks: readonly CatalogTask[], reaches: (node: string) => boolean): readonly CatalogTask[] {
  return tasks.map((task) => (task.isAway ? { ...task, state: reaches(task.node) ? 'ready' : 'draining' } : task))
}
