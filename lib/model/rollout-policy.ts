/** How a service changes from one version to the next, and how many of its tasks must keep running meanwhile. */
import type { ServiceSpec } from './service.js'
import { invalid, number, object, oneOf, optional, wholeNumber } from './validate.js'

export type UpdateOrder = 'stop-first' | 'start-first'

export interface UpdatePolicy {
  /** Slots replaced at a time; 0: all. Default: one slot first, then as many as have run for `monitorMs`. */
  readonly parallelism?: number
  /** Milliseconds that a new task runs before the next slot is replaced. Default 0. */
  readonly delayMs?: number
  /** Default: 'start-first' if the cluster gives the task its ports and the task has no volume of its own. */
  readonly order?: UpdateOrder
  /** Default 'rollback': the whole service returns to its last good version. */
  readonly onFailure?: 'rollback' | 'pause' | 'continue'
  /** Milliseconds that a new task must run before its slot is done. Default 5,000. */
  readonly monitorMs?: number
  /** The part of all slots that may fail before `onFailure` applies, from 0 (default) to 1. */
  readonly maxFailureRatio?: number
  /** Milliseconds in which a started task must get healthy. Default 60,000, or as long as its health check allows. */
  readonly progressDeadlineMs?: number
}

/** `order`, `monitorMs` and `progressDeadlineMs` default to the update policy of the version that is restored. */
export interface RollbackPolicy extends Omit<UpdatePolicy, 'onFailure'> {
  /** Default 'pause'. A rollback never rolls back. */
  readonly onFailure?: 'pause' | 'continue'
}

export interface AvailabilityBudget {
  /** Updates, drains and moves stop a task only if at least this many slots keep running. */
  readonly minRunning: number
}

const dayMs = 86_400_000

/** The schemas of `update`, `rollback` and `availability` in a service spec. @internal */
export function rolloutSchemas(replicasMax: number) {
  const policy = (actions: readonly string[]) =>
    object({
      parallelism: optional(wholeNumber(0, replicasMax, 'slots at a time, 0 for all')),
      delayMs: optional(wholeNumber(0, dayMs, 'milliseconds')),
      order: optional(oneOf(['stop-first', 'start-first'])),
      onFailure: optional(oneOf(actions)),
      monitorMs: optional(wholeNumber(0, dayMs, 'milliseconds')),
      maxFailureRatio: optional(number(0, 1, 'the part of all slots that may fail')),
      progressDeadlineMs: optional(wholeNumber(1, dayMs, 'milliseconds')),
    })
  return {
    update: optional(policy(['rollback', 'pause', 'continue'])),
    rollback: optional(policy(['pause', 'continue'])),
    availability: optional(object({ minRunning: wholeNumber(0, replicasMax, 'tasks that keep running') })),
  }
}

/** Jobs run to completion, so only the other modes have rollouts. */
export function hasRollouts({ mode }: ServiceSpec): boolean {
  return typeof mode !== 'object' || !('job' in mode)
}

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
