/**
 * Identifies migrations, whose tasks must not be interrupted. A migration is an unscheduled service that runs to completion, and
 * whose completion another service or a stack deploy (a release) waits for. Pure.
 */

import { isDeepStrictEqual } from 'node:util'
import { sha256Hex } from '../../../../base/values/sha256.js'
import { awaitsCompletion } from '../../../../model/spec/migration.js'
import { preDeployLabels, preDeployNameOf } from '../../../../model/spec/one-off.js'
import type { Service } from '../../../../model/spec/service.js'
import type { Release } from '../../../../model/stacks/release.js'
import { isMigrationStep, writtenBy } from '../../../../model/stacks/release-run.js'
import { cancellationOf } from '../../../../model/tasks/job-run.js'
import { isUnderWay } from '../../../../model/tasks/rollout.js'
import { isMeantToRun, isTerminal, type Task } from '../../../../model/tasks/task.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import type { StoreView } from '../../view.js'
import { releasesOfStack } from '../release/queries.js'

export function isMigration(view: StoreView, service: Service): boolean {
  const spec = view.spec(service.id, service.specVersion)
  if (spec === undefined || spec.restart.when === 'any' || spec.mode.schedule !== undefined) return false
  return isAwaitedByRelease(view, service) || dependentsOf(view, service).length > 0
}

/** True if the migration runs, or waits for its first task. */
export function isUnfinishedMigration(view: StoreView, service: Service): boolean {
  if (cancellationOf(service) !== undefined || !isMigration(view, service)) return false
  const { id, specVersion, runs, rollout } = service
  const tasks = [...view.tasksOfService(id)]
  if (tasks.some((task) => isMeantToRun(task) && !isTerminal(task.observed))) return true
  const isOpen = runs?.at(-1)?.state === 'running' || isUnderWay(rollout)
  return isOpen && !tasks.some((task) => task.specVersion === specVersion && task.observed === 'complete')
}

/** The pre-deploy job of this or an earlier version of the service. */
export function preDeployJobOf(view: StoreView, service: Service): Service | undefined {
  const job = view.serviceByName(preDeployNameOf(service), service.namespace)
  return job?.spec.labels?.[preDeployLabels.service] === service.id ? job : undefined
}

/** The id is derived from the service's version, so that every leader finds the same job. */
export function preDeployJobIdOf({ id, specVersion, spec }: Pick<Service, 'id' | 'specVersion' | 'spec'>): string {
  return sha256Hex(JSON.stringify([id, specVersion, spec.preDeploy])).slice(0, 12)
}

/** The service's pre-deploy job, if a stop would interrupt its task. */
export function runningPreDeployOf(view: StoreView, service: Service): Service | undefined {
  const job = preDeployJobOf(view, service)
  const tasks = job === undefined ? [] : [...view.tasksOfService(job.id)]
  return tasks.some((task) => task.node !== undefined && isMeantToRun(task) && !isTerminal(task.observed)) ? job : undefined
}

/** A pre-deploy task serves the same purpose as a migration. */
export function runsMigration(view: StoreView, task: Pick<Task, 'service'>): boolean {
  const service = view.service(task.service)
  return service !== undefined && (service.spec.labels?.[preDeployLabels.service] !== undefined || isMigration(view, service))
}

export function dependentsOf(view: StoreView, service: Service): readonly Service[] {
  return [...view.servicesIn(namespaceOf(service))].filter(({ spec }) => awaitsCompletion(spec, service.spec.name))
}

/** The last release that has written or retried the service. `isOwn` is false once an operator has changed its tasks. */
export function releaseBehind(
  view: StoreView,
  service: Service,
): { readonly release: Release; readonly isOwn: boolean } | undefined {
  const writtenIn = ({ run }: Release) => run && writtenBy(run, 'write', 'retry').get(service.spec.name)
  const release = releasesOfStack(view, service).findLast((each) => writtenIn(each)?.id === service.id)
  if (release === undefined) return undefined
  const [written, now] = [writtenIn(release) ?? service, service].map(
    ({ specVersion }) => view.spec(service.id, specVersion)?.task,
  )
  return { release, isOwn: isDeepStrictEqual(written, now) }
}

/** The last release that has written the service, or that is about to record its write. */
export function releaseWriting(view: StoreView, service: Service): Release | undefined {
  const { name } = service.spec
  return releasesOfStack(view, service).findLast(
    ({ run }) =>
      run?.intent.services.some((each) => each.name === name && each.action === 'write') &&
      (run.failure === undefined || writtenBy(run, 'write').has(name)),
  )
}

/**
 * True if a deploy has a step that waits for this migration. The services that depend on a stack's first migration may not have
 * been created yet.
 */
function isAwaitedByRelease(view: StoreView, service: Service): boolean {
  const { id, spec, specVersion } = service
  const releases = releasesOfStack(view, service)
  // After a later success, the job is a migration only if a service still awaits it.
  const since = releases.findLastIndex(
    ({ outcome, services }) =>
      outcome === 'succeeded' && services.some((each) => each.id === id && each.specVersion === specVersion),
  )
  return releases
    .slice(since + 1)
    .some(({ run }) => run?.steps.some((step) => isMigrationStep(step) && step.names.includes(spec.name)))
}
