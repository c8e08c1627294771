// Chooses the version of a slot's next task. Pure.

import { hasEnded, isUnderWay, lastGood, wasGood } from '../../../model/tasks/rollout.js'
import { endedByNodeDeathOrStop, rank, type Task } from '../../../model/tasks/task.js'
import { homesOfTask } from '../../../protocol/store/nouns/volume/queries.js'
import { hasRoomFor } from '../../../scheduler/index.js'
import { isSameProgram } from '../program.js'
import { ableTasks, type Slot } from '../slots.js'
import { isAway, isMeantToRun, isServing } from '../task-facts.js'
import { isHeld, type RolloutContext } from './context.js'
import { timeToHealthMs } from './policy.js'

/**
 * The spec version of a slot's next task. While an update is held, slots that it has not reached stay on their version, and new
 * slots get the last good version. Undefined if no version may start.
 */
export function versionFor(context: RolloutContext, { number, tasks }: Slot): number | undefined {
  const { specVersion, rollout, kept } = context.service
  if (context.service.starting !== undefined && context.gate.state !== 'open') return undefined
  if (rollout?.rollback !== undefined) return specVersion
  if (context.gate.state === 'open' && hasNewData(context, number, tasks)) return specVersion
  const firstCanary = isHeld(context) ? undefined : context.canary?.fromVersion
  if (!isHeld(context) && firstCanary === undefined)
    return versionForClients(context, tasks) ?? versionDuringTrial(context, tasks) ?? specVersion
  const last = tasks.find(isMeantToRun) ?? lastHolder(tasks)
  const fallback = rollout?.phase === 'completed' ? undefined : lastGood(kept)
  if (last === undefined) return fallback?.specVersion ?? (context.gate.state === 'open' ? specVersion : undefined)
  return last.specVersion < (firstCanary ?? rollout?.specVersion ?? 0) ? last.specVersion : specVersion
}

/** The task that kept the slot longest. It is not the newest if the rollout has given up a successor, which ended before it. */
function lastHolder(tasks: readonly Task[]): Task | undefined {
  const leftAtMs = ({ stopAtMs, observedAtMs }: Task): number => stopAtMs ?? observedAtMs
  const kept = tasks.filter(({ desired }) => desired !== 'remove')
  return kept.sort((a, b) => leftAtMs(a) - leftAtMs(b)).at(-1)
}

/** True for a parked slot on whose data the new version has run. Only a rollback gives that data to an older version. */
function hasNewData({ service: { rollout, parked }, policy }: RolloutContext, number: number, tasks: readonly Task[]): boolean {
  if (parked === undefined || rollout === undefined || policy.order !== 'stop-first' || hasEnded(rollout)) return false
  const isEmpty = tasks.every(({ desired }) => desired === 'remove')
  return isEmpty && parked.some(({ slot, specVersion }) => slot === number && specVersion >= rollout.specVersion)
}

/**
 * A slot that wakes, is added for the load, loses its node, or returns with its peer or from a backup has clients waiting. While
 * the new version is unproven, the last good version starts in it, and is replaced as usual. That version may be broken by now, so
 * it gets one attempt. Undefined for all other slots.
 */
function versionForClients(context: RolloutContext, tasks: readonly Task[]): number | undefined {
  const { view, service, spec, policy, nowMs } = context
  const { rollout, kept } = service
  const good = rollout?.phase === 'updating' && rollout.done === 0 ? lastGood(kept)?.specVersion : undefined
  if (good === undefined) return undefined
  const cutOffAt = policy.order === 'start-first' ? lastCutOff(context, tasks, good) : -1
  const [first, second] = tasks.slice(cutOffAt + 1).filter(({ desired }) => desired !== 'remove')
  if (first !== undefined && (second !== undefined || first.specVersion !== good || rank(first.observed) >= rank('running')))
    return undefined
  if ((cutOffAt === -1 && !fillsByItself(context, good)) || isSameProgram(view, service, spec, good)) return undefined
  if (first !== undefined) return nowMs < attemptEndMs(context, first) ? good : undefined
  // With stop-first, the first slot must try the new version.
  return policy.order === 'start-first' || isOnTrial(context) ? good : undefined
}

/**
 * The index of the last task that is on a down node, or that ended with its peer or engine during the rollout. -1 unless a good
 * task was among those.
 */
