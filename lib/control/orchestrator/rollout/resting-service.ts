/** Recognises the services whose plan is certain to be empty, so that a deploy does not pay for planning all the others. */
import { channel } from 'node:diagnostics_channel'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { openCanaryOf } from '../../../model/tasks/canary.js'
import { instantReports } from '../../../model/tasks/reports.js'
import { hasEnded, isProven, trialFromMs } from '../../../model/tasks/rollout.js'
import { isSkipped } from '../../../model/tasks/short-runs.js'
import { stopOf } from '../../../protocol/store/resources/service/stopped.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { nodeIsLost } from '../../../scheduler/index.js'
import { mustLeave } from '../task-predicates.js'
import { policyOfSpec, settleMs } from './policy.js'

/** Receives the unstarted plan of each skipped service. Tests run it, and fail if it yields an operation or a timer. */
export const skippedPlans = channel(Symbol('skipped plans'))

/**
 * True if all replicas run the current version on usable nodes and have passed their monitor period, and the version is recorded
 * as working (proven).
 * A planner that acts on such a service, or sets a timer for it, must add its condition to `needsOnlyReplicas`.
 */
export function isResting(view: StoreView, service: Service, nowMs: number, reports = instantReports): boolean {
  // A steady replica has one healthy task and no other live one. A cohort is the tasks of one version, and a share is its part on
  // one node.
  const { unsteady, steadyCount, cohorts } = view.taskCounts(service.id)
  const spec = view.spec(service.id, service.specVersion)
  const cohort = cohorts.get(service.specVersion)
  if (spec === undefined || cohort === undefined || cohorts.size > 1 || unsteady.size > 0) return false
  if (steadyCount !== spec.mode.replicas || !needsOnlyReplicas(view, service, spec)) return false

  const policy = policyOfSpec(service, spec)
  let fromMs = trialFromMs(service, 0)
  for (const sinceMs of cohort.steadySince.keys()) fromMs = Math.max(fromMs, sinceMs)
  if (nowMs < fromMs + Math.max(policy.monitorMs, settleMs(policy))) return false
  // Every node must have reported on the whole monitor period, with no gap in which it could not observe a task.
  for (const share of cohort.shares.values()) {
    if (nodeIsLost(view, share) || mustLeave(view, share) || reports.gapsOn(share.node).size > 0) return false
    if (policy.monitorMs > 0 && reports.reportedUntilMs(share.node) < fromMs + policy.monitorMs) return false
  }
  return true
}

/** True for a replicated service that has no operation in progress, and whose plan depends on no other service. */
function needsOnlyReplicas(view: StoreView, service: Service, { mode, placement }: ResolvedServiceSpec): boolean {
  const { spec, rollout } = service
  if (mode.isGlobal || mode.job !== undefined) return false
  if (!isProven(service) || (rollout !== undefined && !hasEnded(rollout)) || openCanaryOf(service)) return false
  if (stopOf(view, service) || service.starting || service.cancelled || isSkipped(service) || service.parked || service.rebalance)
    return false
  return !(spec.dependsOn?.length || spec.preDeploy || spec.availability || placement.with || placement.apartFrom)
}
