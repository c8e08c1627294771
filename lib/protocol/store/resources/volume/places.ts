/** A slot's inventory, with what the tables add to its spec. Pure. */

import { type Place, placesOf } from '../../../../model/data/places.js'
import { sourceOf, type VolumeBinding } from '../../../../model/data/volume.js'
import type { Service } from '../../../../model/spec/service.js'
import type { View } from '../../view.js'
import { holdsItsSlot, ownVolumesOfTask, pathOf, type SlotRef } from './slot-queries.js'

/** @param declared The image's VOLUME paths. The paths of the slot's recorded volumes count too. */
export function placesOfSlot(view: View, task: SlotRef, declared?: readonly string[] | 'unknown'): readonly Place[] {
  const spec = view.spec(task.service, task.specVersion)
  if (spec === undefined) return []
  const own = ownVolumesOfTask(view, task)
  const recorded = own.flatMap(({ name, automatic }) => ((automatic?.kind ?? 'image') === 'image' ? pathOf(name) : []))
  const given = declared ?? declaredPathsOf(view.service(task.service))
  const paths = given === 'unknown' && recorded.length === 0 ? given : [...(given === 'unknown' ? [] : given), ...recorded]
  return placesOf(spec, paths, task).map((place) => {
    const binding = place.data
      ? view.volume(place.data.name)
      : currentAmong(own.filter(({ name }) => pathOf(name) === place.target))
    return binding === undefined ? place : withBinding(place, binding)
  })
}

/** After a change of the image, these are the earlier image's paths until a new task runs. */
export function declaredPathsOf(service: Service | undefined): readonly string[] {
  return service?.spec.task.image === undefined ? [] : (service.imagePaths?.paths ?? [])
}

/** Of a slot's volumes at one path, the one that holds the slot, or else the one that a task was given last. */
export function currentAmong(bindings: readonly VolumeBinding[]): VolumeBinding | undefined {
  const usedAtMs = ({ automatic }: VolumeBinding): number => automatic?.usedAtMs ?? 0
  return bindings.find(holdsItsSlot) ?? bindings.toSorted((a, b) => usedAtMs(b) - usedAtMs(a))[0]
}

function withBinding(place: Place, binding: VolumeBinding): Place {
  const { name, node, automatic } = binding
  if (place.data !== undefined) return node === undefined ? { ...place, kind: 'network' } : place
  const data = { name, source: sourceOf(name), isWritten: true, binds: holdsItsSlot(binding) }
  return { ...place, data, kind: automatic === undefined ? 'volume' : automatic.hold === 'database' ? 'database' : place.kind }
}
