/**
 * Plans stopped services, and the operations that start them. The tasks are shut down and not removed, so each slot (replica)
 * keeps its number, the node of its data and its finished work. A migration is a service that others wait for with
 * `service_completed_successfully`. Pure.
 */

import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { dependenciesOf } from '../../model/stacks/migration-order.js'
import { isUnderWay } from '../../model/tasks/rollout.js'
import { isTerminal } from '../../model/tasks/task.js'
import type { Op } from '../../protocol/store/command.js'
import { isMigration } from '../../protocol/store/resources/service/migrations.js'
import type { StoreView } from '../../protocol/store/view.js'
import { runningMigrationOf } from './jobs/migration.js'
import { cancelledPreDeployOf } from './jobs/pre-deploy.js'
import { retryFailedOps } from './new-try.js'
import { inSteps, type PlanStep, TaskChanges } from './plan.js'
import { resumeGate, startGateOf } from './start-conditions.js'
import { isMeantToRun } from './task-predicates.js'

export function* planStopped(view: StoreView, service: Service): Generator<PlanStep, void> {
  const changes = new TaskChanges()
  yield* inSteps(view.tasksOfService(service.id), (task) => {
    if (isMeantToRun(task) && !isTerminal(task.observed)) changes.shutdown(task)
  })
  if (view.service(service.id) === service) yield { ops: changes.ops(service.id, service.specVersion), wakeAtMs: undefined }
}

/** A cancelled migration gets no task. An earlier run that it was queued behind may still finish. */
export function* planCancelled(
  view: StoreView,
  service: Service,
  spec: ResolvedServiceSpec,
  nowMs: number,
): Generator<PlanStep, void> {
  const earlier = runningMigrationOf(view, service, spec)
  if (earlier !== undefined && nowMs < (earlier.untilMs ?? Infinity)) return yield { ops: [], wakeAtMs: earlier.untilMs }
  // This also marks ended tasks as replaced, so that they keep no capacity.
  const changes = new TaskChanges()
  for (const task of view.tasksOfService(service.id)) if (isMeantToRun(task)) changes.shutdown(task)
  yield { ops: changes.ops(service.id, service.specVersion), wakeAtMs: undefined }
}

/** A one-time service whose run a rollback or a restore has skipped gets no task, so its rollout has nothing to wait for. */
export function* planSkipped(
  view: StoreView,
  service: Service,
  spec: ResolvedServiceSpec,
  nowMs: number,
): Generator<PlanStep, void> {
  yield* planCancelled(view, service, spec, nowMs)
  const { id, rollout } = service
  if (rollout === undefined || !isUnderWay(rollout)) return
  const [phase, total] = [rollout.rollback ? 'rolled-back' : 'completed', Math.max(1, spec.mode.replicas)] as const
  const step = { specVersion: rollout.specVersion, phase, done: total, total, failed: [], reason: '' }
  yield { ops: [{ op: 'rollout.step', id, step }], wakeAtMs: undefined }
}

/**
 * Clears a started service's `starting` flag once its dependencies are ready. From then on the usual rules choose the version of
 * each slot.
 */
export function* planStarted(view: StoreView, id: string): Generator<PlanStep, void> {
  const service = view.service(id)
  const spec = service?.starting && !service.stopped ? view.spec(id, service.specVersion) : undefined
  if (service === undefined || spec === undefined) return
  // A service that was changed also waits until its new version may start, so that the old one does not run.
  const gate = service.starting === 'changed' ? startGateOf(view, service, spec) : resumeGate(view, service, new Map())
  if (gate.state === 'open') yield { ops: [{ op: 'service.started', id, version: service.version }], wakeAtMs: undefined }
}

/** Starts those that are stopped among the services and their dependencies, and retries their failed slots, except a migration's. */
export function startOps(view: StoreView, services: readonly Service[]): readonly Op[] {
  const needed = new Set(services)
  for (const service of needed) for (const dependency of dependenciesIn(view, service)) needed.add(dependency)
  return [...needed].flatMap((service): readonly Op[] => {
    const { id, stopped } = service
    if (stopped === undefined) return []
    const wouldMigrate = isMigration(view, service) || cancelledPreDeployOf(view, service) !== undefined
    return [...(wouldMigrate ? [] : retryFailedOps(view, id)), { op: 'service.start', id, isChanged: false }]
  })
}

export function dependenciesIn(view: StoreView, { spec, namespace }: Service): readonly Service[] {
  return dependenciesOf(spec).flatMap((name) => view.serviceByName(name, namespace) ?? [])
}
