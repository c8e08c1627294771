/**
 * Keeps a scheduled job in step with its dependencies until its new version has passed their conditions. The job has no rollout
 * that could fail with theirs, so it waits for a pre-deploy command that has not run, and follows a rollback. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { resolveDependency } from '../../../model/spec/order.js'
import type { Service } from '../../../model/spec/service.js'
import { haveSameTemplate } from '../../../model/spec/spec-settings.js'
import { marksOf } from '../../../model/stacks/release.js'
import { nextStep } from '../../../model/stacks/release-run.js'
import type { Op } from '../../../protocol/store/command.js'
import { releasesOfStack, specIn } from '../../../protocol/store/resources/release/queries.js'
import { releaseBehind } from '../../../protocol/store/resources/service/migrations.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { checked } from '../rollout/restored-spec.js'
import { preDeployGate } from './pre-deploy.js'

/**
 * Without replicas, a version meets every condition, but has not run its pre-deploy command. It never will if its service has
 * returned to an earlier version.
 */
export function lacksPreDeploy(view: StoreView, job: Service, other: Service): boolean {
  if (other.spec.mode?.replicas === 0 && preDeployGate(view, other).state !== 'open') return true
  const { abandoned, marks } = returnOf(view, job, other) ?? {}
  return abandoned?.preDeploy !== undefined && marks?.idle === true && !marks.worked && !marks.finished
}

/** Gives an untried job the task that it had beside the version to which a dependency was rolled back. */
export function followRollbackOps(view: StoreView, job: Service): readonly Op[] {
  if (job.hasPassed || job.stopped || nextStep(releasesOfStack(view, job).at(-1)?.run)) return []
  for (const { service, required } of job.spec.dependsOn?.map(resolveDependency) ?? []) {
    const other = required ? view.serviceByName(service, job.namespace) : undefined
    const { task, isOwn } = (other?.rollout?.phase === 'rolled-back' && returnOf(view, job, other)) || {}
    // A task that an operator has chosen stays.
    if (task === undefined || !isOwn) continue
    const { spec, rejection } = checked(view, job, {}, { ...job.spec, task })
    if (rejection === undefined) return [{ op: 'service.update', id: job.id, spec, ifVersion: job.version }]
  }
  return []
}

/**
 * Set if the dependency `other` has returned to its version of an earlier release than the job's, in which the job had another
 * `task` or did not exist. `abandoned` is the dependency's spec in the job's release.
 */
function returnOf(view: StoreView, job: Service, other: Service) {
  const { release, isOwn } = releaseBehind(view, job) ?? {}
  const entry = release?.services.find(({ name }) => name === other.spec.name)
  const abandoned = release && entry && view.releasedSpec(release, entry.digest)
  if (release === undefined || entry === undefined || abandoned === undefined || haveSameTemplate(abandoned, other.spec))
    return undefined
  const earlier = view
    .releasesOf(release)
    .findLast((each) => each.number < release.number && haveSameTemplate(specIn(view, each, entry.name) ?? abandoned, other.spec))
  const task = earlier && specIn(view, earlier, job.spec.name)?.task
  if (earlier === undefined || isDeepStrictEqual(task, job.spec.task)) return undefined
  return { abandoned, marks: marksOf(release, entry), task, isOwn }
}
