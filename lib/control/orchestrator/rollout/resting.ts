/**
 * Keeps planning cheap for large services. Resting slots (replicas) run steadily and may stay on their nodes, so they are only
 * counted. Only the other, restless slots are read one by one. The counts come from the store's index, in which a cohort is a
 * service's tasks of one version, and a share is the part of a cohort on one node.
 */

import { hasEnded, trialFromMs } from '../../../model/tasks/rollout.js'
import {
  type NodeVersionTasks,
  sharesOf,
  steadyTaskOf,
  type TaskCounts,
} from '../../../protocol/store/resources/task/task-counts.js'
import { nodeIsLost } from '../../../scheduler/index.js'
import { slotAt } from '../slots.js'
import { mustLeave } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import { restoresSingleRun } from './completed-runs.js'
import type { RolloutContext } from './context.js'

/** The steady slots whose tasks may stay on their nodes. */
export interface RestingSlots {
  readonly count: number
  /** New slots that need nothing from the plan. They are not part of `count`. */
  readonly newCount: number
  /** The shares whose tasks do not match the current spec. */
  readonly outdated: readonly NodeVersionTasks[]
  readonly outdatedCount: number
  /** The number of current tasks by the time at which they began to run. Only times within the monitoring or the delay. */
  readonly recent: ReadonlyMap<number, number>
  /** The nodes that may have one of these tasks in its monitor period. `recent` does not say which task runs where. */
  readonly witnesses: readonly string[]
  /** The witness whose last report is the oldest. */
  readonly slowest?: string | undefined
}

export const noneResting: RestingSlots = {
  count: 0,
  newCount: 0,
  outdated: [],
  outdatedCount: 0,
  recent: new Map(),
  witnesses: [],
}

/** A node whose reports are older than this is not merely between two heartbeats. */
const laggingMs = 3_000

/** `restless` lists the other slots, ascending. The cost grows with their number and with the nodes, not with the replicas. */
export function surveyOf(context: RolloutContext): { readonly resting: RestingSlots; readonly restless: Uint32Array } {
  const { view, service, freshness, policy, nowMs, reports } = context
  const taskCounts = view.taskCounts(service.id)
  // `unsteady` slots are starting, stopping or failing. `eventful` leaves out the new ones, whose first task does not run yet.
  const read = isStable(context, taskCounts) ? taskCounts.eventful : taskCounts.unsteady
  const restless = [...read.unordered]
  const newCount = taskCounts.unsteady.size - read.size
  const resting = { count: 0, newCount, outdated: [] as NodeVersionTasks[], outdatedCount: 0, recent: new Map<number, number>() }
  const witnesses = witnessesOf(context, taskCounts)
  const [slowest] = witnesses.toSorted((a, b) => reports.reportedUntilMs(a) - reports.reportedUntilMs(b))
  const knownUntilMs = slowest === undefined ? nowMs : Math.min(nowMs, reports.reportedUntilMs(slowest))
  const recentFromMs = knownUntilMs - Math.max(policy.monitorMs, policy.delayMs)
  const record = (sinceMs: number, count: number): void => {
    if (sinceMs > recentFromMs) resting.recent.set(sinceMs, (resting.recent.get(sinceMs) ?? 0) + count)
  }
  for (const { shares, steadySince } of taskCounts.cohorts.values()) {
    const others: NodeVersionTasks[] = []
    for (const share of shares.values()) {
      // After a rollback to a version that runs only once, a slot may turn out to have finished already.
      const mayEnd = restoresSingleRun(service) && !freshness.isCurrent(share)
      if (mayEnd || nodeIsLost(view, share) || mustLeave(view, share) || context.ranking.hasGapsOn(share.node)) {
        for (const slot of share.steady.unordered) restless.push(slot)
        others.push(share)
        continue
      }
      resting.count += share.steady.size
      if (freshness.isCurrent(share)) continue
      resting.outdated.push(share)
      resting.outdatedCount += share.steady.size
      others.push(share)
    }
    if (others.length === shares.size || ![...steadySince.keys()].some((sinceMs) => sinceMs > recentFromMs)) continue
    // Start times are indexed by cohort, so add all of them, and subtract those of the outdated and restless shares.
    for (const [sinceMs, count] of steadySince) record(sinceMs, count)
    for (const { steady } of others)
      for (const slot of steady) record(steadyTaskOf(slotAt(view, service.id, slot).tasks)?.observedAtMs ?? 0, -1)
  }
  return { resting: { ...resting, witnesses, slowest }, restless: new Uint32Array(restless).sort() }
}

/**
 * The nodes whose reports are still needed to confirm a monitor period. Individual tasks are read only for a lagging node, which
 * must not hold up a rollout if they have all passed that period.
 */
function witnessesOf(
  { view, service, freshness, policy, reports, nowMs }: RolloutContext,
  { cohorts }: TaskCounts,
): readonly string[] {
  const endOf = (sinceMs = 0): number => trialFromMs(service, sinceMs) + policy.monitorMs
  const witnesses: string[] = []
  for (const { shares, steadySince } of cohorts.values()) {
    let newestMs = 0
    for (const sinceMs of steadySince.keys()) newestMs = Math.max(newestMs, sinceMs)
    for (const share of shares.values()) {
      const untilMs = reports.reportedUntilMs(share.node)
      if (untilMs >= endOf(newestMs) || share.steady.size === 0 || nodeIsLost(view, share) || !freshness.isCurrent(share))
        continue
      const isOpen = (slot: number): boolean => untilMs < endOf(steadyTaskOf(slotAt(view, service.id, slot).tasks)?.observedAtMs)
      if (nowMs - untilMs < laggingMs || [...share.steady.unordered].some(isOpen)) witnesses.push(share.node)
    }
  }
  return witnesses
}

/** True if no task is to be replaced. No budget then depends on the new slots, and they only wait for their nodes. */
function isStable({ view, service, freshness }: RolloutContext, taskCounts: TaskCounts): boolean {
  const { newByVersion } = taskCounts
  if (newByVersion.size !== 1 || !newByVersion.has(service.specVersion) || service.rebalance?.state === 'moving') return false
  if (service.rollout !== undefined && !hasEnded(service.rollout)) return false
  for (const share of sharesOf(taskCounts))
    if (share.meantToRun > 0 && (nodeIsLost(view, share) || mustLeave(view, share) || !freshness.isCurrent(share))) return false
  return true
}

/** From each outdated share, the lowest `count` slots that `accepts` takes. The lowest `count` overall are among them. */
export function* restingOutdated(
  { view, service }: RolloutContext,
  { outdated }: RestingSlots,
  count: number,
  accepts: (slotState: SlotState) => boolean,
): Generator<SlotState> {
  for (const { steady } of outdated) {
    let left = count
    for (const number of steady) {
      if (left <= 0) break
      const slot = slotAt(view, service.id, number)
      const task = steadyTaskOf(slot.tasks)
      const slotState = task && ({ slot, occupancy: { state: 'filled', task } } as const)
      if (slotState === undefined || !accepts(slotState)) continue
      left--
      yield slotState
    }
  }
}
