/** Checks the policies of rollouts against the rest of a spec. */

import { hasRollouts } from './rollout-policy.js'
import type { ServiceSpec } from './service.js'
import { invalid } from './validate.js'

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC if a policy or the budget contradicts the rest of the spec */
export function refuseContradictoryRollout(spec: ServiceSpec): void {
  for (const key of ['update', 'rollback', 'availability'] as const) {
    if (spec[key] === undefined || hasRollouts(spec)) continue
    throw invalid(key, `a job runs to completion and has no rollouts; leave ${key} out, or use mode { replicas }`, undefined)
  }
  for (const key of ['update', 'rollback'] as const) {
    if (spec[key]?.order !== 'start-first' || spec.task.selfFenceAfterMs === undefined) continue
    throw invalid(`${key}.order`, 'expected stop-first, because a task with selfFenceAfterMs must never run twice', 'start-first')
  }
  const { mode = { replicas: 1 }, availability: { minRunning } = { minRunning: 0 } } = spec
  // Scaling to zero switches a service off, and needs no change to its budget.
  if (typeof mode !== 'object' || !('replicas' in mode) || mode.replicas === 0 || minRunning <= mode.replicas) return
  const words = `expected a whole number from 0 to ${mode.replicas} (mode.replicas), got ${minRunning}`
  throw invalid('availability.minRunning', words, minRunning)
}
