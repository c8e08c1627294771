/** Decides which slots a service has: one per replica, or one per suitable node. Pure. */

import { levelOf } from '../../model/level.js'
import type { Task } from '../../model/tasks/task.js'
import { parkedBeside } from './autoscale/parking.js'
import { globalPlaces } from './global.js'
import { inSteps, nothing, type PlanStep } from './plan.js'
import type { RolloutContext } from './rollout/context.js'
import { placeOf } from './rollout/place.js'
import { noneResting, type Resting, surveyOf } from './rollout/resting.js'
import { keptOf } from './shrink.js'
import { occupancyOf, slotAt, slotsOf } from './slots.js'
import type { Place } from './update.js'

export interface Layout {
  /** The slots that are not in `resting`, by number. New slots are vacant. */
  readonly places: readonly Place[]
  readonly resting: Resting
  /** The tasks of slots that the service no longer has. */
  readonly surplus: readonly Task[]
  /** Set while a scale-down has not yet chosen its slots. */
  readonly undecidedUntilMs?: number | undefined
}

/** Reads only the slots in which something happens, unless the number of slots has to change. */
export function* layoutOf(context: RolloutContext): Generator<PlanStep, Layout> {
  const { view, service, spec } = context
  if (spec.mode.isGlobal || context.canary !== undefined) return yield* wholeLayoutOf(context)
  const { resting, restless } = surveyOf(context)
  // Updates below level 3 derive their progress from all slots.
  if (levelOf(view.cluster) < 3 && restless.length + resting.outdatedCount > 0) return yield* wholeLayoutOf(context)
  const places: Place[] = []
  yield* inSteps(restless, (number) => {
    const place = placeOf(context, slotAt(view, service.id, number))
    if (place.occupancy.state !== 'vacant') places.push(place)
  })
  const count = resting.count + resting.newCount + places.length
  return count === spec.mode.replicas ? { places, resting, surplus: [] } : yield* wholeLayoutOf(context)
}

/** Reads every slot. It leads to the same plan as `layoutOf`. */
export function* wholeLayoutOf(context: RolloutContext): Generator<PlanStep, Layout> {
  const { view, service, spec, nowMs } = context
  const hasReplacements = levelOf(view.cluster) >= 3
  const all: Place[] = []
  yield* inSteps(slotsOf(view, service.id), (slot) =>
    all.push(hasReplacements ? placeOf(context, slot) : { slot, occupancy: occupancyOf(view, slot, service, spec, nowMs) }),
  )
  if (spec.mode.isGlobal) return { ...globalPlaces(view, spec, all), resting: noneResting }
  const taken = all.filter(({ occupancy }) => occupancy.state !== 'vacant')
  yield nothing
  const { places: kept, undecidedUntilMs } = yield* keptOf(context, taken)
  yield nothing
  const surplus: Task[] = []
  if (kept.length < taken.length) {
    const stays = new Set(kept)
    yield* inSteps(taken, (place) => {
      if (!stays.has(place)) surplus.push(...place.slot.tasks.filter(({ desired }) => desired !== 'remove'))
    })
  }
  const places: Place[] = []
  yield* inSteps(withNewPlaces(context, kept, all), (place) => places.push(place))
  return { places, resting: noneResting, surplus, undecidedUntilMs }
}

/** Yields the kept slots and as many free slots as are missing, by number: parked slots, and then the lowest. `all` is sorted. */
function* withNewPlaces({ service, spec }: RolloutContext, places: readonly Place[], all: readonly Place[]): Generator<Place> {
  if (places.length >= spec.mode.replicas) return yield* places
  // There are too few slots, so every occupied slot is kept.
  const returning = new Set(parkedBeside(service, places).slice(0, spec.mode.replicas - places.length))
  let missing = spec.mode.replicas - places.length - returning.size
  let at = 0
  for (let number = 1; missing > 0 || returning.size > 0 || at < all.length; number++) {
    const known = all[at]?.slot.number === number ? all[at++] : undefined
    const isTaken = known !== undefined && known.occupancy.state !== 'vacant'
    if (isTaken) yield known
    else if (returning.delete(number) || missing-- > 0)
      yield known ?? { slot: { number, tasks: [] }, occupancy: { state: 'vacant' } }
  }
}
