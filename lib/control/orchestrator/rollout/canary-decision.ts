/**
 * Decides on the leader whether a canary (the first tasks of a new version) keeps waiting, fails or is promoted. The evidence is
 * the health of its tasks, and the request errors that the proxies have counted.
 *
 * The stage is `starting` until every chosen slot (replica) has a canary that has passed its trial, which means running for
 * `monitorMs`. It is then `watching` until an operator promotes it, or its `promote` time is over. The decision `watching` enters
 * that stage, while `waits` changes no stage. Canaries run beside the old tasks with start-first, and replace them with
 * stop-first.
 */

import { isContainer } from '../../../model/nodes/driver-abilities.js'
import { isFailing, isUnready } from '../../../model/spec/health.js'
import { type OpenCanary, periodOf, promotionAtMs, type VersionCounts } from '../../../model/tasks/canary.js'
import { promotionBlocker, trafficFault, trafficText } from '../../../model/tasks/canary-traffic.js'
import { trialFromMs } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import { taskText } from '../../../model/tasks/task-status.js'
import { isMeantToRun, isOver, isServing, mayFailForever, nodeIsGone } from '../task-predicates.js'
import type { Canaries } from './canary-tasks.js'
import { hasCanariesBeside, type RolloutContext } from './context.js'
import { nameOf, type RolloutFailure } from './failure.js'
import type { SlotSummary } from './slot-summary.js'
import { countsOutage } from './unobserved.js'

/** The sum of what the proxies have counted. It lives in the leader's memory, and the planner runs again when it changes. */
export interface CanaryTraffic extends VersionCounts {
  /** Identifies the window in which the requests were counted. A deploy, a resume or an outage begins a new one. */
  readonly period: string
  /** The leader's time when it asked the proxies. */
  readonly requestedAtMs: number
  /** Since when the counts have been enough to fail the canary. */
  readonly faultAtMs?: number
}

/** Takes a service id. Undefined until the proxies have been asked. */
export type TrafficOf = (service: string) => CanaryTraffic | undefined

export type CanaryDecision =
  | { readonly type: 'failed'; readonly failure: RolloutFailure }
  | { readonly type: 'watching'; readonly sinceMs: number; readonly reason?: string }
  | { readonly type: 'promoted'; readonly reason: string }
  | { readonly type: 'waits'; readonly reason: string }
  /** Nothing under way will give this slot a ready canary, so the rollout's deadline runs. */
  | { readonly type: 'stuck'; readonly task: Task | undefined }
  /** The evidence does not suffice. The rollout's deadline runs until it does. */
  | { readonly type: 'doubted'; readonly failure: RolloutFailure }

const noSlot = 'no slot is left for a canary'

