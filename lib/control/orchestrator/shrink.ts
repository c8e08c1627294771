/**
 * Chooses which slots (replicas) to keep when a service is scaled down.
 * Source: SwarmKit's replicated/slot.go, and the preference of Kubernetes' ReplicaSets for old pods.
 */

import { sumBy } from '../../base/values/sum.js'
import { defaultClusterSettings } from '../../model/cluster.js'
import type { Service } from '../../model/spec/service.js'
import { assumedReportAgeMs, awaitsReport } from '../../model/tasks/reports.js'
import { hasFailed, settledMs, type Task } from '../../model/tasks/task.js'
import { hasSlotData } from './autoscale/parking.js'
import { emptyStep, inSteps, type PlanStep } from './plan.js'
import type { RolloutContext } from './rollout/context.js'
import { type Slot, viableTasks } from './slots.js'
import { workingMembersOf } from './stops/member-scale.js'
import { type TaskRanking, taskTier } from './stops/task-ranking.js'
import { nodeUnreported, waitText } from './stops/uncertainty.js'
import { isServing } from './task-predicates.js'
import type { SlotState } from './update.js'

/**
 * A broken process exits soon after it starts. For this long after a service changes, a scale-down does not choose between newly
 * started tasks, because it might keep a task that is about to fail. A larger value delays scale-downs. With a smaller value, a
 * busy host reports the failure too late.
 */
export const provenMs = 2_000

/** A short stall must not decide which data is deleted. By default, a node that is silent for this long is down. */
const reportWaitWithDataMs = 60_000

export interface RetainedSlots {
  readonly slotStates: readonly SlotState[]
  /** All slots are kept until this time or until a task changes, because it is not yet known which tasks are stable. */
  readonly undecidedUntilMs: number | undefined
}

/**
 * Returns the slots to keep, sorted by number. The least valuable slots are removed first, and among equals those on the most
 * crowded nodes, with the highest numbers. With `binpack`, the nodes with the fewest slots are emptied first.
 * @param taken The occupied slots, sorted by number.
 */
export function* retainedSlotsOf(context: RolloutContext, taken: readonly SlotState[]): Generator<PlanStep, RetainedSlots> {
  const { service, spec, nowMs } = context
  const { replicas } = spec.mode
  if (taken.length <= replicas) return { slotStates: taken, undecidedUntilMs: undefined }
  if (replicas === 0) return { slotStates: [], undecidedUntilMs: undefined }
  const wait = reportWaitOf(context.ranking)
  if (wait !== undefined) return { slotStates: taken, undecidedUntilMs: wait.untilMs }
  const members = new Set(
    workingMembersOf(
      context.ranking,
      taken.map(({ slot }) => slot),
    ),
  )
  if (members.size === replicas) return { slotStates: taken.filter(({ slot }) => members.has(slot)), undecidedUntilMs: undefined }
  const { ranked, placedCount } = yield* inOrderOfKeeping(context, taken)
  const retained = ranked.slice(0, replicas)
  // Keep the slot that is trying a stop-first update. Otherwise the new version would be tried again in place of a good task, and
  // on that task's data.
  const trial = ranked.find((slotState) => holdsTrial(context, slotState))
  if (trial !== undefined && !retained.includes(trial)) {
    if (replicas > Math.max(1, context.policy.minRunning)) retained[replicas - 1] = trial
    // No good task can be spared, so the service keeps one extra slot until the new version has passed or failed.
    else if (context.trial !== undefined) retained.push(trial)
  }
  // A slot that would go could take the place of a kept slot that turns out to fail.
  if (placedCount > replicas) {
    const provenAtMs = retained.reduce((latest, slotState) => Math.max(latest, provenAt(slotState, nowMs)), nowMs)
    const undecidedUntilMs = Math.min(provenAtMs, service.updatedAtMs + provenMs)
    if (undecidedUntilMs > nowMs) return { slotStates: taken, undecidedUntilMs }
  }
  yield emptyStep
  const stays = new Set(retained)
  return { slotStates: taken.filter((slotState) => stays.has(slotState)), undecidedUntilMs: undefined }
}

