/** Validates a spec's `update`, `rollback` and `availability` (its disruption budget) against the rest of the spec. */

import { canaryCountOf } from '../../tasks/canary.js'
import { hasRollouts } from '../../tasks/rollout-policy.js'
import { updateOrderOf } from '../../tasks/update-order.js'
import { invalidSpecError } from '../../validate.js'
import type { ResolvedServiceSpec, ServiceSpec } from '../service.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if a policy or the budget contradicts the rest of the spec */
export function rejectContradictoryRollout(spec: ServiceSpec): void {
  for (const key of ['update', 'rollback', 'availability'] as const) {
    if (spec[key] === undefined || hasRollouts(spec)) continue
    throw invalidSpecError(
      key,
      `a job runs to completion and has no rollouts; leave ${key} out, or use mode { replicas }`,
      undefined,
    )
  }
  for (const key of ['update', 'rollback'] as const) {
    if (spec[key]?.order !== 'start-first' || spec.task.selfFenceAfterMs === undefined) continue
    throw invalidSpecError(
      `${key}.order`,
      'expected stop-first, because a task with selfFenceAfterMs must never run twice',
      'start-first',
    )
  }
  if (spec.autoscale !== undefined) return
  const { mode = { replicas: 1 }, availability: { minRunning } = { minRunning: 0 } } = spec
  // Scaling to zero switches a service off, and needs no change to its budget.
  if (typeof mode !== 'object' || !('replicas' in mode) || mode.replicas === 0 || minRunning <= mode.replicas) return
  const message = `expected a whole number from 0 to ${mode.replicas} (mode.replicas), got ${minRunning}`
  throw invalidSpecError('availability.minRunning', message, minRunning)
}

/**
 * Canaries are the tasks that try a new version first, on `percent` of the HTTP requests.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if the service cannot give its canaries that share
 */
export function rejectImpossibleCanary(spec: ServiceSpec, resolved: ResolvedServiceSpec): void {
  const { canary } = spec.update ?? {}
  if (canary?.percent === undefined) return
  const at = 'update.canary.percent'
  if (resolved.routes === undefined)
    throw invalidSpecError(
      at,
      'is a share of requests, and the service has no route; add a route, or leave percent out',
      canary.percent,
    )
  const slots = resolved.mode.isGlobal ? Number.POSITIVE_INFINITY : resolved.mode.replicas
  // With 0 percent, old tasks must serve every request, so at least one of them has to keep running.
  if (canary.percent > 0 || slots === 0 || canaryCountOf(canary, slots) < slots) return
  if (updateOrderOf(spec, resolved) === 'start-first') return
  const message =
    'is 0, so no task would serve: the update is stop-first, and every replica would be a canary; use fewer canaries, or update.order start-first'
  throw invalidSpecError(at, message, 0)
}
