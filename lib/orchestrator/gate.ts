/**
 * The gate holds back a version's first task until the service's dependencies are ready and its pre-deploy task has succeeded.
 * Once the version has a task, the gate stays open: restarts and scaling never wait for another service. Pure.
 */

import type { Op } from '../model/command.js'
import { isFailing } from '../model/health.js'
import { type Dependency, resolveDependency } from '../model/order.js'
import { isUnderWay } from '../model/rollout.js'
import type { ResolvedServiceSpec, Service } from '../model/service.js'
import type { Task } from '../model/task.js'
import type { View } from '../store/view.js'
import { desiredOf } from './global.js'
import { preDeployGate } from './jobs/pre-deploy.js'
import { outcomeOf, type Run, runOf } from './jobs/run.js'
import { isSameProgram } from './program.js'

export type Gate =
  | { readonly state: 'open' }
  /** `isStuck`: nothing under way will open the gate. The planner must emit `ops`, which move the pre-deploy task along. */
  | { readonly state: 'wait'; readonly reason: string; readonly isStuck?: boolean; readonly ops?: readonly Op[] }
  | { readonly state: 'failed'; readonly reason: string; readonly task?: Task }

const open: Gate = { state: 'open' }

export function gateOf(view: View, service: Service, spec: ResolvedServiceSpec): Gate {
  const { dependsOn = [], preDeploy } = service.spec
  if (dependsOn.length === 0 && preDeploy === undefined) return open
  // A rollback restores a version that has passed the gate before.
  if (service.rollout?.rollback !== undefined) return open
  if (desiredOf(view, spec) === 0 || hasPassed(view, service, spec)) return open
  const gates = dependsOn.map(resolveDependency).map((dependency) => {
    const gate = dependencyGate(view, dependency)
    const isHopeless = gate.state === 'failed' || (gate.state === 'wait' && gate.isStuck)
    return isHopeless && !dependency.required ? open : gate
  })
  return (
    gates.find(({ state }) => state === 'failed') ?? gates.find(({ state }) => state === 'wait') ?? preDeployGate(view, service)
  )
}

function hasPassed(view: View, service: Service, spec: ResolvedServiceSpec): boolean {
  const isCurrent = (specVersion: number): boolean => isSameProgram(view, service, spec, specVersion)
  const { cohorts, unsteady } = view.census(service.id)
  if ([...cohorts.keys()].some(isCurrent)) return true
  for (const slot of unsteady) {
    for (const task of view.tasksOfSlot(service.id, slot)) if (isCurrent(task.specVersion)) return true
  }
  return false
}

/** A condition must hold for every slot of the dependency's current version, as in Compose. */
function dependencyGate(view: View, { service: name, condition }: Required<Dependency>): Gate {
  const other = view.serviceByName(name)
  if (other === undefined) return { state: 'wait', reason: `waits for ${name}, which does not exist`, isStuck: true }
  const run = runOf(view, other)
  if (run === undefined) return { state: 'wait', reason: `waits for the first run of ${name}` }
  const [task] = run.failed
  if (task !== undefined) return { state: 'failed', reason: `its dependency ${name} failed: ${task.message}`, task }
  if (condition === 'service_completed_successfully') return completionGate(run)
  // A task with a health check stays `starting` until it is healthy.
  const startingCounts = condition === 'service_started' && run.spec.task.health !== undefined
  const isUp = (task: Task): boolean =>
    task.observed === 'running'
      ? condition === 'service_started' || !isFailing(task)
      : startingCounts && task.observed === 'starting'
  const isMet =
    run.waiting.length === 0 && run.active.every(({ occupancy }) => occupancy.state === 'filled' && isUp(occupancy.task))
  // The dependency's new version may still be rolled back.
  const isRolling = isUnderWay(other.rollout)
  if (isMet && !isRolling) return open
  const { failures, pendingCount } = view.census(other.id)
  const isTroubled =
    other.rollout?.phase === 'paused' ||
    pendingCount > 0 ||
    [...failures].some(({ specVersion }) => specVersion === other.specVersion)
  const reason = `waits for ${name} to ${condition === 'service_started' ? 'start' : 'be healthy'}`
  return { state: 'wait', reason, ...(isTroubled && !isRolling && { isStuck: true }) }
}

function completionGate(run: Run): Gate {
  const { name, restart } = run.spec
  if (outcomeOf(run).state === 'succeeded') return open
  if (restart.when !== 'any') return { state: 'wait', reason: `waits for ${name} to complete` }
  return { state: 'failed', reason: `its dependency ${name} always restarts and never completes; make ${name} a job` }
}
