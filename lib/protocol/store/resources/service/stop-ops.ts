/**
 * The Raft log operations that stop and start a service. The spec stays as it is, and the leader's orchestrator stops and creates
 * the tasks. A stop also cancels the stack's running deploy (a release) and an unfinished migration, which is a job that other
 * services wait for. Every manager applies them. Pure.
 */

import { boolean, natural, string } from '../../../../base/wire/decode.js'
import { supports } from '../../../../model/capabilities.js'
import { minReplicasAwake } from '../../../../model/spec/autoscale.js'
import type { Service } from '../../../../model/spec/service.js'
import { hasUpdatesLeft, nextStep, writtenBy } from '../../../../model/stacks/release-run.js'
import { stackLabel } from '../../../../model/stacks/stack-label.js'
import { isProven, isUnderWay } from '../../../../model/tasks/rollout.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { operation } from '../../operation.js'
import { replaceRelease } from '../release/run-ops.js'
import { withReplicas } from './autoscale.js'
import { specKey } from './keys.js'
import { isUnfinishedMigration, runningPreDeployOf } from './migrations.js'
import { serviceOf } from './records.js'
import { verdictOnReplaced } from './version-verdict.js'

/** A stop and a start change the service's `version`, so that a write which was planned before them conflicts. */
export const stopOps = {
  'service.stop': operation({ fields: { id: string, by: string } }, (draft, { id, by }) => {
    const was = serviceOf(draft, id)
    cancelRelease(draft, was)
    if (was.stopped !== undefined) return
    const { atMs, version } = draft
    const record = { ...was, ...cancelledRun(was, atMs), ...frozenRollout(draft, was), stopped: { by, atMs }, version }
    const cancels = supports(draft.tables.cluster, 'cancelledRuns') && isUnfinishedMigration(draft.tables, was)
    draft.write({
      kind: 'service',
      key: id,
      record: cancels ? asCancelled(record, cancellationReason(was, 'a stop'), atMs) : record,
    })
    cancelPreDeploy(draft, was)
  }),
  /** Cancels a migration whose release has failed. Skips one that has changed or begun meanwhile. */
  'migration.cancel': operation({ fields: { id: string, specVersion: natural } }, (draft, { id, specVersion }) => {
    const was = draft.tables.service(id)
    const hasBegun = [...draft.tables.tasksOfService(id)].some(
      (task) => task.specVersion === specVersion && task.node !== undefined,
    )
    if (was?.specVersion === specVersion && !hasBegun && isUnfinishedMigration(draft.tables, was))
      draft.write({
        kind: 'service',
        key: id,
        record: asCancelled(was, cancellationReason(was, 'the failure of its deploy'), draft.atMs),
      })
  }),
  /** `isChanged`: the same command has written the service. Skips a service that is not stopped. */
  'service.start': operation({ fields: { id: string, isChanged: boolean } }, (draft, { id, isChanged }) => {
    const { stopped, ...was } = serviceOf(draft, id)
    if (stopped === undefined) return
    const { atMs, version } = draft
    const { rollout, spec } = was
    const record: Service = {
      ...was,
      ...wokenCount(draft, was),
      ...(rollout && isUnderWay(rollout) && { rollout: { ...rollout, phaseAtMs: atMs } }),
      // `starting` makes the tasks wait for dependencies. With `changed`, they also wait until the new version may start, so
      // that the old one does not run.
      ...((spec.dependsOn ?? spec.preDeploy) && { starting: isChanged ? 'changed' : (was.starting ?? 'unchanged') }),
      startedAtMs: atMs,
      // A schedule counts from this time, so the times that it has missed are skipped.
      updatedAtMs: atMs,
      version,
    }
    draft.write({ kind: 'service', key: id, record })
  }),
  /** Records that a started service no longer waits for its dependencies. Skips a service that has changed since `version`. */
  'service.started': operation({ fields: { id: string, version: natural } }, (draft, { id, version }) => {
    const was = draft.tables.service(id)
    if (was?.version !== version) return
    const { starting: _over, ...record } = was
    draft.write({ kind: 'service', key: id, record })
  }),
}

/**
 * A stop cancels a release that changes the service, unless all its specs are written and this one has worked. A repeated stop
 * cancels only a release that would start the service.
 */
