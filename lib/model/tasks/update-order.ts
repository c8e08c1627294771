/**
 * Chooses between start-first and stop-first for a service's updates. `selfFenceAfterMs` marks a task that must never run twice,
 * so such a task always stops first.
 */

import type { ResolvedServiceSpec, Service, ServiceSpec } from '../spec/service.js'
import { claimsOfTask } from '../traffic/port.js'
import type { UpdateOrder, UpdatePolicy } from './rollout-policy.js'

export function updateOrderOf(spec: ServiceSpec, resolved: ResolvedServiceSpec): UpdateOrder {
  return activeOrderOf({ spec }, resolved)
}

/** The order of the rollback that is under way, or else of updates. */
export function activeOrderOf(
  service: Pick<Service, 'spec' | 'rollout'>,
  { task }: ResolvedServiceSpec,
  usualOrder = defaultOrder(task),
): UpdateOrder {
  if (task.selfFenceAfterMs !== undefined) return 'stop-first'
  return activeRollbackPolicy(service)?.order ?? service.spec.update?.order ?? usualOrder
}

/** Undefined unless a rollback is under way. */
export function activeRollbackPolicy({ spec, rollout }: Pick<Service, 'spec' | 'rollout'>): UpdatePolicy | undefined {
  if (rollout?.rollback === undefined || rollout.phase === 'rolled-back') return undefined
  return rollout.rollback.policy ?? spec.rollback ?? {}
}

/**
 * The old and the new task of a replica may overlap only if they cannot collide. A task without `ports` may listen on a port of
 * its own choice.
 */
export function defaultOrder(task: ResolvedServiceSpec['task']): UpdateOrder {
  return (task.ports ?? []).length > 0 && !holdsVolumeOrHostPort(task) ? 'start-first' : 'stop-first'
}

export function holdsVolumeOrHostPort(task: ResolvedServiceSpec['task']): boolean {
  return claimsOfTask(task).length > 0 || hasOwnVolume(task)
}

/** True if the task can write to storage that outlives it. */
export function hasOwnVolume({ mounts = [] }: ResolvedServiceSpec['task']): boolean {
  return mounts.some((mount) => mount.type !== 'tmpfs' && mount.source !== undefined && mount.readOnly !== true)
}
