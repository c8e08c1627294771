import { minimumLevel } from '../../base/version.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { levelOfTaskFields } from '../spec/spec-level.js'

/** The feature level that a node's release must support to run this task correctly. It depends on the fields that the task uses. */
export function levelOfTask(task: ResolvedServiceSpec['task']): number {
  return Math.max(minimumLevel, levelOfTaskFields(task))
}
