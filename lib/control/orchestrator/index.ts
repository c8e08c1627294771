/**
 * The orchestrator runs on the leader and turns service specs into tasks: it scales, restarts, updates, evicts and cleans up.
 * Each planner is a pure function from the stored state to a list of operations. Once a plan is applied, planning again yields
 * nothing. `reconciler.ts` is the loop that executes the plans, and the only file with timers and promises.
 *
 * Source: Docker Swarm's orchestrators, restart supervisor, enforcer and reaper, as functions instead of loops with timers in
 * memory.
 *
 * May import: base, model, store (the view), scheduler. Must never know: links to nodes, drivers.
 * @module
 */
export { decideCount, type ScalingHistory } from './autoscale/decide.js'
export type { ServiceLoad } from './autoscale/recommend.js'
export { countOp, scalableOf, wakeOps } from './autoscale/scalable.js'
export { blockedUpdateReason } from './blocked-update.js'
export { planEnforcement } from './enforcer.js'
export { fencedAfterMs, type NodeSilence } from './fencing.js'
export { desiredOf, isIdle, isSuspended } from './global.js'
export { startedTasksOf } from './jobs/migration.js'
export { planJobRuns } from './jobs/plan-runs.js'
export { cancelledPreDeployOf } from './jobs/pre-deploy.js'
export { outcomeOf, runOf } from './jobs/run.js'
export { upcomingMs } from './jobs/schedule.js'
export { redeployOps, retryFailedOps } from './new-try.js'
export type { Planner } from './plan.js'
export { missedForMs, planReaping } from './reaper.js'
export { planRebalances, rebalancePlanOf, rejectBusyRebalance } from './rebalance/plan-rebalances.js'
export { Reconciler } from './reconciler.js'
export { planServices } from './replicated.js'
export { type ArrivingTask, arrivalOps, arrivalsOf } from './rollout/arrivals.js'
export type { CanaryTraffic, TrafficOf } from './rollout/canary-decision.js'
export { skipsRestoredRun } from './rollout/completed-runs.js'
export { drainOps, rejectDrainOverBudget, rejectUpdateOverBudget } from './rollout/drain.js'
export { type DryRunOptions, dryRun, dryRunDrain, type EvictedService } from './rollout/dry-run.js'
export { policyOf } from './rollout/policy.js'
export { opsAfterProbe, type PortProbe, portProbeOf } from './rollout/port-probe.js'
export { withPresentSecrets } from './rollout/present-secrets.js'
export { restoredSpec } from './rollout/restored-spec.js'
export { promotionOps, requestedAbort, requestedRollback } from './rollout/rollback.js'
export { shutdownProgress } from './rollout/shutdown.js'
export { planShortages } from './shortage.js'
export { exhaustedTask, slotEnd } from './slot-end.js'
export type { StartGate } from './start-condition-state.js'
export { completionGate, dependencyUpdateGate, pendingMigrationsOf, startGateOf } from './start-conditions.js'
export { dependenciesIn, startOps } from './stopping.js'
export { scaleDownWarnings } from './stops/member-scale.js'
export { isAway, isNodeAway, unreadyTasksOf } from './task-predicates.js'
export { isCurrent } from './update.js'
export { awaitsPredecessor, delayText, parkedText, waitsFor } from './waiting.js'
