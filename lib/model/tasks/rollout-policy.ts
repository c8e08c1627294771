/**
 * How a service changes from one version to the next, and how many of its tasks must keep running meanwhile. A slot is one
 * replica, such as `web.2`, whose task a rollout replaces.
 */

import type { ServiceMode } from '../spec/mode.js'
import type { CanaryPolicy } from './canary.js'

/** Whether a rollout stops the old task or starts the new one first. */
export type UpdateOrder = 'stop-first' | 'start-first'

/** The pace and order in which a rollout replaces tasks, and what it does when they fail. */
export interface UpdatePolicy {
  /** Slots replaced at a time; 0: all. Default: one slot first, then as many as have run for `monitorMs`. */
  readonly parallelism?: number
  /** Milliseconds that a new task runs before the next slot is replaced. Default 0. */
  readonly delayMs?: number
  /**
   * Whether the new task starts before the old task stops. Default: 'start-first' if the cluster gives the task its ports and
   * the task has no volume of its own; a rollback follows the restored version's `update`.
   */
  readonly order?: UpdateOrder
  /** What follows a failure. With 'rollback', the whole service returns to its last good version. Default 'rollback'. */
  readonly onFailure?: 'rollback' | 'pause' | 'continue'
  /**
   * Milliseconds that a new task must run before its slot is done. Default: 5,000; a rollback follows the restored version's
   * `update`.
   */
  readonly monitorMs?: number
  /** The fraction of all slots that may fail before `onFailure` applies, from 0 (default) to 1. */
  readonly maxFailureRatio?: number
  /**
   * Milliseconds in which a started task must get healthy, and then accept a connection on its routed ports. Default: 60,000, or as
   * long as its health check allows; a rollback follows the restored version's `update`.
   */
  readonly progressDeadlineMs?: number
  /** Accepts a new version even if its routed ports accept no connections, for example when only an elected task listens. Default false. */
  readonly skipPortCheck?: boolean
  /** Tries each new version on a few tasks and a share of the requests, before it replaces the others. */
  readonly canary?: CanaryPolicy
}

/** `order`, `monitorMs` and `progressDeadlineMs` default to the update policy of the version that is restored. */
export interface RollbackPolicy extends Omit<UpdatePolicy, 'onFailure' | 'skipPortCheck' | 'canary'> {
  /** What follows a failure. A rollback never rolls back. Default 'pause'. */
  readonly onFailure?: 'pause' | 'continue'
}

/** How many tasks must keep running during planned stops, such as a drain. */
export interface AvailabilityBudget {
  /** Updates, drains and moves stop a task only if at least this many slots keep running. */
  readonly minRunning: number
}

/** Jobs run to completion, so only the other modes have rollouts. */
export function hasRollouts({ mode }: { readonly mode?: ServiceMode }): boolean {
  return typeof mode !== 'object' || !('job' in mode)
}