function lastCutOff(context: RolloutContext, tasks: readonly Task[], good: number): number {
  const { view, service } = context
  const { rollout, kept } = service
  const wasCutOff = (task: Task): boolean =>
    isAway(view, task) || (task.observedAtMs >= (rollout?.startedAtMs ?? 0) && endedByNodeDeathOrStop(task))
  // A task that the operator has stopped meanwhile has no clients.
  const isMissed = (task: Task): boolean => !isAway(view, task) || (isMeantToRun(task) && runsElsewhere(context, tasks, good))
  const hasLostGood = tasks.some((task) => wasCutOff(task) && wasGood(kept, task.specVersion) && isMissed(task))
  return hasLostGood ? tasks.findLastIndex(wasCutOff) : -1
}

const rooms = new WeakMap<RolloutContext, boolean>()

/** False if no other node can take the good version. The new version may be the fix for that, and must not wait. */
function runsElsewhere(context: RolloutContext, tasks: readonly Task[], good: number): boolean {
  const { view, service } = context
  if (ableTasks(view, tasks).some(({ node }) => node !== undefined)) return true
  if (tasks.some((task) => task.pinnedNode !== undefined || homesOfTask(view, task).length > 0)) return false
  const spec = view.spec(service.id, good)
  const hasRoom = rooms.get(context) ?? (spec !== undefined && hasRoomFor(view, service, spec, () => true))
  rooms.set(context, hasRoom)
  return hasRoom
}

/** False if an operator adds the slots. One who scales to zero around a deploy does not want the old version to run again. */
function fillsByItself({ view, service }: RolloutContext, good: number): boolean {
  const { id, previous, autoscaled, updatedAtMs } = service
  const isRestored = updatedAtMs < (view.cluster?.createdAtMs ?? 0)
  return isRestored || ((autoscaled ?? previous?.autoscale) !== undefined && view.spec(id, good)?.source?.autoscale !== undefined)
}

/** Until when a rollout waits for a task of the good version to start. */
export function attemptEndMs({ policy }: RolloutContext, task: Task): number {
  return task.createdAtMs + timeToHealthMs(policy, task)
}

/**
 * While another slot tries the new version for the first time, a slot that loses its task restarts on its good version. Otherwise
 * one lost node and a bad version would take both replicas of a service. Undefined for all other slots.
 */
function versionDuringTrial(context: RolloutContext, tasks: readonly Task[]): number | undefined {
  const { rollout, kept } = context.service
  const last = tasks.at(-1)
  if (rollout?.phase !== 'updating' || rollout.done > 0 || last === undefined || last.desired === 'remove') return undefined
  if (context.freshness.isCurrent(last)) return undefined
  return wasGood(kept, last.specVersion) && (isOnTrial(context) || leavesTrialToAnother(context, tasks))
    ? last.specVersion
    : undefined
}

/** A node that goes down or reboots can take all slots at once, before any has begun the trial. Only the lowest then tries the new version. */
function leavesTrialToAnother({ view, service }: RolloutContext, tasks: readonly Task[]): boolean {
  // Its replacement may exist already.
  const lost = tasks.slice(-2).find((task) => isAway(view, task) || endedByNodeDeathOrStop(task))
  if (lost === undefined) return false
  for (const { slot, desired } of view.tasksOfService(service.id)) if (slot < lost.slot && desired !== 'remove') return true
  return false
}

const trials = new WeakMap<RolloutContext, boolean>()

/** True if some slot has a task of the new version that waits for no other slot. The answer holds for the whole plan. */
function isOnTrial(context: RolloutContext): boolean {
  const { view, service } = context
  const tries = (tasks: readonly Task[]): boolean =>
    ableTasks(view, tasks).some(
      ({ specVersion, node, desired }) =>
        specVersion === service.specVersion && node !== undefined && (desired === 'running' || !tasks.some(isServing)),
    )
  const { cohorts, unsteady } = view.taskCounts(service.id)
  const isTried =
    trials.get(context) ??
    (Boolean(cohorts.get(service.specVersion)?.steadySince.size) ||
      [...unsteady].some((slot) => tries([...view.tasksOfSlot(service.id, slot)])))
  trials.set(context, isTried)
  return isTried
}

/** The spec version of the successor of a task that leaves its node. A drain must not spread an unproven version. */
export function versionForMove(context: RolloutContext, task: Task): number {
  const { specVersion, rollout } = context.service
  const isUnproven = rollout?.rollback === undefined && (isUnderWay(rollout) || isHeld(context))
  return isUnproven && !context.freshness.isCurrent(task) ? task.specVersion : specVersion
}
