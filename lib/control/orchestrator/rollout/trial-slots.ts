/**
 * Decides which slots (replicas) try an update's new version until it has succeeded in one of them. If any other slot needs a new
 * task meanwhile, it restarts on its previous, good version. Otherwise one lost node and a bad version could take down both
 * replicas of a service.
 */

import { isDeepStrictEqual } from 'node:util'
import type { Service } from '../../../model/spec/service.js'
import { lastGood, type Rollout } from '../../../model/tasks/rollout.js'
import { endedByOwnFault, isTerminal, type Task } from '../../../model/tasks/task.js'
import { hasOwnVolume } from '../../../model/tasks/update-order.js'
import type { Op } from '../../../protocol/store/command.js'
import { sharesOf } from '../../../protocol/store/resources/task/task-counts.js'
import { mayHaveImageData } from '../../../protocol/store/resources/volume/image-data.js'
import { volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { hasCapacityFor, lacksNode, lastPlaced, lostCapacityEarlier } from '../../../scheduler/index.js'
import { inSteps, type PlanStep } from '../plan.js'
import { holderOf, viableTasks } from '../slots.js'
import { membersOf } from '../stops/members.js'
import { isMeantToRun, isServing, lostItsNode } from '../task-predicates.js'
import { isHeld, type RolloutContext, type VersionTrial } from './context.js'
import { placementMs } from './policy.js'

/** The most trial slots that are stored. Further ones are recognised by their tasks. */
const storedMax = 100

/**
 * Undefined unless an update waits for its first slot to pass, and is not held by a pause or a dependency. A canary chooses its
 * own slots.
 */
export function* trialOf(context: RolloutContext): Generator<PlanStep, VersionTrial | undefined> {
  const { view, service } = context
  const { id, rollout } = service
  if (rollout?.phase !== 'updating' || rollout.done > 0 || context.canary !== undefined || isHeld(context)) return undefined
  const taskCounts = view.taskCounts(id)
  // A share is the tasks of one version on one node. Its `steady` slots run healthily, while `unsteady` ones are starting,
  // stopping or failing.
  const updated = [...sharesOf(taskCounts)].filter(({ specVersion }) => specVersion >= rollout.specVersion)
  const slots = new Set(updated.flatMap(({ steady }) => [...steady.unordered]))
  // Whether some slot has a task of the new version that will pass or fail.
  let isActive = slots.size > 0
  const lowest = lowestSlotOf(view, id)
  const candidates: number[] = []
  const preferred: number[] = []
  const unplaced: number[] = []
  const awaited = new Set<number>()
  let isLooping = false
  yield* inSteps(new Set([lowest, ...taskCounts.unsteady.unordered]), (slot) => {
    const tasks = [...view.tasksOfSlot(id, slot)].filter(({ desired }) => desired !== 'remove')
    if (tasks.length === 0) return
    if (triesVersion(view, rollout, slot, tasks)) {
      slots.add(slot)
      if (!findsNoNode(context, tasks) && !lostItsPlace(context, tasks, updated)) isActive = true
      else if (mayLeaveTrial(context, rollout, tasks)) unplaced.push(slot)
      else if (isTiedToTrial(context, rollout, tasks)) awaited.add(slot)
      return
    }
    if (holdsUnprovenVersion(context, tasks) || isAboutToTry(context, tasks)) preferred.push(slot)
    if (isDownOnOldVersion(context, rollout, tasks) && (slot === lowest || !wasInterrupted(context, tasks))) {
      candidates.push(slot)
      isLooping ||= !preferred.includes(slot) && tasks.slice(-3).filter(endedByOwnFault).length > 1
    }
  })
  // The trial has moved on from these slots. They would otherwise begin a second one as soon as their node returns.
  if (isActive || awaited.size > 0)
    return {
      slots: new Set([...slots].filter((slot) => !unplaced.includes(slot))),
      isActive: true,
      left: new Set(unplaced),
      awaited,
    }
  // A slot that is leaving the good version anyway has the least to lose, unless the good version keeps failing too.
  const first = candidates.find((slot) => preferred.includes(slot)) ?? preferred[0]
  if (first !== undefined && candidates.length > 0 && !isLooping) return { slots: slots.add(first), isActive: true }
  // The new version may be the fix for slots that are down, so they all get it unless another slot is trying it.
  for (const slot of candidates) slots.add(slot)
  return { slots, isActive }
}

/** Stores the slots, because ended tasks do not show which slot had the trial. */
export function trialOps({ service: { id, rollout }, trial }: RolloutContext): readonly Op[] {
  if (rollout === undefined || trial === undefined) return []
  const slots = [...new Uint32Array(trial.slots).sort().subarray(0, storedMax)]
  return isDeepStrictEqual(slots, rollout.trialSlots ?? [])
    ? []
    : [{ op: 'rollout.trial', id, specVersion: rollout.specVersion, slots }]
}

/** True if the service was stopped and started during its rollout, after this task was created. */
export function precedesStart({ rollout, startedAtMs = 0 }: Service, task: Task): boolean {
  return rollout !== undefined && rollout.startedAtMs < startedAtMs && task.createdAtMs < startedAtMs
}

function lowestSlotOf(view: StoreView, service: string): number {
  for (const { slot, desired } of view.tasksOfService(service)) if (desired !== 'remove') return slot
  return 1
}

/** A successor that is only prepared does not count, because its slot can still drop it. */
function triesVersion(view: StoreView, { specVersion, trialSlots }: Rollout, slot: number, tasks: readonly Task[]): boolean {
  if (trialSlots?.includes(slot) && !viableTasks(view, tasks).some((task) => task.specVersion < specVersion)) return true
  if (tasks.every(({ node }) => node === undefined)) return false
  if (trialSlots !== undefined && !tasks.some(isMeantToRun)) return false
  const started = tasks.findLast(({ desired, node }) => desired === 'running' && node !== undefined)
  return [started, holderOf(view, tasks)].some((task) => task !== undefined && task.specVersion >= specVersion)
}

/** True if the slot cannot be scheduled. It may wait indefinitely, so it must not stop other slots from trying the version. */
function findsNoNode({ view, nowMs }: RolloutContext, tasks: readonly Task[]): boolean {
  const last = tasks.findLast(isMeantToRun)
  if (last === undefined || last.node !== undefined || nowMs < last.createdAtMs + placementMs) return false
  // Without any ready node, no other slot could do better.
  if (nowMs < placedAfterReturnMs(view, tasks) || ![...view.nodes()].some(({ state }) => state === 'ready')) return false
  return lacksNode(view, tasks) || lostCapacityEarlier(view, tasks)
}

/** True if another slot's new task has taken the capacity that this slot's old task has freed, and there is no other. */
function lostItsPlace(
  { view, service, spec }: RolloutContext,
  tasks: readonly Task[],
  updated: readonly Pick<Task, 'node'>[],
): boolean {
  const last = lastPlaced(tasks)
  if (last === undefined || !isTerminal(last.observed) || last.specVersion >= (service.rollout?.specVersion ?? 0)) return false
  return updated.some(({ node }) => node === last.node) && !hasCapacityFor(view, service, spec, () => true)
}

/** False if the new version may be serving on the slot's lost node, or may have changed its data. */
function mayLeaveTrial(context: RolloutContext, { specVersion }: Rollout, tasks: readonly Task[]): boolean {
  const placed = tasks.filter((task) => task.specVersion >= specVersion && task.node !== undefined)
  return tasks.some((task) => task.specVersion < specVersion) && !placed.some((task) => isServing(task) || hasData(context, task))
}

/**
 * True if the slot has started the new version on data for which it now waits. It keeps that version when its node returns.
 * Members of clustered software have a rule of their own.
 */
function isTiedToTrial({ view, ranking }: RolloutContext, { specVersion }: Rollout, tasks: readonly Task[]): boolean {
  const hasStarted = (task: Task): boolean =>
    task.specVersion >= specVersion && task.node !== undefined && lostItsNode(view, task)
  return membersOf(ranking) === undefined && tasks.some((task) => hasStarted(task) && volumeOwnersOfTask(view, task).length > 0)
}

export function hasData({ view, service }: RolloutContext, { specVersion }: Task): boolean {
  const { task } = view.spec(service.id, specVersion) ?? {}
  return task === undefined || hasOwnVolume(task) || mayHaveImageData(view, service, specVersion)
}

/** Until when the scheduler may be about to place a slot's task, because the slot's last node has just become ready. */
export function placedAfterReturnMs(view: StoreView, tasks: readonly Task[]): number {
  const node = view.node(lastPlaced(tasks)?.node ?? '')
  return node?.state === 'ready' ? node.stateAtMs + placementMs : 0
}

/** True if a superseded rollout has left an unproven version in the slot, on a node that can try the next one. */
function holdsUnprovenVersion({ view, service, ranking }: RolloutContext, tasks: readonly Task[]): boolean {
  const holder = lastGood(service.kept) && holderOf(view, tasks)
  return holder?.node !== undefined && !ranking.isGood(holder.specVersion) && ranking.uncertaintyOf(holder) === undefined
}

/** True if a start-first successor waits for the scheduler, or for the capacity of its predecessor. */
function isAboutToTry({ service }: RolloutContext, tasks: readonly Task[]): boolean {
  const last = tasks.findLast(isMeantToRun)
  return last?.specVersion === service.specVersion && last.desired === 'running' && tasks.some(isServing)
}

function isDownOnOldVersion({ view, ranking }: RolloutContext, { specVersion }: Rollout, tasks: readonly Task[]): boolean {
  const works = (task: Task): boolean => isServing(task) && !membersOf(ranking)?.isDown(task)
  return tasks.some((task) => task.specVersion < specVersion) && !viableTasks(view, tasks).some(works)
}

/** True if the slot is down because of its node or a stop. That can hit all slots at once, and says nothing about their version. */
function wasInterrupted({ view, service }: RolloutContext, tasks: readonly Task[]): boolean {
  // Its replacement may exist already.
  const recent = tasks.filter(({ specVersion }) => specVersion < (service.rollout?.specVersion ?? 0)).slice(-2)
  const last = recent.findLast((task) => lostItsNode(view, task) || precedesStart(service, task))
  return last !== undefined && !tasks.slice(tasks.indexOf(last) + 1).some(endedByOwnFault)
}
