/**
 * Implements `dependsOn`. The start gate holds back a version's first task until the service's dependencies are ready and its
 * pre-deploy task has succeeded. Once the version has a task, the gate stays open: restarts and scaling never wait for another
 * service. A migration here is a dependency that must run to completion (`service_completed_successfully`).
 */

import { waitsForData } from '../../model/data/volume.js'
import { isFailing, isUnready, reportedDeadlineMs } from '../../model/spec/health.js'
import { isScheduled } from '../../model/spec/migration.js'
import { type Dependency, resolveDependency } from '../../model/spec/order.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import type { Release } from '../../model/stacks/release.js'
import { nextStep, writtenBy } from '../../model/stacks/release-run.js'
import { openCanaryOf } from '../../model/tasks/canary.js'
import { cancellationOf } from '../../model/tasks/job-run.js'
import { hasEnded, isProven, isUnderWay, restoresGood } from '../../model/tasks/rollout.js'
import { isSkipped, lastSuccessIn } from '../../model/tasks/short-runs.js'
import type { Task } from '../../model/tasks/task.js'
import { taskFailureText, taskReason, taskText } from '../../model/tasks/task-status.js'
import { releaseBehind, releaseWriting } from '../../protocol/store/resources/service/migrations.js'
import type { StoreView } from '../../protocol/store/view.js'
import { desiredOf, isIdle } from './global.js'
import { runningMigrationOf } from './jobs/migration.js'
import { preDeployGate } from './jobs/pre-deploy.js'
import { outcomeOf, runOf, type ServiceRun } from './jobs/run.js'
import { lacksPreDeploy } from './jobs/untried-schedule.js'
import { isSameProgram } from './program.js'
import { hasRunPeriodically } from './rollout/completed-runs.js'
import { policyOf } from './rollout/policy.js'
import type { StartGate } from './start-condition-state.js'
import { isLeftUnhealthy, unreadyTasksOf } from './task-predicates.js'

/** The gates of the services that were already examined, by id. */
type Seen = Map<string, StartGate>

const open: StartGate = { state: 'open' }
const goals = { service_started: 'start', service_healthy: 'be healthy', service_completed_successfully: 'complete' } as const
/** Bounds the recursion. A failure further up a chain is not passed on, so the service keeps waiting. */
const servicesAheadMax = 64

export function startGateOf(view: StoreView, service: Service, spec: ResolvedServiceSpec, seen: Seen = new Map()): StartGate {
  const cancelled = cancellationOf(service)
  if (cancelled !== undefined) return { state: 'failed', reason: cancelled.why ?? '' }
  // Work that a rollback or a restore has skipped waits for nothing.
  const own = isSkipped(service) ? open : conditionsGate(view, service, spec, seen)
  const gate = own.state === 'open' && service.starting ? resumeGate(view, service, seen) : own
  const migration = gate.state === 'open' ? runningMigrationOf(view, service, spec) : undefined
  if (migration === undefined) return gate
  const { name } = service.spec
  const reason = `waits for its previous run to finish; to stop that run, use skein service restart ${name}`
  return { state: 'wait', reason, untilMs: migration.untilMs, previousRunOf: name }
}

/**
 * The gate of a service that is started after a stop. It waits again for its long-running dependencies, and for a migration that
 * is about to run.
 */
export function resumeGate(view: StoreView, service: Service, seen: Seen): StartGate {
  const gates = (service.spec.dependsOn ?? []).map(resolveDependency).map(({ service: name, condition, required }): StartGate => {
    const other = view.serviceByName(name, service.namespace)
    const isMigration = condition === 'service_completed_successfully'
    if (other === undefined || (other.stopped && !required) || (isMigration && isScheduled(other.spec))) return open
    if (isMigration && service.hasPassed && runsAlongside(view, service, other)) return open
    const gate = conditionGate(view, other, condition, seen)
    if (gate.state !== 'failed') return gate.state === 'open' || gate.canaryOf ? open : { ...gate, blockedBy: [name] }
    // A failed migration does not block the start, because the service ran despite it before it was stopped.
    return isMigration || !required ? open : { ...gate, blockedBy: [name] }
  })
  return gates.find(({ state }) => state !== 'open') ?? open
}

