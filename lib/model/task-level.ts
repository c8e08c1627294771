import type { Cluster } from './cluster.js'
import { levelOf } from './level.js'
import type { ResolvedServiceSpec } from './service.js'
import { hasLaterFields } from './spec-level.js'
import { hasTemplate } from './task-templates.js'

/**
 * The level that a node must understand to run this task as it is meant. Before the cluster's level has risen a task means what its oldest
 * manager takes it for.
 */
export function levelOfTask(cluster: Pick<Cluster, 'level'> | undefined, task: ResolvedServiceSpec['task']): number {
  if (levelOf(cluster) < 2) return 1
  if (hasLaterFields(task)) return 3
  return Object.values(task.env).some(hasTemplate) ? 2 : 1
}