export function decideCanary(
  context: RolloutContext,
  canary: OpenCanary,
  canaries: Canaries,
  summary: SlotSummary,
  counted: CanaryTraffic | undefined,
): CanaryDecision {
  const { service, spec, policy } = context
  // Ignore counts from an earlier window, and counts that may include errors caused by an outage.
  const traffic = counted?.period === periodOf(service) && !countsOutage(context) ? counted : undefined
  const tasks = canaries.slots.flatMap(({ task }) => task ?? [])
  const fault = traffic && trafficFault(traffic, canary.maxErrorRate)
  if (fault !== undefined) {
    // The errors may be the first sign of a container engine outage. Wait for the canaries' nodes, which would report that within
    // two heartbeats. `monitors(task, from, length)` is true until the task's node has reported on that whole interval: here, the
    // millisecond up to the fault.
    const atMs = isContainer(spec.task) ? traffic?.faultAtMs : undefined
    const unreported = atMs === undefined ? [] : tasks.filter((task) => isServing(task) && summary.monitors(task, atMs - 1, 1))
    if (unreported.length > 0) return { type: 'waits', reason: 'checks whether an outage has caused the errors of the canary' }
    return { type: 'failed', failure: { reason: fault, task: tasks[0] } }
  }
  // A policy that tolerates failures would let a crash loop go on for ever.
  for (const [slot, { reason, task }] of summary.failures)
    if (summary.failedAgain.has(slot))
      return { type: 'failed', failure: { task, reason: `${reason}; the canary has failed twice` } }
  const missing = canaries.slots.filter(({ task }) => task === undefined || !isServing(task) || isFailing(task))
  const [first] = missing
  const promotion = `waits for skein rollout promote ${spec.name}, or skein rollout abort ${spec.name}`
  if (first !== undefined) {
    const { task } = first
    // Once manual canaries have been ready, the decision stays with the operator, even if they stop serving, as during a database
    // outage.
    if (canary.stage === 'watching' && canary.promote === 'manual')
      return {
        type: 'waits',
        reason: `${promotion}; ${task && isUnready(task) ? `${nameOf(context, task)} is ${taskText(task)}` : 'a canary does not serve'}`,
      }
    // Keep waiting while anything is in progress: a canary is on its way, a broken old task makes way for one (`takenOver`), or
    // this plan creates one (`begun`). With stop-first, the next canary also waits until the last has passed its trial
    // (`settling`).
    const isMoving =
      missing.some((each) => isUnderWayIn(context, each, summary)) ||
      (!hasCanariesBeside(context) && summary.settling > 0) ||
      Boolean(canaries.takenOver?.size) ||
      canaries.begun.some(({ specVersion }) => specVersion === service.specVersion)
    return isMoving ? { type: 'waits', reason: startsText(canaries) } : { type: 'stuck', task }
  }
  // `port` is set until the new version has accepted a connection on its routed ports.
  if (context.port !== undefined && tasks.length > 0) return { type: 'waits', reason: context.port.why ?? startsText(canaries) }
  // The trial begins once the last canary runs, but not before the rollout's start, the version's first accepted connection, or
  // the last outage that hid its tasks (`unobserved`).
  const earliestMs = trialFromMs(service, Math.max(service.rollout?.startedAtMs ?? 0, service.unobserved?.atMs ?? 0))
  const sinceMs = tasks.reduce((latest, { observedAtMs }) => Math.max(latest, observedAtMs), earliestMs)
  // True until `periodMs` has passed and every canary's node has reported on it. Use `filter` rather than `some`, because
  // `monitors` also requests a report from each canary's node.
  const watches = (periodMs: number): boolean =>
    tasks.filter((task) => summary.monitors(task, sinceMs, periodMs)).length > 0 || summary.waitsUntil(sinceMs + periodMs)
  const isOnTrial = watches(policy.monitorMs)
  const isAbsent = tasks.length === 0
  if (canary.stage === 'starting') {
    if (isOnTrial) return { type: 'waits', reason: isAbsent ? noSlot : startsText(canaries) }
    return { type: 'watching', sinceMs, ...(isAbsent && { reason: noSlot }) }
  }
  // Undefined for a manual canary.
  const atMs = promotionAtMs(service, canary)
  if (atMs === undefined) return { type: 'waits', reason: isAbsent ? `${promotion}; ${noSlot}` : promotion }
  const after = `${Number(canary.promote) / 1000} s`
  const waits = { type: 'waits', reason: isAbsent ? noSlot : `watches the canary for ${after}` } as const
  if (watches(atMs - sinceMs) || isOnTrial) return waits
  if (isAbsent)
    return {
      type: 'doubted',
      failure: { reason: `${noSlot}; add a replica, or run skein rollout promote ${spec.name}` },
    }
  if (spec.routes === undefined)
    return { type: 'promoted', reason: `promoted after ${after}; without a route, no requests are counted` }
  // A new leader has no counts at first, and must not take that for a canary without errors.
  if (traffic === undefined || traffic.requestedAtMs < atMs) return waits
  const blocker = promotionBlocker(traffic, canary.maxErrorRate)
  if (blocker !== undefined) return { type: 'doubted', failure: { reason: blocker, task: tasks[0] } }
  return { type: 'promoted', reason: `promoted after ${after}; ${trafficText(traffic)}` }
}

/** True if the slot will get a ready canary or a failure without further help. */
function isUnderWayIn(context: RolloutContext, { slotState, task }: Canaries['slots'][number], summary: SlotSummary): boolean {
  // An earlier task of the slot is still stopping.
  if (slotState.slot.tasks.some((other) => !isMeantToRun(other) && !isOver(other) && !nodeIsGone(context.view, other)))
    return true
  if (task === undefined) return hasCanariesBeside(context)
  if (summary.isUnplaced(task)) return false
  // The node ends a task that keeps failing its health check, but not one that fails a readiness or report-only check.
  if (isServing(task)) return !mayFailForever(context.view, task)
  return (
    task.node === undefined || (task.observed !== task.desired && (hasCanariesBeside(context) || !summary.failed.has(task.slot)))
  )
}

function startsText({ slots: { length } }: Canaries): string {
  return `starts ${length === 1 ? '1 canary' : `${length} canaries`}`
}