/** An operator's start does not wait for a migration that a release began, because the service's version has run alongside it. */
function runsAlongside(view: StoreView, { spec }: Service, migration: Service): boolean {
  const behind = releaseBehind(view, migration)
  const run = behind?.isOwn ? behind.release.run : undefined
  const isStartedByIt =
    run?.failure === undefined && run?.intent.services.some(({ name, starts }) => name === spec.name && starts)
  return run !== undefined && !isStartedByIt
}

interface PendingMigration extends Required<Dependency> {
  readonly release: Release
  /** It runs the spec that the release wrote. */
  readonly isOwn: boolean
  readonly hasFailed: boolean
}

/** The migrations that a release began and that have not succeeded, among those which the service or its dependencies await. */
export function pendingMigrationsOf(view: StoreView, service: Service): readonly PendingMigration[] {
  const [reached, pending] = [new Set([service]), new Map<string, PendingMigration>()]
  for (const { spec, namespace } of reached)
    for (const dependency of spec.dependsOn?.map(resolveDependency) ?? []) {
      const other = view.serviceByName(dependency.service, namespace)
      if (other === undefined) continue
      if (reached.size < servicesAheadMax) reached.add(other)
      const isMigration = dependency.condition === 'service_completed_successfully' && !isScheduled(other.spec)
      const behind = isMigration ? releaseBehind(view, other) : undefined
      const run = behind && runOf(view, other)
      const state = run && outcomeOf(run).state
      if (behind && state !== undefined && state !== 'succeeded' && !pending.get(other.id)?.required)
        pending.set(other.id, { ...dependency, ...behind, hasFailed: state === 'failed' })
    }
  return [...pending.values()]
}

/**
 * A dependency that a release leaves unchanged keeps running during the migration, so it says nothing about the schema. A version
 * therefore also waits for the migrations of its release. It passes only an earlier one that has failed and that its release leaves
 * out, as a deploy of one service does.
 */
function indirectMigrationsOf(view: StoreView, service: Service): readonly Required<Dependency>[] {
  const own = service.hasPassed ? undefined : releaseWriting(view, service)
  if (own === undefined || own.outcome === 'succeeded') return []
  const includes = (name: string) => own.run?.intent.services.some((each) => each.name === name && each.action !== 'leave')
  return pendingMigrationsOf(view, service).filter(
    ({ service: name, release, hasFailed }) =>
      release.stack === own.stack && (release.number >= own.number || !hasFailed || includes(name)),
  )
}

/** True if the current task template no longer waits for a dependency. The leader then records that in `hasPassed`. */
export function passesDependencies(view: StoreView, service: Service, spec: ResolvedServiceSpec): boolean {
  if (desiredOf(view, spec) === 0) return false
  return hasStarted(view, service, spec) || dependenciesGate(view, service, spec, new Map()).state === 'open'
}

function conditionsGate(view: StoreView, service: Service, spec: ResolvedServiceSpec, seen: Seen): StartGate {
  const { dependsOn = [], preDeploy } = service.spec
  if (dependsOn.length === 0 && preDeploy === undefined) return open
  if (desiredOf(view, spec) === 0 || hasStarted(view, service, spec)) return open
  const gate = dependenciesGate(view, service, spec, seen)
  return gate.state === 'open' ? preDeployGate(view, service) : gate
}