function cancelRelease(draft: StoreDraft, service: Service): void {
  const { spec, specVersion, namespace, stopped, runs } = service
  const { name, labels } = spec
  const hasWorked = isProven(service) || runs?.some((each) => each.specVersion === specVersion && each.state === 'succeeded')
  const stack = labels?.[stackLabel]
  for (const release of stack === undefined ? [] : draft.tables.releasesOf({ stack, ...inNamespace(namespace) })) {
    const { run } = release
    // `run` is the leader's plan for the deploy. Without a next step, it has finished.
    if (run === undefined || nextStep(run) === undefined) continue
    const { action, starts } = run.intent.services.find((each) => each.name === name) ?? {}
    // An operator may have updated the service since the release's version worked.
    const written = writtenBy(run, 'write').get(name)?.specVersion
    const isDone =
      !hasUpdatesLeft(run) && (hasWorked || service.kept?.some((each) => each.specVersion === written && each.verdict === 'good'))
    const isAwaited = (action === 'write' && !isDone) || run.takeovers.some((each) => each.name === name)
    if (starts || (stopped === undefined && (isAwaited || !supports(draft.tables.cluster, 'submittedSpecs'))))
      replaceRelease(draft, { ...release, run: { ...run, isCancelled: true, stoppedService: name } })
  }
}

/**
 * Cancels a running pre-deploy task. One that has not reached a node yet is not cancelled, so it runs when the service is
 * started.
 */
function cancelPreDeploy(draft: StoreDraft, service: Service): void {
  const { tables, atMs } = draft
  const job = supports(tables.cluster, 'cancelledRuns') ? runningPreDeployOf(tables, service) : undefined
  if (job === undefined) return
  const reason = 'the pre-deploy task was cancelled by a stop; to run it, deploy or update the service again'
  draft.write({ kind: 'service', key: job.id, record: asCancelled(job, reason, atMs) })
}

function cancellationReason({ spec }: Service, cause: string): string {
  return `the migration was cancelled by ${cause}; to run it, deploy again or use skein service restart ${spec.name}`
}

/** A migration that is not a job has a rollout. It pauses, because a rollback would run the earlier migration again. */
function asCancelled(service: Service, why: string, atMs: number): Service {
  const { specVersion, updatedAtMs, rollout } = service
  return {
    ...service,
    ...(rollout && isUnderWay(rollout) && { rollout: { ...rollout, phase: 'paused', phaseAtMs: atMs, reason: why } }),
    cancelled: { specVersion, state: 'stopped', startedAtMs: updatedAtMs, endedAtMs: atMs, why },
  }
}

/** A scheduled job forgets its unfinished run, and waits for its next time. Other jobs, except migrations, run again at the start. */
function cancelledRun({ spec, runs = [], restartedVersion }: Service, atMs: number): Partial<Service> {
  const last = runs.at(-1)
  const isOpen = last?.state === 'running'
  // Starting a scheduled run sets `restartedVersion`, so a mismatch means that the requested run is not recorded yet.
  const isUnfinished = isOpen || last?.specVersion !== restartedVersion
  return {
    ...(isOpen && { runs: runs.with(-1, { ...last, state: 'stopped', why: 'the job was stopped', endedAtMs: atMs }) }),
    ...(isUnfinished && spec.mode?.schedule && { restartedVersion: undefined }),
  }
}

/**
 * Clears the rollout's deadlines. A first version has no rollout; if it runs healthy, that is recorded now, because no task will
 * remain to show it.
 */
function frozenRollout({ tables, atMs }: StoreDraft, was: Service): Partial<Service> {
  if (was.rollout === undefined)
    return !was.spec.mode?.job && verdictOnReplaced(tables, was, atMs) === 'good' ? { provenVersion: was.specVersion } : {}
  const { deadlineAtMs: _deadline, stuckSinceMs: _stuck, awaitsMember: _member, ...rollout } = was.rollout
  return { rollout }
}

/**
 * Wakes an autoscaled service that is at zero replicas. Such a service keeps the quota for one replica, so no quota check is
 * needed.
 */
function wokenCount(draft: StoreDraft, { id, spec, specVersion, autoscaled }: Service): Partial<Service> {
  const resolved = draft.tables.spec(id, specVersion)
  if (autoscaled === undefined || resolved === undefined) return {}
  const replicas = autoscaled.replicas || minReplicasAwake(spec)
  draft.write({ kind: 'spec', key: specKey(id, specVersion), record: withReplicas(resolved, replicas) })
  return { autoscaled: { replicas, atMs: draft.atMs, reason: 'the service was started' } }
}
