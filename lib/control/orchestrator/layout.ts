/**
 * Decides which slots (numbered replicas) a service has: one per replica, or one per suitable node for a global service. Resting
 * slots run steadily and need no attention. They are only counted, which keeps planning cheap for a large service.
 */

import type { Task } from '../../model/tasks/task.js'
import { unusedParkedSlots } from './autoscale/parking.js'
import { globalSlots } from './global.js'
import { emptyStep, inSteps, type PlanStep } from './plan.js'
import type { RolloutContext } from './rollout/context.js'
import { noneResting, type RestingSlots, surveyOf } from './rollout/resting.js'
import { slotStateOf } from './rollout/slot-state.js'
import { retainedSlotsOf } from './shrink.js'
import { slotAt, slotsOf } from './slots.js'
import type { SlotState } from './update.js'

export interface SlotLayout {
  /** The slots that are not in `resting`, by number. New slots are vacant. */
  readonly slotStates: readonly SlotState[]
  readonly resting: RestingSlots
  /** The tasks of slots that the service no longer has. */
  readonly surplus: readonly Task[]
  /** Set while a scale-down has not yet chosen its slots. */
  readonly undecidedUntilMs?: number | undefined
}

/** Reads only the slots in which something happens, unless the number of slots has to change. */
export function* layoutOf(context: RolloutContext): Generator<PlanStep, SlotLayout> {
  const { view, service, spec } = context
  if (spec.mode.isGlobal || context.canary !== undefined) return yield* fullLayoutOf(context)
  const { resting, restless } = surveyOf(context)
  const slotStates: SlotState[] = []
  yield* inSteps(restless, (number) => {
    const slotState = slotStateOf(context, slotAt(view, service.id, number))
    if (slotState.occupancy.state !== 'vacant') slotStates.push(slotState)
  })
  const count = resting.count + resting.newCount + slotStates.length
  return count === spec.mode.replicas ? { slotStates, resting, surplus: [] } : yield* fullLayoutOf(context)
}

/** Reads every slot. It leads to the same plan as `layoutOf`. */
export function* fullLayoutOf(context: RolloutContext): Generator<PlanStep, SlotLayout> {
  const { view, service, spec } = context
  const all: SlotState[] = []
  yield* inSteps(slotsOf(view, service.id), (slot) => all.push(slotStateOf(context, slot)))
  if (spec.mode.isGlobal) return { ...globalSlots(view, spec, all), resting: noneResting }
  const taken = all.filter(({ occupancy }) => occupancy.state !== 'vacant')
  yield emptyStep
  // After a scale-down, this chooses the slots that stay.
  const { slotStates: retained, undecidedUntilMs } = yield* retainedSlotsOf(context, taken)
  yield emptyStep
  const surplus: Task[] = []
  if (retained.length < taken.length) {
    const stays = new Set(retained)
    yield* inSteps(taken, (slotState) => {
      if (!stays.has(slotState)) surplus.push(...slotState.slot.tasks.filter(({ desired }) => desired !== 'remove'))
    })
  }
  const slotStates: SlotState[] = []
  yield* inSteps(withNewSlots(context, retained, all), (slotState) => slotStates.push(slotState))
  return { slotStates, resting: noneResting, surplus, undecidedUntilMs }
}

/**
 * Yields the kept slots and as many new ones as are missing, sorted by number. Parked slots, which kept their data after a
 * scale-down, are reused first, and then the lowest free numbers. `all` must be sorted.
 */
function* withNewSlots(
  { service, spec }: RolloutContext,
  slotStates: readonly SlotState[],
  all: readonly SlotState[],
): Generator<SlotState> {
  if (slotStates.length >= spec.mode.replicas) return yield* slotStates
  // There are too few slots, so every occupied slot is kept.
  const returning = new Set(unusedParkedSlots(service, slotStates).slice(0, spec.mode.replicas - slotStates.length))
  let missing = spec.mode.replicas - slotStates.length - returning.size
  let at = 0
  for (let number = 1; missing > 0 || returning.size > 0 || at < all.length; number++) {
    const known = all[at]?.slot.number === number ? all[at++] : undefined
    const isTaken = known !== undefined && known.occupancy.state !== 'vacant'
    if (isTaken) yield known
    else if (returning.delete(number) || missing-- > 0)
      yield known ?? { slot: { number, tasks: [] }, occupancy: { state: 'vacant' } }
  }
}
