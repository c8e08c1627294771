/**
 * Chooses the replacements that begin and end now. Updates and drains replace the running task of a slot (replica) in the same
 * way: its successor is created first. With start-first the task stops once the successor runs. With stop-first it stops once the
 * successor is prepared, so a failed pull costs nothing. Only if the successor finds no capacity does the task stop before that.
 *
 * The budget is how many slots the update policy lets be `down` or `doubled` (with two tasks) at once. `summary.waitsUntil(t)` is
 * true while `t` lies ahead, and has the planner woken then. Pure.
 */

import { isFailing } from '../../../model/spec/health.js'
import { trialFromMs } from '../../../model/tasks/rollout.js'
import type { Task } from '../../../model/tasks/task.js'
import { volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import { hasCapacityFor, hasCapacityToReplace, volumeGiverOf } from '../../../scheduler/index.js'
import { waitsForDisk } from '../stalled-nodes.js'
import { evaluateStops, inStopOrder } from '../stops/evaluate-stops.js'
import { membersOf } from '../stops/members.js'
import { isServing, leavesAtShutdown, mustLeave } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import { awaitedPortsOf } from './arrivals.js'
import { awaitsNetwork, isHeld, type RolloutContext } from './context.js'
import { retryAtMs } from './failure.js'
import { versionFor, versionForMove } from './next-version.js'
import { movesAllowed, orderAcrossNodes, overlapMs, stopsAllowed, updatesAllowed } from './policy.js'
import { type RestingSlots, restingOutdated } from './resting.js'
import type { ServingSlot, SlotReplacement, SlotSummary } from './slot-summary.js'

export interface ReplacementPlan {
  /** Slots that get a successor. With `startsFirst`, it starts beside the task whatever the policy's order. */
  readonly begun: readonly { readonly slotState: SlotState; readonly specVersion: number; readonly startsFirst?: boolean }[]
  /** Tasks that stop while the other task of their replacement stays. */
  readonly stopped: readonly Task[]
  /** The tasks in `stopped` that leave their node although no other node can take them. */
  readonly stranded: readonly Task[]
  /** Tasks that stop, after which their slots are filled again. */
  readonly replaced: readonly Task[]
  /** By slot, the spec version that replaces a broken old task during a stop-first canary. */
  readonly takenOver?: ReadonlyMap<number, number> | undefined
}

export const noMoves: ReplacementPlan = { begun: [], stopped: [], stranded: [], replaced: [] }

/** Updates the summary's counts with each choice, so that later choices see what is left of the budget. */
export function nextMoves(context: RolloutContext, summary: SlotSummary, resting: RestingSlots): ReplacementPlan {
  const { view, service, spec, freshness } = context
  const needsCapacity = summary.leaving.length > 0 || summary.replacements.some(({ isUnplaced }) => isUnplaced)
  const isFull = needsCapacity && !hasCapacityFor(view, service, spec, () => true)
  const relieved = summary.replacements
    .filter((replacement) => canTakeOver(context, summary, replacement))
    .map(({ task }) => task)
  const stranded = strandedTasks(context, summary)
  // `evaluateStops`, which spares the tasks that the service cannot do without, reads the tables. They do not have this plan's
  // stops yet.
  const interrupted = stranded.length > 0 ? [] : interruptedTasks(context, summary, { isFull })
  const down = isHeld(context) ? [] : downMembers(context, summary)
  const due = [...beginMoves(context, summary, { isFull }), ...beginUpdates(context, summary, resting)]
  const begun = due.filter(
    (each) => !down.some(({ slot }) => slot === each.slotState.slot.number) && mayBegin(context, summary, each),
  )
  // Outdated tasks that do not run (`idle`) are replaced at once, unless a pause, a dependency or a canary holds the update.
  const replaced = isHeld(context) ? [] : [...summary.idle.filter((task) => freshness.canReplace(task)), ...down]
  return { begun, stopped: [...summary.overdue, ...relieved, ...stranded, ...interrupted], stranded, replaced }
}

/** A member's start-first successor takes its place without a later check, so the rule for members applies when it begins. */
function mayBegin(
  context: RolloutContext,
  summary: SlotSummary,
  { slotState, startsFirst }: ReplacementPlan['begun'][number],
): boolean {
  const { ranking, policy } = context
  const { occupancy } = slotState
  if (membersOf(ranking) === undefined || policy.order !== 'start-first' || startsFirst || occupancy.state !== 'filled')
    return true
  const { member } = evaluateStops(ranking, [occupancy.task], 'replace')
  summary.recordMemberWait(member)
  return member === undefined
}

/** The outdated members that run, but do not work. The new version may need several of them before it can get ready. */
function downMembers(context: RolloutContext, { outdated }: SlotSummary): readonly Task[] {
  const { service, freshness } = context
  const members = membersOf(context.ranking)
  const isDue = ({ slotState, task }: ServingSlot): boolean =>
    members?.isDown(task) === true && versionFor(context, slotState.slot) === service.specVersion && freshness.canReplace(task)
  return outdated.filter(isDue).map(({ task }) => task)
}

/** True if the successor has run for long enough to take over. */
function canTakeOver(context: RolloutContext, summary: SlotSummary, { task, successor }: SlotReplacement): boolean {
  const { view, service, policy, port, freshness } = context
  if (!isServing(successor) || isFailing(successor)) return false
  const isNotListening = awaitedPortsOf(view, service, task, successor).length > 0
  if (isNotListening && summary.waitsUntil(successor.observedAtMs + policy.progressDeadlineMs)) return false
  if (mustLeave(view, task) && successor.specVersion === versionForMove(context, task)) return true
  // `port` is set until the new version has accepted a connection.
  if (port !== undefined && freshness.isCurrent(successor) && !freshness.isCurrent(task)) return false
  // `monitors` is true until the successor's node has confirmed that it ran for the whole overlap.
  return !summary.monitors(successor, trialFromMs(service, successor.observedAtMs), overlapMs(policy, summary.total))
}

/**
 * Returns the tasks on draining nodes that stop now although no other node can take them. They keep running if the drain asks for
 * that, if the service needs them, or if their host is shutting down.
 */
function strandedTasks({ view, policy, ranking }: RolloutContext, summary: SlotSummary): readonly Task[] {
  const drainOf = ({ node = '' }: Task) => view.node(node)?.drain
  const isEvicted = (task: Task): boolean => mustLeave(view, task) && !leavesAtShutdown(view, task)
  const all = summary.replacements.flatMap(({ task, isUnplaced }) => (isUnplaced && isEvicted(task) ? task : []))
  // Tasks that are finishing their connections free their capacity by `drainedAtMs`.
  if (all.length > 0 && summary.waitsUntil(summary.drainedAtMs)) return []
  const due = all.filter((task) => !drainOf(task)?.isHolding)
  const decision = evaluateStops(ranking, due, 'replace')
  summary.recordMemberWait(decision.member)
  const going = new Set(decision.going.slice(0, Math.max(0, summary.serving - policy.minRunning)))
  for (const task of all) if (!going.has(task)) summary.waitsUntil(drainOf(task)?.untilMs ?? 0)
  summary.serving -= going.size
  return [...going]
}

/** Tasks that stop before their successor runs, because it is prepared or needs their capacity. */
function interruptedTasks(
  context: RolloutContext,
  summary: SlotSummary,
  { isFull }: { readonly isFull: boolean },
): readonly Task[] {
  const { view, service, spec, policy, freshness } = context
  const withoutCapacity = summary.replacements.filter(({ task, isUnplaced }) => isUnplaced && !mustLeave(view, task))
  // Another replacement or a draining task will free its capacity, so start-first can wait for that instead of interrupting a slot.
  const canWait =
    policy.order === 'start-first' &&
    (summary.doubled > withoutCapacity.length || (withoutCapacity.length > 0 && summary.waitsUntil(summary.drainedAtMs)))
  // True if stopping the task would let its successor be placed. `owners` are the nodes to which volumes or a pin tie the
  // successor.
  const needsItsCapacity = ({ task, successor }: SlotReplacement): boolean => {
    if (view.node(task.node ?? '')?.isStalled) return false
    const owners = [
      ...volumeOwnersOfTask(view, successor).map(({ node }) => node),
      ...(successor.pinnedNode ? [successor.pinnedNode] : []),
    ]
    if (owners.length === 0 && isFull) return freshness.canReplace(task)
    if (owners.length === 0 && volumeGiverOf(view, successor)?.handle !== task.handle) return false
    return owners.every((node) => node === task.node) && hasCapacityToReplace(view, service, spec, task, () => true)
  }
  const prepared = summary.replacements.filter(
    ({ successor }) => successor.desired === 'ready' && successor.observed === 'ready' && !waitsForDisk(view, successor),
  )
  const due = [...prepared, ...(canWait ? [] : withoutCapacity.filter(needsItsCapacity))]
    .filter((each) => !awaitsTrial(context, summary, each))
    .map(({ task }) => task)
  const [allowed, members] = [stopsAllowed(policy, summary), membersOf(context.ranking)]
  const paced = inStopOrder(context.ranking, due).filter((task, at) => at < allowed || members?.isDown(task))
  const decision = evaluateStops(context.ranking, paced, 'replace')
  const { going: tasks, spared } = decision
  summary.recordSpared(decision)
  summary.serving -= tasks.length
  // A task that is spared because others are broken must not delay the replacement of those broken tasks.
  summary.doubled -= tasks.length + spared.length
  summary.down += tasks.length
  return tasks
}

/**
 * A slot that was spared keeps its prepared successor. It must not switch while another slot is still trying the new version, and
 * none has passed.
 */
function awaitsTrial(
  { service, trial, policy }: RolloutContext,
  summary: SlotSummary,
  { task, successor }: SlotReplacement,
): boolean {
  if (!trial?.isActive || trial.slots.has(task.slot) || policy.parallelism !== undefined) return false
  return successor.specVersion === service.specVersion && summary.done === 0 && summary.down + summary.settling > 0
}

/** Chooses the tasks that begin to leave their node now, as in a drain, the least valuable first. */
function beginMoves(
  context: RolloutContext,
  summary: SlotSummary,
  { isFull }: { readonly isFull: boolean },
): ReplacementPlan['begun'] {
  const { worthOf } = context.ranking
  const mayOverlap = orderAcrossNodes(context.service, context.spec) === 'start-first'
  const allowed = movesAllowed(context.policy, summary)
  const begun = summary.leaving
    .toSorted((a, b) => worthOf(a.task) - worthOf(b.task))
    .map(({ slotState, task }) => {
      const specVersion = versionForMove(context, task)
      return { slotState, specVersion, startsFirst: mayOverlap && leavesAtShutdown(context.view, task) }
    })
    .filter(({ slotState, specVersion }) => !summary.waitsUntil(retryAtMs(context, slotState, specVersion)))
    // Without capacity no successor starts, so there is nothing to pace. A shutdown has no time for pacing.
    .filter(({ startsFirst }, index) => isFull || startsFirst || index < allowed)
  summary.doubled += begun.length
  return begun
}

/**
 * Chooses the slots whose update begins now: the least valuable tasks first, and among equals the lowest slots. A slot whose
 * successor has failed gets one more attempt, after all other slots.
 */
function beginUpdates(context: RolloutContext, summary: SlotSummary, resting: RestingSlots): ReplacementPlan['begun'] {
  const count = isHeld(context) || awaitsNetwork(context) ? 0 : updatesAllowed(context.policy, summary)
  if (count === 0) return []
  const { specVersion } = context.service
  const { worthOf, busyCount } = context.ranking
  const worthIn = ({ occupancy }: SlotState): number => (occupancy.state === 'filled' ? worthOf(occupancy.task) : 0)
  const lowest = (excluded: ReadonlySet<number>): readonly SlotState[] => {
    const accepts = (slotState: SlotState): boolean =>
      !excluded.has(slotState.slot.number) &&
      slotState.occupancy.state === 'filled' &&
      context.freshness.canReplace(slotState.occupancy.task) &&
      !summary.waitsUntil(retryAtMs(context, slotState, specVersion))
    const slotStates = [
      ...summary.outdated.map(({ slotState }) => slotState).filter(accepts),
      ...restingOutdated(context, resting, count + busyCount, accepts),
    ]
    // A slot is in both lists if it became steady between two steps of this plan.
    const bySlot = new Map(slotStates.map((slotState) => [slotState.slot.number, slotState]))
    return [...bySlot.values()].sort((a, b) => worthIn(a) - worthIn(b) || a.slot.number - b.slot.number).slice(0, count)
  }
  const untried = lowest(summary.failed)
  const hasCapacity = untried.length < count && summary.failed.size > 0
  const retried = hasCapacity ? lowest(new Set([...summary.failedAgain, ...untried.map(({ slot }) => slot.number)])) : []
  return [...untried, ...retried].slice(0, count).map((slotState) => ({ slotState, specVersion }))
}