/**
 * A dead host counts as ready for some seconds. A scale-down that stops running tasks therefore waits until their nodes have
 * reported, so that it keeps tasks that are alive. Undefined if there is no such wait.
 */
export function reportWaitOf(ranking: TaskRanking): { readonly untilMs: number; readonly reason: string } | undefined {
  const { view, service, spec, reports, nowMs } = ranking
  // The wait counts from the scale, or from the start of this leader's term if that is later.
  const sinceMs = Math.max(scaledAtMs(service), (reports.assumedUntilMs ?? Number.NEGATIVE_INFINITY) + assumedReportAgeMs)
  // A node that is silent for this many heartbeats is degraded.
  const { heartbeatMs, graceFactor } = view.cluster?.settings ?? defaultClusterSettings
  const untilMs = sinceMs + Math.max(heartbeatMs * graceFactor, givesUpData(ranking) ? reportWaitWithDataMs : 0)
  const running = [...view.runningOfService(service.id)].filter(([node]) => view.node(node)?.state !== 'down')
  if (nowMs >= untilMs || running.length < 2 || sumBy(running, ([, count]) => count) <= spec.mode.replicas) return undefined
  for (const [node] of running.filter(([id]) => isLate(ranking, id))) {
    const task = [...view.tasksOfNode(node)].find((each) => each.service === service.id && isServing(each))
    const uncertainty = task && (ranking.uncertaintyOf(task) ?? nodeUnreported)
    if (task !== undefined && uncertainty?.isBrief) return { untilMs, reason: waitText(view, task, uncertainty) }
  }
  return undefined
}

function scaledAtMs({ updatedAtMs, autoscaled }: Service): number {
  return Math.max(updatedAtMs, autoscaled?.atMs ?? 0)
}

/** True if the node has not reported since the replica count changed. */
function isLate({ service, reports }: TaskRanking, node: string | undefined): boolean {
  return awaitsReport(reports, { node }, scaledAtMs(service) - 1, 1)
}

/**
 * True if the removed slots lose their data permanently, as in a manual scale-down. Temporary states, such as a trial or a
 * running job, must then not influence the choice.
 */
function givesUpData({ service, spec }: TaskRanking): boolean {
  return service.autoscaled === undefined && hasSlotData(service, spec)
}

/** Runs in linear time and in steps, because a service may have 100,000 slots. `placedCount` slots have a node and do not fail. */
function* inOrderOfKeeping(
  context: RolloutContext,
  slotStates: readonly SlotState[],
): Generator<PlanStep, { ranked: SlotState[]; placedCount: number }> {
  const { spec, ranking, nowMs } = context
  const hasData = givesUpData(ranking)
  // With data at stake, only two things count: whether the task gets traffic (is not `out`), and whether its node confirms its
  // state.
  const worthOf = (task: Task): number => {
    const isOut = ranking.of(task) === taskTier.out
    // A task without traffic must not rank below one that is known to be pending or dead.
    const isKnown = isOut || isConfirmed(ranking, task)
    return hasData ? 2 * Number(!isOut) + Number(isKnown) : ranking.worthIf(task, { isKnown })
  }
  const byWorth = new Map<number, SlotState[]>()
  let placedCount = 0
  yield* inSteps(slotStates, (slotState) => {
    const worth = worthOfSlot(worthOf, slotState, context)
    if (byWorth.get(worth)?.push(slotState) === undefined) byWorth.set(worth, [slotState])
    if (onNode(slotState) !== undefined && !isFailing(slotState, nowMs)) placedCount++
  })
  const counts = new Map<string | undefined, number>()
  const tiers: SlotState[][] = []
  for (const [, equals] of [...byWorth].sort(([a], [b]) => b - a)) {
    /** Round 0 holds the first slot of each node, round 1 the second, and so on. */
    const rounds: SlotState[][] = []
    yield* inSteps(equals, (slotState) => {
      const nth = counts.get(onNode(slotState)) ?? 0
      counts.set(onNode(slotState), nth + 1)
      if (rounds[nth]?.push(slotState) === undefined) rounds[nth] = [slotState]
    })
    tiers.push(rounds.flat())
  }
  if (spec.placement.strategy === 'binpack') {
    const ranks = new Map([...counts].sort(([, a], [, b]) => b - a).map(([node], at) => [node, at]))
    const rankOf = (slotState: SlotState): number => ranks.get(onNode(slotState)) ?? 0
    for (const tier of tiers) tier.sort((a, b) => rankOf(a) - rankOf(b))
  }
  return { ranked: tiers.flat(), placedCount }
}

