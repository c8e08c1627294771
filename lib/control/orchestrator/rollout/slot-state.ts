// Works out the state of a slot (one replica) during an update, a drain or a rebalance, when it may have two live tasks: the one
// that is serving, and its replacement.

import type { Task } from '../../../model/tasks/task.js'
import { hasCapacityFor } from '../../../scheduler/index.js'
import { occupancyOf, type Slot, viableTasks } from '../slots.js'
import { membersOf } from '../stops/members.js'
import { taskTier } from '../stops/task-ranking.js'
import { isServing, mustLeave } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import { hasCanariesBeside, isHeld, type RolloutContext } from './context.js'
import { versionFor, versionForMove } from './next-version.js'

/** Reads a slot. In a replacement, the slot is filled by its running task, the incumbent, and also has a `successor`. */
export function slotStateOf(context: RolloutContext, fullSlot: Slot): SlotState {
  const { view, service, nowMs, canary } = context
  // Canaries that run beside the old tasks are managed separately, so they are hidden here.
  const slot =
    canary && hasCanariesBeside(context)
      ? { ...fullSlot, tasks: fullSlot.tasks.filter((task) => task.specVersion < canary.fromVersion) }
      : fullSlot
  // The version of the slot's next task. During an update, that may be an earlier one.
  const specVersion = versionFor(context, slot) ?? service.specVersion
  const isCurrent = specVersion === service.specVersion
  const spec = isCurrent ? context.spec : (view.spec(service.id, specVersion) ?? context.spec)
  const counted = isCurrent ? slot : withoutUntried(context, slot)
  const slotState = {
    slot,
    occupancy: occupancyOf(view, counted, isCurrent ? service : { ...service, specVersion }, spec, nowMs),
  }
  const able = slot.tasks.length < 2 ? [] : viableTasks(view, slot.tasks)
  const [incumbent, successor] = [able.find(isServing), able.at(-1)]
  if (incumbent === undefined || successor === undefined || incumbent === successor) return slotState
  const occupancy = { state: 'filled', task: incumbent } as const
  // A successor that is left out of the result is no longer wanted, and will be stopped.
  if (movesBeforeUpdate(context, incumbent, successor)) return { slot, occupancy }
  if (isSuccessorWanted(context, incumbent, successor)) return { slot, occupancy, successor }
  // A member that is seen to run must not give way to one that may be dead.
  const { ranking } = context
  if (
    ranking.works(incumbent, taskTier.doubtful) === 'unknown' &&
    ranking.works(successor, taskTier.doubtful) === 'yes' &&
    membersOf(ranking)
  )
    return slotState
  // After a restart, a superseded canary can be the older task of its slot. The good task stays all the same.
  const isFormerCanary = incumbent.specVersion > successor.specVersion && !context.freshness.isCurrent(incumbent)
  if (isFormerCanary && ranking.of(successor) === taskTier.good) return slotState
  // A task whose node has returned gives way to its running replacement, but never to a version that is being rolled back.
  return context.freshness.isCurrent(successor) || successor.specVersion === incumbent.specVersion
    ? slotState
    : { slot, occupancy }
}

/**
 * Hides the new version's tasks, unless this slot was chosen to try that version. A prepared successor must not take over just
 * because the old task has ended.
 */
function withoutUntried({ service: { rollout }, trial }: RolloutContext, slot: Slot): Slot {
  if (rollout === undefined || trial === undefined || trial.slots.has(slot.number)) return slot
  return { ...slot, tasks: slot.tasks.filter(({ specVersion }) => specVersion < rollout.specVersion) }
}

/**
 * True if the task should leave its draining node on its old, good version. A drain has a deadline, so it must not wait for a new
 * version that may never serve.
 */
function movesBeforeUpdate(context: RolloutContext, incumbent: Task, successor: Task): boolean {
  const { view, service, ranking } = context
  if (service.rollout?.done !== 0 || !mustLeave(view, incumbent)) return false
  // From the tier `onTrial` up, the successor is already running healthily.
  if (successor.specVersion === versionForMove(context, incumbent) || ranking.of(successor) >= taskTier.onTrial) return false
  const own = view.spec(service.id, incumbent.specVersion)
  return own !== undefined && ranking.of(incumbent) === taskTier.good && hasCapacityFor(view, service, own, () => true)
}

/**
 * True if the successor belongs to a rebalance, a move off the node, or an update. While an update is held, as by a pause, only a
 * successor that already runs is kept.
 */
function isSuccessorWanted(context: RolloutContext, incumbent: Task, successor: Task): boolean {
  const { view, freshness } = context
  if (context.service.rebalance?.moves.some(({ to }) => to === successor.handle)) return true
  if (mustLeave(view, incumbent) && successor.specVersion === versionForMove(context, incumbent)) return true
  return !freshness.isCurrent(incumbent) && freshness.isCurrent(successor) && (!isHeld(context) || isServing(successor))
}
