/**
 * Plans the tasks of replicated and global services on the leader. One pure function handles scaling, restarts, lost nodes,
 * rollouts and drains, because they all act on the same slots (numbered replicas). It decides which slots exist (`layoutOf`),
 * then which tasks to replace (`steer`), and finally which tasks to create or stop (`SlotFiller`).
 * Source: SwarmKit's replicated orchestrator.
 */

import { earlier } from '../../base/clock.js'
import type { Service } from '../../model/spec/service.js'
import { openCanaryOf } from '../../model/tasks/canary.js'
import { cancellationOf } from '../../model/tasks/job-run.js'
import { instantReports, withoutAssumptions } from '../../model/tasks/reports.js'
import { isUnderWay, wasUnobserved } from '../../model/tasks/rollout.js'
import { isSkipped } from '../../model/tasks/short-runs.js'
import { groupOf } from '../../protocol/store/resources/routed/groups.js'
import { portWaitOf } from '../../protocol/store/resources/service/port-wait.js'
import { stopOf } from '../../protocol/store/resources/service/stopped.js'
import type { StoreView } from '../../protocol/store/view.js'
import { parkingOps } from './autoscale/parking.js'
import { type NodeSilence, noSilence } from './fencing.js'
import { SlotFiller } from './fill.js'
import { planJob } from './jobs/plan-job.js'
import { layoutOf, type SlotLayout } from './layout.js'
import { inSteps, leftoversOf, type PlanStep } from './plan.js'
import { type CanaryTraffic, decideCanary, type TrafficOf } from './rollout/canary-decision.js'
import { canariesOf } from './rollout/canary-tasks.js'
import type { RolloutContext } from './rollout/context.js'
import { decideRollout, type Steering } from './rollout/decision.js'
import { planDrains, strandedOps } from './rollout/drain.js'
import { planProof } from './rollout/proof.js'
import { nextMoves, noMoves } from './rollout/replacement.js'
import { isResting, skippedPlans } from './rollout/resting-service.js'
import { SlotSummary } from './rollout/slot-summary.js'
import { trialOf, trialOps } from './rollout/trial-slots.js'
import { unobservedOps } from './rollout/unobserved.js'
import { reportWaitOf } from './shrink.js'
import { passesDependencies, startGateAt, startGateOf } from './start-conditions.js'
import { planCancelled, planSkipped, planStarted, planStopped } from './stopping.js'
import { TaskRanking } from './stops/task-ranking.js'
import { TaskFreshness } from './update.js'

/** Plans each service in turn, then ends overdue drains and removes the tasks of services that are gone. */
export function* planServices(
  view: StoreView,
  nowMs: number,
  silence: NodeSilence = noSilence,
  traffic?: TrafficOf,
): Generator<PlanStep, void> {
  // The tables do not have this pass's stops yet, so only one service of each group changes its tasks. That triggers the next pass.
  const changedGroups = new Set<string>()
  function* planFully(service: Service): Generator<PlanStep, void> {
    const { id } = service
    const [first] = groupOf(view, service) ?? []
    if (first !== undefined && changedGroups.has(first.id)) return
    for (const step of planService(view, service, nowMs, silence, layoutOf, traffic?.(id))) {
      if (first !== undefined && step.ops.some(({ op }) => op.startsWith('tasks.'))) changedGroups.add(first.id)
      yield step
    }
    yield* planDependenciesMet(view, id)
    yield* planStarted(view, id)
  }
  // Copy the ids first. The view may change between steps, and no service may be planned twice.
  for (const id of Array.from(view.services(), (service) => service.id)) {
    const service = view.service(id)
    if (service === undefined) continue
    // A resting service runs steadily, so its plan would be empty. Tests subscribe to `skippedPlans` to verify that.
    if (!isResting(view, service, nowMs, silence.reports)) yield* planFully(service)
    else if (skippedPlans.hasSubscribers) skippedPlans.publish(planFully(service))
  }
  yield* planDrains(view, nowMs)
  for (const some of leftoversOf(view)) {
    const tasks = some.filter(({ desired }) => desired !== 'remove').map(({ handle }) => handle)
    yield { ops: tasks.length > 0 ? [{ op: 'tasks.desire', tasks, desired: 'remove' }] : [], wakeAtMs: undefined }
  }
}

/**
 * Records that the service's `dependsOn` conditions were met for this task template, so that a later migration blocks neither its
 * restarts nor its runs.
 */
function* planDependenciesMet(view: StoreView, id: string): Generator<PlanStep, void> {
  const service = view.service(id)
  if (!service?.spec.dependsOn?.length || service.hasPassed || service.stopped) return
  const { specVersion } = service
  const spec = view.spec(id, specVersion)
  if (spec !== undefined && passesDependencies(view, service, spec))
    yield { ops: [{ op: 'service.passed', id, specVersion }], wakeAtMs: undefined }
}