function dependenciesGate(view: StoreView, service: Service, spec: ResolvedServiceSpec, seen: Seen): StartGate {
  const dependencies = service.spec.dependsOn?.map(resolveDependency) ?? []
  const indirect = indirectMigrationsOf(view, service).filter(
    (each) => !dependencies.some(({ service: name }) => name === each.service),
  )
  const gates = [...dependencies, ...indirect].map((dependency): StartGate => {
    if (service.hasPassed && isPassedForGood(view, service, dependency)) return open
    const gate = dependencyGate(view, service, dependency, seen)
    // An optional dependency that exists is waited for, because every new task is briefly without a node.
    const other = view.serviceByName(dependency.service, service.namespace)
    const isLost = gate.state === 'failed' || other === undefined || other.stopped !== undefined
    if (gate.state === 'open' || (isLost && !dependency.required)) return open
    const nearest = (gate.state === 'wait' && gate.canaryOf) || dependency.service
    const blockedBy = [nearest, ...(gate.blockedBy ?? [])]
    if (gate.state === 'failed') return { ...gate, blockedBy }
    const { isDeadlineExplicit } = policyOf(view, service, spec)
    return { ...gate, blockedBy, ...(gate.previousRunOf !== undefined && isDeadlineExplicit && { isStuck: true }) }
  })
  return gates.find(({ state }) => state === 'failed') ?? gates.find(({ state }) => state === 'wait') ?? open
}

/**
 * Whether a dependency that was met once can be skipped from now on. A migration is never awaited again, and the restart of a
 * running service waits for nothing. Each run of a job, and a service that was down, still wait for their long-running
 * dependencies.
 */
function isPassedForGood(view: StoreView, service: Service, { service: name, condition }: Required<Dependency>): boolean {
  if (service.spec.mode?.job === undefined && view.runningOfService(service.id).size > 0) return true
  const other = view.serviceByName(name, service.namespace)
  return condition === 'service_completed_successfully' && (other === undefined || !isScheduled(other.spec))
}

/** Opens a gate whose wait has a time limit. */
export function startGateAt(gate: StartGate, nowMs: number): StartGate {
  return gate.state === 'wait' && nowMs >= (gate.untilMs ?? Number.POSITIVE_INFINITY) ? open : gate
}

/** Whether a migration has succeeded, for a release that holds back the services which await it. */
export function completionGate(view: StoreView, migration: Service): StartGate {
  return conditionGate(view, migration, 'service_completed_successfully', new Map())
}

/** Whether an updated service has worked, for a release that holds back the scheduled jobs which depend on it. */
export function dependencyUpdateGate(view: StoreView, service: Service): StartGate {
  return service.rollout?.awaitsMember ? open : conditionGate(view, service, 'service_started', new Map())
}

/** A good version has passed the gate before, and so has the one to which a failed update returns. */
export function restoresStarted(service: Service): boolean {
  return restoresGood(service) || service.rollout?.rollback?.failure !== undefined
}

/** True if the current task template already has a task, or has had one. */
function hasStarted(view: StoreView, service: Service, spec: ResolvedServiceSpec): boolean {
  if (restoresStarted(service)) return true
  // A sleeping service has no task that would show it.
  if (service.spec.autoscale?.min === 0 && isProven(service)) return true
  const isCurrent = (specVersion: number): boolean => isSameProgram(view, service, spec, specVersion)
  const { cohorts, newByVersion, eventful } = view.taskCounts(service.id)
  if ([...cohorts.keys(), ...newByVersion.keys()].some(isCurrent)) return true
  for (const slot of eventful) {
    for (const task of view.tasksOfSlot(service.id, slot)) if (isCurrent(task.specVersion)) return true
  }
  return false
}

function dependencyGate(
  view: StoreView,
  waiting: Service,
  { service: name, condition }: Required<Dependency>,
  seen: Seen,
): StartGate {
  const other = view.serviceByName(name, waiting.namespace)
  if (other === undefined) return { state: 'wait', reason: `waits for ${name}, which does not exist`, isStuck: true }
  // A version that has run successfully (is proven) has worked with the tasks that run, and does not need their update.
  const isUpdated = other.rollout !== undefined && !hasEnded(other.rollout)
  // So has a scheduled job that has passed this gate before.
  const hasRun = isProven(waiting) || (isScheduled(waiting.spec) && waiting.hasPassed)
  if (isUpdated && hasRun && view.runningOfService(other.id).size > 0) return open
  const isUntried = isScheduled(waiting.spec) && !waiting.hasPassed
  // The dependency is updated first, and would let a version pass whose own migration has never run.
  if (isUntried && awaitsItsUpdate(view, waiting)) return { state: 'wait', reason: 'waits for the release that updates it' }
  if (isUntried && lacksPreDeploy(view, waiting, other))
    return {
      state: 'wait',
      reason: `waits for the pre-deploy task of ${name}, which was deployed without replicas`,
      isStuck: true,
    }
  const gate = other.rollout?.awaitsMember ? open : conditionGate(view, other, condition, seen)
  const isUndone = gate.state !== 'failed' && wasRolledBackDuring(other, waiting)
  return isUndone ? { state: 'failed', reason: `its dependency ${name} was rolled back` } : gate
}

