/** A slot with data that the autoscaler removes is parked: it keeps its data, and returns before any new slot. Pure. */

import { isDeepStrictEqual } from 'node:util'
import { levelOf } from '../../model/level.js'
import type { Service } from '../../model/service.js'
import type { Task } from '../../model/task.js'
import { dataOf } from '../../model/volume.js'
import type { Op } from '../../store/command.js'
import { lastRunOf } from '../../store/nouns/volume/queries.js'
import type { Course } from '../rollout/course.js'
import type { Place } from '../update.js'

/**
 * Parks the slots that go now, and forgets those that have run again. The slots that stayed longest return first.
 * @param surplus The tasks that this plan removes, after these operations.
 */
export function parkingOps({ view, service, spec }: Course, surplus: readonly Task[]): readonly Op[] {
  const { id, autoscaled, imageVolumesVersion, parked = [] } = service
  if (surplus.length + parked.length === 0 || levelOf(view.cluster) < 6) return []
  const parks = autoscaled !== undefined && (imageVolumesVersion !== undefined || dataOf(spec, id, 1).length > 0)
  const going = [...new Set(parks ? surplus.map(({ slot }) => slot) : [])].flatMap((slot) => {
    const node = view.node(lastRunOf(view, id, slot)?.node ?? '')
    return node === undefined ? [] : { slot, nodeName: node.name }
  })
  const slots = [...going, ...parked.filter(({ slot }) => lastRunOf(view, id, slot) === undefined)]
  return isDeepStrictEqual(slots, parked) ? [] : [{ op: 'service.parked', id, slots }]
}

/** The numbers of the parked slots that are not among `places`, in the order of their return. */
export function parkedBeside({ parked }: Service, places: readonly Place[]): readonly number[] {
  if (parked === undefined) return []
  const taken = new Set(places.map(({ slot }) => slot.number))
  return parked.map(({ slot }) => slot).filter((slot) => !taken.has(slot))
}
