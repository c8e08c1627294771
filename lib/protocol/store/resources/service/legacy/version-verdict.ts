/**
 * Classifies a replaced version below the capability `provenVersions`, where the leader does not record that a version has run
 * healthy. Older managers apply the same log, so these rules must not change.
 */

import type { Service } from '../../../../../model/spec/service.js'
import { hasEnded, type RetainedVersion } from '../../../../../model/tasks/rollout.js'
import type { StoreView } from '../../../view.js'
import { sharesOf } from '../../task/task-counts.js'

export function verdictWithoutProof(view: StoreView, { id, rollout, spec }: Service): RetainedVersion['verdict'] {
  const taskCounts = view.taskCounts(id)
  const running = view.runningOfService(id).size > 0
  // Restoring a version skips its pre-deploy task and dependencies, so the version must have got past them once.
  if ((spec.preDeploy ?? spec.dependsOn) !== undefined && taskCounts.steadyCount + taskCounts.unsteady.size === 0)
    return 'unproven'
  if (rollout === undefined) return running || taskCounts.failures.size === 0 ? 'good' : 'failed'
  if (hasEnded(rollout)) return rollout.done >= rollout.failed.length ? 'good' : 'failed'
  if (rollout.failed.length > 0) return 'failed'
  const hasOlder = [...sharesOf(taskCounts)].some((share) => share.specVersion < rollout.specVersion && share.meantToRun > 0)
  return running && !hasOlder ? 'good' : 'unproven'
}