function awaitsItsUpdate(view: StoreView, service: Service): boolean {
  const run = releaseWriting(view, service)?.run
  return run !== undefined && nextStep(run) !== undefined && !writtenBy(run, 'write').has(service.spec.name)
}

/** Whether the dependency `other` meets the condition. `isStuck` marks a wait that nothing in progress will end. */
function conditionGate(view: StoreView, other: Service, condition: Required<Dependency>['condition'], seen: Seen): StartGate {
  const { name } = other.spec
  if (isSkipped(other) && (!other.stopped || condition === 'service_completed_successfully')) return open
  // Sorts the dependency's replicas into waiting, active, succeeded and failed, whether or not it is a job.
  const run = runOf(view, other)
  if (other.stopped && !(run && condition === 'service_completed_successfully' && meets(view, run, condition)))
    return { state: 'wait', reason: `waits for ${name}, which is stopped`, isStuck: true }
  if (run === undefined) return { state: 'wait', reason: `waits for the first run of ${name}`, isStuck: true }
  const [task] = run.failed
  if (task !== undefined) return { state: 'failed', reason: `its dependency ${name} failed: ${taskFailureText(task)}`, task }
  if (run.overdue !== undefined) return { state: 'failed', reason: `its dependency ${name} failed: ${run.overdue.why}` }
  if (condition === 'service_completed_successfully' && run.spec.restart.when === 'any') {
    return { state: 'failed', reason: `its dependency ${name} always restarts and never completes; make ${name} a job` }
  }
  const reason = `waits for ${name} to ${goals[condition]}`
  const held = waitingForData(view, other)
  if (held !== undefined) return { state: 'wait', reason: `${reason}, and ${name} ${taskText(held)}`, isStuck: true }
  const canaryOf = canaryAhead(view, run, seen)
  if (canaryOf !== undefined) return { state: 'wait', reason: `waits for the promotion of ${canaryOf}`, canaryOf }
  const ahead = gateAhead(view, run, seen)
  if (ahead.state === 'wait' && ahead.previousRunOf !== undefined && !meets(view, run, condition))
    return { state: 'wait', reason: `${reason}, and ${name} ${ahead.reason}`, previousRunOf: ahead.previousRunOf }
  // The dependency's new version may still be rolled back. Its own deadline ends this wait.
  if (isUnderWay(other.rollout) && !isIdle(view, other.id, run.spec)) return { state: 'wait', reason }
  if (meets(view, run, condition)) return open
  if (ahead.state === 'failed') return { ...ahead, reason: `its dependency ${name} cannot start: ${ahead.reason}` }
  // No node ends a task that is not ready, so only the waiting service's deadline ends this wait.
  const [unready] = unreadyTasksOf(view, other.id)
  if (unready !== undefined)
    return { state: 'wait', reason: `${reason}, and ${name}.${unready.slot} is ${taskText(unready)}`, isStuck: true }
  for (const { occupancy } of condition === 'service_healthy' ? run.active : [])
    if (occupancy.state === 'filled' && isLeftUnhealthy(view, occupancy.task))
      return { state: 'wait', reason: `${reason}, and ${name}.${occupancy.task.slot} ${taskText(occupancy.task)}`, isStuck: true }
  const isStuck = isHopeless(ahead) || hasProblem(view, run)
  const isRetrying =
    ahead.state === 'wait' ? ahead.isRetrying : condition === 'service_completed_successfully' && isAttempting(run)
  return { state: 'wait', reason, isStuck, ...(isStuck && isRetrying && { isRetrying }) }
}

