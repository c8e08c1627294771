/**
 * Fills in the defaults of a service's update or rollback policy, and computes from it how many slots (replicas) may be updated,
 * moved or stopped at once.
 */

import { testMonitorMs } from '../../../base/test-settings.js'
import { healthDeadlineMs, reportedDeadlineMs } from '../../../model/spec/health.js'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { specFields } from '../../../model/spec/spec-fields.js'
import { defaultMonitorMs } from '../../../model/tasks/rollout.js'
import type { UpdateOrder, UpdatePolicy } from '../../../model/tasks/rollout-policy.js'
import type { Task } from '../../../model/tasks/task.js'
import { activeOrderOf, activeRollbackPolicy } from '../../../model/tasks/update-order.js'
import { effectiveOrderOf } from '../../../protocol/store/resources/service/update-order.js'
import type { StoreView } from '../../../protocol/store/view.js'

export interface RolloutPolicy extends Required<Omit<UpdatePolicy, 'parallelism' | 'skipPortCheck' | 'canary'>> {
  /**
   * Undefined means exponential growth: one slot first, then as many at once as have been updated so far. Infinity means all at
   * once.
   */
  readonly parallelism: number | undefined
  readonly minRunning: number
  /** The spec sets `progressDeadlineMs`, so no health check extends it. */
  readonly isDeadlineExplicit: boolean
}

/** A shorter time fails programs that start slowly. A longer time leaves a stop-first slot down for longer. */
const defaultProgressDeadlineMs = 60_000
/** The part of the slots that may be interrupted at once by default. More is quicker, but takes more capacity away. */
const defaultInterruptedPart = 0.1

/** A task that is pending for this long has found no capacity. The scheduler runs right after the plan that creates a task. */
export const placementMs = 200

export function policyOf(view: StoreView, service: Service, spec: ResolvedServiceSpec): RolloutPolicy {
  return policyOfSpec(service, spec, effectiveOrderOf(view, service, spec))
}

/** The rollback policy applies until a rollback has ended, and the update policy at all other times. */
export function policyOfSpec(
  service: Pick<Service, 'spec' | 'rollout'>,
  spec: ResolvedServiceSpec,
  order = activeOrderOf(service, spec),
): RolloutPolicy {
  const { update = {}, availability } = service.spec
  const rollback = activeRollbackPolicy(service)
  const own: UpdatePolicy = rollback ?? update
  const rows = specFields[rollback === undefined ? 'update' : 'rollback'].fields
  const explicitDeadlineMs = own.progressDeadlineMs ?? update.progressDeadlineMs
  return {
    parallelism: own.parallelism === 0 ? Number.POSITIVE_INFINITY : own.parallelism,
    delayMs: own.delayMs ?? rows.delayMs.default,
    order,
    onFailure: own.onFailure ?? rows.onFailure.default,
    monitorMs: own.monitorMs ?? update.monitorMs ?? testMonitorMs ?? defaultMonitorMs,
    maxFailureRatio: own.maxFailureRatio ?? rows.maxFailureRatio.default,
    progressDeadlineMs: explicitDeadlineMs ?? Math.max(defaultProgressDeadlineMs, healthDeadlineMs(spec.task.health)),
    isDeadlineExplicit: explicitDeadlineMs !== undefined,
    minRunning: availability?.minRunning ?? 0,
  }
}

/** A stateless task collides with nothing on another node, so its replacement starts first unless the spec forbids that. */
export function orderAcrossNodes({ spec }: Pick<Service, 'spec'>, { task }: ResolvedServiceSpec): UpdateOrder {
  return task.selfFenceAfterMs === undefined ? (spec.update?.order ?? 'start-first') : 'stop-first'
}

/** The time that a starting task has to get healthy. */
export function timeToHealthMs({ progressDeadlineMs, isDeadlineExplicit }: RolloutPolicy, task: Task): number {
  return isDeadlineExplicit ? progressDeadlineMs : Math.max(progressDeadlineMs, reportedDeadlineMs(task))
}

/** Counts over the slots of a service. */
export interface PolicyCounts {
  readonly total: number
  /** Slots with a running task of any version. */
  readonly serving: number
  /** Slots that should run and do not. Slots that have failed, or that never found a node, are left out. */
  readonly down: number
  /** Slots that run and have a second task, which starts or stops. */
  readonly doubled: number
  /** Slots whose new task has not yet run for `settleMs`. */
  readonly settling: number
  /** Slots that have run the new version for `monitorMs`. */
  readonly done: number
}

/** How long a new task runs before its slot makes way for the next. A fixed parallelism does not wait for `monitorMs`. */
export function settleMs({ parallelism, monitorMs, delayMs }: RolloutPolicy): number {
  return parallelism === undefined ? Math.max(monitorMs, delayMs) : delayMs
}

/** How long an old task stays beside its running successor: for the whole monitoring, where that does not slow the rollout. */
export function overlapMs({ parallelism, monitorMs }: RolloutPolicy, total: number): number {
  return parallelism === undefined || parallelism >= total ? monitorMs : 0
}

/** The most slots that are interrupted, or moved, at once. */
function widthOf({ parallelism }: RolloutPolicy, total: number): number {
  return parallelism ?? Math.max(1, Math.floor(total * defaultInterruptedPart))
}

/** How many running tasks may be stopped now although no successor runs. Updates, drains and moves share this budget. */
export function stopsAllowed(policy: RolloutPolicy, { total, serving, down }: PolicyCounts): number {
  return Math.max(0, Math.min(widthOf(policy, total) - down, serving - policy.minRunning))
}

/** How many more slots may begin their update now. */
export function updatesAllowed(policy: RolloutPolicy, counts: PolicyCounts): number {
  const { down, doubled, settling, done } = counts
  const paced = (policy.parallelism ?? Math.max(1, done)) - down - doubled - settling
  return Math.max(0, policy.order === 'start-first' ? paced : Math.min(paced, movesAllowed(policy, counts)))
}

/** How many more tasks may begin to leave their node now. A move keeps the version, so nothing has to be monitored. */
export function movesAllowed(policy: RolloutPolicy, counts: PolicyCounts): number {
  const most = policy.order === 'start-first' ? widthOf(policy, counts.total) : stopsAllowed(policy, counts)
  return Math.max(0, most - counts.doubled)
}

/** True if so many slots have failed that `onFailure` applies. */
export function hasTooManyFailures({ onFailure, maxFailureRatio }: RolloutPolicy, failed: number, total: number): boolean {
  return onFailure !== 'continue' && failed > 0 && failed / Math.max(total, failed) > maxFailureRatio
}
