/**
 * Remembers which slots (numbered replicas) had data when they were removed. A slot is parked if it is removed by a scale to 0,
 * or without an operator's request, as by autoscaling. It keeps its data, and parked slots are refilled first when the service
 * grows again.
 */

import { isDeepStrictEqual } from 'node:util'
import { dataOf } from '../../../model/data/volume.js'
import type { ParkedSlot } from '../../../model/spec/autoscale.js'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import type { Task } from '../../../model/tasks/task.js'
import type { Op } from '../../../protocol/store/command.js'
import { lastRunOf } from '../../../protocol/store/resources/volume/queries.js'
import { returnsToItsNode } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { RolloutContext } from '../rollout/context.js'
import { slotsOf } from '../slots.js'
import type { SlotState } from '../update.js'

/** True if a slot keeps data on its node: in a VOLUME of its image, or in a mounted volume or directory. Slot 1 stands for all. */
export function hasSlotData({ id, imageVolumesVersion }: Service, spec: ResolvedServiceSpec): boolean {
  return imageVolumesVersion !== undefined || dataOf(spec, id, 1).length > 0
}

/**
 * Updates the service's list of parked slots. The slots that were removed last return first.
 * @param surplus The tasks that this plan removes, after these operations.
 */
export function parkingOps({ view, service, spec }: RolloutContext, surplus: readonly Task[]): readonly Op[] {
  const { id, parked = [] } = service
  const parks = surplus.length > 0 && !spec.mode.isGlobal && isToBeParked(service, spec, surplus)
  if (!parks && parked.length === 0) return []
  const withNode = (slot: number): readonly ParkedSlot[] => {
    const { node: on = '', specVersion = 0 } = lastRunOf(view, id, slot) ?? {}
    const node = view.node(on)
    return node === undefined ? [] : [{ slot, nodeName: node.name, specVersion }]
  }
  const going = new Set(surplus.map(({ slot }) => slot))
  const idle = [...(parks ? [...going].flatMap(withNode) : []), ...parked.filter(({ slot }) => !lastRunOf(view, id, slot))]
  const live = [...slotsOf(view, id)].flatMap(({ number }) => (going.has(number) ? [] : withNode(number)))
  // While any slot is parked, the list holds all slots in the order in which they are filled, with the live ones first.
  const slots = idle.length === 0 ? [] : [...live, ...idle]
  return isDeepStrictEqual(slots, parked) ? [] : [{ op: 'service.parked', id, slots }]
}

/**
 * A backup contains no tasks, so it records the slots with data as parked, unless they are numbered 1 to n. A restore then fills
 * the same slots.
 */
export function parkedForBackup(view: StoreView, service: Service): Service {
  const { id, parked = [] } = service
  const spec = view.spec(id, service.specVersion)
  if (!spec || spec.mode.isGlobal || spec.mode.job || !hasSlotData(service, spec)) return service
  const live = [...slotsOf(view, id)].filter(({ tasks }) => tasks.some(({ desired }) => desired !== 'remove'))
  if (parked.length > 0 || live.every(({ number }, at) => number === at + 1)) return service
  const slots = live.map(({ number: slot }) => {
    const { node = '', specVersion = 0 } = lastRunOf(view, id, slot) ?? {}
    return { slot, nodeName: view.node(node)?.name ?? '', specVersion }
  })
  return { ...service, parked: slots }
}

function isToBeParked(service: Service, spec: ResolvedServiceSpec, surplus: readonly Task[]): boolean {
  // Only the record of the slot tells later on which node such data has stayed.
  if (spec.mode.replicas === 0 && returnsToItsNode(service, spec)) return true
  return (isImplicitScale(service) || stopsWithGaps(service.id, spec, surplus)) && hasSlotData(service, spec)
}

/** True unless an operator has named the present count. A rollback and the end of autoscaling change it as a side effect. */
function isImplicitScale({ autoscaled, previous, rollout, updatedAtMs }: Service): boolean {
  return (
    (autoscaled ?? previous?.autoscale) !== undefined || (rollout?.rollback !== undefined && rollout.startedAtMs >= updatedAtMs)
  )
}

/**
 * True for a scale to 0 of slots that have separate data and are not numbered 1 to n. Scaling back up would fill the lowest
 * slots, whose data may be outdated since an earlier scale-down.
 */
function stopsWithGaps(service: string, spec: ResolvedServiceSpec, surplus: readonly Task[]): boolean {
  if (spec.mode.replicas > 0) return false
  const count = new Set(surplus.map(({ slot }) => slot)).size
  const boundBy = (slot: number) => dataOf(spec, service, slot).filter(({ binds }) => binds)
  return surplus.some(({ slot }) => slot > count) && !isDeepStrictEqual(boundBy(1), boundBy(2))
}

/** The numbers of the parked slots that are not among `slotStates`, in the order of their return. */
export function unusedParkedSlots({ parked }: Service, slotStates: readonly SlotState[]): readonly number[] {
  if (parked === undefined) return []
  const taken = new Set(slotStates.map(({ slot }) => slot.number))
  return parked.map(({ slot }) => slot).filter((slot) => !taken.has(slot))
}
