/**
 * Chooses the slots (replicas) that run a canary, and keeps one task of the new version in each. With start-first updates, a
 * canary runs alongside its slot's old task. With stop-first, it replaces that task.
 */

import { declaredReplicas } from '../../../model/spec/service.js'
import { canaryCountOf, type OpenCanary } from '../../../model/tasks/canary.js'
import { awaitedUntilMs } from '../../../model/tasks/outliving.js'
import { lastGood } from '../../../model/tasks/rollout.js'
import { endedByOwnFault, type Task } from '../../../model/tasks/task.js'
import { inSteps, type PlanStep } from '../plan.js'
import { viableTasks } from '../slots.js'
import { isMeantToRun, isOver, isServing, mustLeave } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import { hasCanariesBeside, isStopped, type RolloutContext } from './context.js'
import { retryAtMs } from './failure.js'
import { attemptEndMs } from './next-version.js'
import type { ReplacementPlan } from './replacement.js'
import type { SlotSummary } from './slot-summary.js'
import { hasData } from './trial-slots.js'

export interface Canaries {
  /** The chosen slots, each with its canary if it has one. */
  readonly slots: readonly { readonly slotState: SlotState; readonly task: Task | undefined }[]
  /** The slots that get a canary beside their old task in this plan. */
  readonly begun: ReplacementPlan['begun']
  readonly takenOver?: ReplacementPlan['takenOver']
  readonly stopped: readonly Task[]
  /** The canaries of slots that the service no longer has. */
  readonly surplus: readonly Task[]
}

/**
 * Tasks from the spec version `canary.fromVersion` on are canaries. With start-first, this adds their failures to the summary.
 * With stop-first, it takes all other slots out of the summary's `outdated`, so that the ordinary update replaces only the chosen
 * ones.
 * @param slotStates All slots.
 */
export function* canariesOf(
  context: RolloutContext,
  canary: OpenCanary,
  slotStates: readonly SlotState[],
  summary: SlotSummary,
): Generator<PlanStep, Canaries> {
  const { view, service, freshness } = context
  const bySlot = new Map<number, readonly Task[]>()
  yield* inSteps(view.tasksOfService(service.id), (task) => {
    if (task.specVersion >= canary.fromVersion && task.desired !== 'remove')
      bySlot.set(task.slot, [...(bySlot.get(task.slot) ?? []), task])
  })
  const ownOf = ({ slot }: SlotState): readonly Task[] => bySlot.get(slot.number) ?? []
  const isBeside = hasCanariesBeside(context)
  // A canary that was prepared while the order was stop-first waits for the old task to stop, and may share its routed address.
  const canRunBeside = (task: Task): boolean => task.desired !== 'ready' && !mustLeave(view, task)
  const canStay = (task: Task): boolean => freshness.isCurrent(task) && (!isBeside || canRunBeside(task))
  // A container outlives a restart of its peer, and is waited for as an old task is.
  const isAwaited = (task: Task): boolean =>
    isServing(task) && summary.waitsUntil(awaitedUntilMs(task, context.spec.task, view.node(task.node ?? '')) ?? 0)
  const canaryIn = (slotState: SlotState): Task | undefined => {
    const able = viableTasks(view, ownOf(slotState)).filter(canStay)
    return able.find(isServing) ?? able.at(-1) ?? ownOf(slotState).find((task) => canStay(task) && isAwaited(task))
  }
  // Lower ranks are chosen first. With stop-first, a canary replaces the least valuable task. A slot that is merely starting is
  // left alone.
  const rankOf = (slotState: SlotState): number => {
    if (ownOf(slotState).some(isMeantToRun)) return -2
    if (!isBeside && isBroken(context, canary, slotState)) return -1
    const task = viableTasks(view, slotState.slot.tasks).find(isServing)
    return isBeside ? 0 : task === undefined ? Number.MAX_SAFE_INTEGER : context.ranking.worthOf(task)
  }
  const chosen = slotStates.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(0, countOf(context, canary, slotStates))
  const slots = chosen.map((slotState) => ({ slotState, task: canaryIn(slotState) }))
  if (!isBeside) {
    const numbers = new Set(chosen.map(({ slot }) => slot.number))
    summary.outdated = summary.outdated.filter(({ task }) => numbers.has(task.slot) || task.specVersion >= canary.fromVersion)
    const takenOver = new Map<number, number>()
    for (const { slot } of isStopped(context) ? [] : slotStates.filter((slotState) => isBroken(context, canary, slotState))) {
      const specVersion = numbers.has(slot.number) ? service.specVersion : fallbackOf(context, slot.tasks)
      if (specVersion !== undefined) takenOver.set(slot.number, specVersion)
    }
    return { slots, begun: [], takenOver, stopped: [], surplus: [] }
  }
  for (const [number, tasks] of bySlot) summary.recordCrash({ number, tasks })
  const retained = new Set(slots.flatMap(({ task }) => (task === undefined || summary.isOverdue(task) ? [] : [task])))
  const present = new Set(slotStates.map(({ slot }) => slot.number))
  const others = [...bySlot.values()].flat().filter((task) => !retained.has(task))
  // False while the retry delay after the slot's last failed canary lasts.
  const isDue = (slotState: SlotState): boolean => {
    const [tasks, last] = [ownOf(slotState), ownOf(slotState).at(-1)]
    const own = last && ({ slot: { ...slotState.slot, tasks }, occupancy: { state: 'filled', task: last } } as const)
    return own === undefined || !summary.waitsUntil(retryAtMs(context, own, service.specVersion))
  }
  // `isStopped`: the rollout is paused, or waits for a dependency or its pre-deploy task.
  const mustWait =
    isStopped(context) || (summary.serving === 0 && slotStates.some((slotState) => isWaking(context, slotState, summary)))
  const empty = mustWait ? [] : slots.filter(({ slotState, task }) => !(task && retained.has(task)) && isDue(slotState))
  return {
    slots,
    begun: empty.map(({ slotState }) => ({ slotState, specVersion: service.specVersion })),
    stopped: others.filter((task) => present.has(task.slot) && isMeantToRun(task)),
    surplus: others.filter((task) => !present.has(task.slot)),
  }
}

