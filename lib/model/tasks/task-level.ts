import { levelFor, supports } from '../capabilities.js'
import type { ClusterRecord } from '../cluster.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { levelOfTaskFields } from '../spec/spec-level.js'
import { hasTemplate } from './task-templates.js'

/**
 * The feature level that a node's release must support to run this task correctly. It depends on the fields that the task uses,
 * and on templates such as `{{.Task.Slot}}` in its environment. At cluster level 1 any node qualifies, because the oldest manager
 * would accept any node too.
 */
export function levelOfTask(cluster: Pick<ClusterRecord, 'level'> | undefined, task: ResolvedServiceSpec['task']): number {
  if (!supports(cluster, 'placementByRelease')) return 1
  const ofFields = levelOfTaskFields(task)
  const templated = Object.values(task.env).filter(hasTemplate)
  if (templated.some((value) => value.includes('.Node.Platform.'))) return Math.max(ofFields, levelFor('platformTemplates'))
  return templated.length > 0 ? Math.max(ofFields, levelFor('taskTemplates')) : ofFields
}