/** The service whose manual canary holds this dependency back: the dependency itself, or one that it waits for. */
function canaryAhead(view: StoreView, run: ServiceRun, seen: Seen): string | undefined {
  const { service } = run
  const canary = openCanaryOf(service)
  if (canary?.stage === 'watching' && canary.promote === 'manual' && isUnderWay(service.rollout)) return service.spec.name
  const ahead = gateAhead(view, run, seen)
  return ahead.state === 'wait' ? ahead.canaryOf : undefined
}

/** A condition must hold for every slot of the dependency's current version, as in Compose. */
function meets(view: StoreView, run: ServiceRun, condition: Required<Dependency>['condition']): boolean {
  if (condition === 'service_completed_successfully') return outcomeOf(run).state === 'succeeded'
  const isUp = (task: Task): boolean => {
    if (condition === 'service_healthy') return task.observed === 'running' && !isFailing(task)
    // A task with a health check stays `starting` until it is healthy, and with a ready check until it is ready.
    return task.observed === 'running' || (task.observed === 'starting' && (reportedDeadlineMs(task) > 0 || isUnready(task)))
  }
  // A server with a long restart delay may have exited with 0 once. That says nothing about its health now. An image's check
  // shows only in the reason of that exit.
  const needsCheck = (tasks: readonly Task[], last = lastSuccessIn(tasks)): boolean =>
    condition === 'service_healthy' &&
    (run.service.spec.task.health?.command !== undefined || (last !== undefined && taskReason(last).before === 'healthy'))
  const isMet = ({ slot, occupancy }: ServiceRun['active'][number]): boolean =>
    (occupancy.state === 'filled' && isUp(occupancy.task)) ||
    (hasRunPeriodically(view, run.service, run.spec, slot.tasks) && !needsCheck(slot.tasks))
  return run.waiting.length === 0 && run.active.every(isMet)
}

/** The waiting version may rely on the version of its dependency that has just failed. */
function wasRolledBackDuring({ rollout }: Service, { rollout: waiting, spec, hasPassed, updatedAtMs }: Service): boolean {
  if (rollout?.rollback?.failure === undefined) return false
  // A scheduled job has no rollout. It is held back until its dependencies work, unless it is new or they are canaries.
  if (isScheduled(spec)) return !hasPassed && !rollout.isDismissed && rollout.startedAtMs >= updatedAtMs
  return waiting?.phase === 'updating' && rollout.phaseAtMs >= waiting.phaseAtMs
}

/** Such a task has no deadline, so only an operator ends its wait. */
function waitingForData(view: StoreView, { id }: Service): Task | undefined {
  for (const slot of view.taskCounts(id).unsteady) {
    for (const task of view.tasksOfSlot(id, slot)) if (task.observed === 'preparing' && waitsForData(task)) return task
  }
  return undefined
}

/** True if the dependency is paused, lacks a node, or may keep failing without end. */
function hasProblem(view: StoreView, { service, spec }: ServiceRun): boolean {
  const { failures, pendingCount } = view.taskCounts(service.id)
  if (service.rollout?.phase === 'paused' || pendingCount > 0) return true
  return spec.restart.attemptsMax === 0 && [...failures].some(({ specVersion }) => specVersion === service.specVersion)
}

function isAttempting({ service, active }: ServiceRun): boolean {
  const isRunning = ({ occupancy }: (typeof active)[number]) =>
    occupancy.state === 'filled' && occupancy.task.observed === 'running'
  return service.rollout?.phase !== 'paused' && active.some(isRunning)
}

/** The dependency's own gate, so that a failure reaches all services that wait behind it. */
function gateAhead(view: StoreView, { service, spec }: ServiceRun, seen: Seen): StartGate {
  const known = seen.get(service.id)
  if (known !== undefined || seen.size >= servicesAheadMax) return known ?? open
  // Two concurrent writes can close a cycle that neither of them saw.
  seen.set(service.id, { state: 'failed', reason: 'the dependencies form a cycle' })
  const gate = startGateOf(view, service, spec, seen)
  seen.set(service.id, gate)
  return gate
}

function isHopeless(gate: StartGate): boolean {
  return gate.state === 'failed' || (gate.state === 'wait' && gate.isStuck === true)
}