/**
 * True if the slot is down because its old version crashes, or has never worked. Such a slot uses up the budget for interruptions,
 * so a canary with the fix could start nowhere else.
 */
function isBroken({ ranking, freshness }: RolloutContext, canary: OpenCanary, { slot }: SlotState): boolean {
  const tasks = slot.tasks.filter(({ desired }) => desired !== 'remove')
  const [last, ended] = [tasks.at(-1), tasks.findLast(isOver)]
  if (last === undefined || last.specVersion >= canary.fromVersion || tasks.some(isServing)) return false
  const hasCrashed = ended?.specVersion === last.specVersion && endedByOwnFault(ended)
  // A slot that a rollback has yet to bring up again is still down because of the version before.
  const hasNeverWorked = tasks.slice(-2).some(({ specVersion }) => !ranking.isGood(specVersion))
  return (hasCrashed || hasNeverWorked) && freshness.canReplace(last)
}

/** The last good version, for a slot that is down on an unproven one. That one may have changed a slot's data, which then waits. */
function fallbackOf(context: RolloutContext, tasks: readonly Task[]): number | undefined {
  const last = tasks.findLast(({ desired }) => desired !== 'remove')
  if (last === undefined || context.ranking.isGood(last.specVersion) || hasData(context, last)) return undefined
  return lastGood(context.service.kept)?.specVersion
}

/** True during the first start of a slot's old version. A canary that was ready sooner would get all the waiting clients. */
function isWaking(context: RolloutContext, { slot }: SlotState, summary: SlotSummary): boolean {
  const [first, second] = slot.tasks.filter(({ desired }) => desired !== 'remove')
  return first === undefined || (second === undefined && !isOver(first) && summary.waitsUntil(attemptEndMs(context, first)))
}

/**
 * The number of canaries. If they replace old tasks, at least one old task is left, unless the service has one replica and its
 * canary may receive requests.
 */
function countOf(context: RolloutContext, canary: OpenCanary, slotStates: readonly SlotState[]): number {
  if (hasCanariesBeside(context)) return canaryCountOf(canary, slotStates.length)
  if (slotStates.length !== 1) return canaryCountOf(canary, Math.max(0, slotStates.length - 1))
  // If a scale has taken the canary away, the last old task serves until the promotion.
  const { previous, rollout, updatedAtMs } = context.service
  const wasScaled = updatedAtMs > (rollout?.startedAtMs ?? 0) && previous !== undefined && (declaredReplicas(previous) ?? 1) > 1
  const isTried =
    (canary.stage === 'starting' && !wasScaled) ||
    slotStates[0]?.slot.tasks.some((task) => task.specVersion >= canary.fromVersion)
  return Number(isTried === true && canary.percent !== 0)
}