/**
 * Plans one service. The last step carries all operations. Earlier steps only read, so that a large service does not block the
 * event loop. A task that changes between steps is treated as if it had changed just after the plan.
 */
export function* planService(
  view: StoreView,
  service: Service,
  nowMs: number,
  silence: NodeSilence,
  readLayout = layoutOf,
  traffic?: CanaryTraffic,
): Generator<PlanStep, void> {
  const spec = view.spec(service.id, service.specVersion)
  if (spec === undefined) return
  if (stopOf(view, service) !== undefined) return yield* planStopped(view, service)
  if (cancellationOf(service) !== undefined) return yield* planCancelled(view, service, spec, nowMs)
  if (spec.mode.job !== undefined) return yield* planJob(view, service, nowMs, silence)
  if (isSkipped(service)) return yield* planSkipped(view, service, spec, nowMs)
  const { reports: allReports = instantReports } = silence
  // A new leader assumes that nodes had reported until shortly before its term, unless an outage has hidden this version's tasks.
  const reports = wasUnobserved(service) ? withoutAssumptions(allReports) : allReports
  const ranking = new TaskRanking(view, service, nowMs, reports)
  // Whether the current version may start, or must wait for a dependency or its pre-deploy task.
  const gate = startGateAt(startGateOf(view, service, spec), nowMs)
  const baseContext: RolloutContext = {
    view,
    service,
    spec,
    nowMs,
    gate,
    canary: openCanaryOf(service),
    port: portWaitOf(view, service),
    policy: ranking.policy,
    ranking,
    reports,
    freshness: new TaskFreshness(view, service, spec),
  }
  // The trial names the slots that try an update's new version until it has succeeded in one.
  const context = { ...baseContext, trial: yield* trialOf(baseContext) }
  const layout = yield* readLayout(context)
  const { moves, decision, surplus = [] } = yield* steer(context, layout, silence, traffic)
  const filler = new SlotFiller(context, silence, moves)
  for (const task of [...layout.surplus, ...surplus]) filler.changes.remove(task)
  yield* inSteps(layout.slotStates, (slotState) => filler.fill(slotState))
  // Discard the plan if the service was changed or removed meanwhile. That change triggers another pass.
  if (view.service(service.id) !== service) return
  // The rollout has failed. Only its pause or rollback is written.
  if (decision.isHalted) return yield decision
  const gateOps = (gate.state === 'wait' && service.rollout?.phase !== 'paused' && gate.ops) || []
  // Besides the task changes, this records outages that hid tasks, the trial slots, the rollout's status, the pre-deploy job,
  // removed slots that keep their data (parking), and tasks that a drain stops without a replacement (stranded).
  yield {
    ops: [
      ...unobservedOps(context),
      ...trialOps(context),
      ...decision.ops,
      ...gateOps,
      ...parkingOps(context, layout.surplus),
      ...strandedOps(view, moves.stranded),
      ...filler.changes.ops(service.id, service.specVersion),
    ],
    wakeAtMs: [
      decision.wakeAtMs,
      filler.wakeAtMs,
      layout.undecidedUntilMs,
      gate.state === 'wait' ? gate.untilMs : undefined,
    ].reduce(earlier),
  }
}

/**
 * Chooses the replacements that begin and end now, and decides whether the rollout continues. Outside a rollout, it records when
 * the current version has proved stable.
 */
function* steer(
  context: RolloutContext,
  { slotStates, resting, undecidedUntilMs }: SlotLayout,
  silence: NodeSilence,
  traffic: CanaryTraffic | undefined,
): Generator<PlanStep, Steering> {
  const summary = new SlotSummary(context, resting)
  yield* inSteps(slotStates, (slotState) => summary.add(slotState))
  const { canary } = context
  if (undecidedUntilMs !== undefined) summary.unobserved ??= reportWaitOf(context.ranking)?.reason
  const canaries = canary && (yield* canariesOf(context, canary, slotStates, summary))
  // Replace nothing while a scale-down is undecided, because the slot might be removed.
  const usual = summary.waitsUntil(undecidedUntilMs ?? 0) ? noMoves : nextMoves(context, summary, resting)
  const moves = canaries
    ? {
        ...usual,
        begun: [...usual.begun, ...canaries.begun],
        stopped: [...usual.stopped, ...canaries.stopped],
        takenOver: canaries.takenOver,
      }
    : usual
  const decision = isUnderWay(context.service.rollout)
    ? decideRollout(
        context,
        summary,
        moves,
        silence,
        canaries && decideCanary(context, canary, { ...canaries, begun: moves.begun }, summary, traffic),
      )
    : { ...planProof(context, summary, silence), isHalted: false }
  return { moves, surplus: canaries?.surplus, decision: { ...decision, wakeAtMs: earlier(decision.wakeAtMs, summary.wakeAtMs) } }
}