function isConfirmed(ranking: TaskRanking, task: Task): boolean {
  return ranking.uncertaintyOf(task) === undefined && !isLate(ranking, task.node)
}

/**
 * The worth of the slot's best task. Among equals, a slot that has failed lately is worth least, then one without a node, and
 * then one whose task cannot be observed.
 */
function worthOfSlot(worthOf: (task: Task) => number, slotState: SlotState, { view, ranking, nowMs }: RolloutContext): number {
  const { slot, occupancy } = slotState
  const tasks = occupancy.state === 'filled' ? viableTasks(view, slot.tasks) : slot.tasks
  const best = tasks.reduce((most, task) => Math.max(most, worthOf(task)), 0)
  const isObserved = tasks.some((task) => ranking.uncertaintyOf(task) === undefined)
  return 4 * best + (isFailing(slotState, nowMs) ? 0 : onNode(slotState) === undefined ? 1 : 2 + Number(isObserved))
}

/** True if a stop-first update has replaced this slot's task, and the new task has not yet proved to work. */
function holdsTrial({ service: { rollout }, policy, ranking }: RolloutContext, { occupancy, slot }: SlotState): boolean {
  if (rollout?.phase !== 'updating' || policy.order !== 'stop-first') return false
  // A failed task keeps its slot until the rollout has counted the failure.
  const task = occupancy.state === 'filled' ? occupancy.task : slot.tasks.at(-1)
  if (task === undefined || (occupancy.state !== 'filled' && !hasFailed(task))) return false
  const hasReplaced = task.specVersion >= rollout.specVersion && task.node !== undefined && slot.tasks.length > 1
  return hasReplaced && ranking.of(task) < taskTier.good
}

function onNode({ occupancy }: SlotState): string | undefined {
  return occupancy.state === 'filled' ? occupancy.task.node : undefined
}

/** True if the slot's last attempt failed and its current task, if any, has not yet run for `settledMs`. */
function isFailing({ slot, occupancy }: SlotState, nowMs: number): boolean {
  switch (occupancy.state) {
    case 'vacant':
      return false
    case 'ended':
      return occupancy.decision.kind === 'exhausted'
    case 'empty':
      return hasFailed(occupancy.last)
    case 'filled':
      return !hasRunFor(settledMs, occupancy.task, nowMs) && hasFailed(before(occupancy.task, slot))
  }
}

function before(task: Task, { tasks }: Slot): Task | undefined {
  return tasks.findLast(({ generation }) => generation < task.generation)
}

function hasRunFor(ms: number, { observed, observedAtMs }: Task, nowMs: number): boolean {
  return observed === 'running' && nowMs - observedAtMs >= ms
}

/** When the slot's task will have run for `provenMs`. Infinity while the task is starting, and now if it has no node. */
function provenAt({ occupancy }: SlotState, nowMs: number): number {
  if (occupancy.state !== 'filled' || occupancy.task.node === undefined) return nowMs
  const { observed, observedAtMs } = occupancy.task
  return observed === 'running' ? observedAtMs + provenMs : Number.POSITIVE_INFINITY
}
