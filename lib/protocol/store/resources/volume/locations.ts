/**
 * Lists the storage locations of one slot (replica): the mounts in its spec and its image's VOLUME paths. Each is combined with
 * its binding, the store's record of which node has the data. Pure.
 */

import { type StorageLocation, storageLocationsOf } from '../../../../model/data/storage-locations.js'
import { sourceOf, type VolumeBinding } from '../../../../model/data/volume.js'
import type { Service } from '../../../../model/spec/service.js'
import type { StoreView } from '../../view.js'
import { ownVolumesOfTask, pathOf, pinsSlotToNode, type SlotRef } from './slot-queries.js'

/**
 * @param declared The image's VOLUME paths, or `unknown` if no node has reported them. The paths of the slot's recorded volumes
 * count too.
 */
export function locationsOfSlot(
  view: StoreView,
  task: SlotRef,
  declared?: readonly string[] | 'unknown',
): readonly StorageLocation[] {
  const spec = view.spec(task.service, task.specVersion)
  if (spec === undefined) return []
  // The volumes that skein created for this slot, for the image's VOLUMEs and for anonymous volumes.
  const own = ownVolumesOfTask(view, task)
  const recorded = own.flatMap(({ name, automatic }) => ((automatic?.kind ?? 'image') === 'image' ? pathOf(name) : []))
  const declaredPaths = declared ?? declaredPathsOf(view.service(task.service))
  const paths =
    declaredPaths === 'unknown' && recorded.length === 0
      ? declaredPaths
      : [...(declaredPaths === 'unknown' ? [] : declaredPaths), ...recorded]
  return storageLocationsOf(spec, paths, task).map((location) => {
    // A location has `data` if the spec names its volume or directory. Otherwise look for the slot's own volume at that path.
    const binding = location.data
      ? view.volume(location.data.name)
      : currentAmong(own.filter(({ name }) => pathOf(name) === location.target))
    return binding === undefined ? location : withBinding(location, binding)
  })
}

/** After a change of the image, these are the earlier image's paths until a new task runs. */
export function declaredPathsOf(service: Service | undefined): readonly string[] {
  return service?.spec.task.image === undefined ? [] : (service.imagePaths?.paths ?? [])
}

/** Of a slot's volumes at one path, the one that pins the slot to its node, or else the one that a task was given last. */
export function currentAmong(bindings: readonly VolumeBinding[]): VolumeBinding | undefined {
  const usedAtMs = ({ automatic }: VolumeBinding): number => automatic?.usedAtMs ?? 0
  return bindings.find(pinsSlotToNode) ?? bindings.toSorted((a, b) => usedAtMs(b) - usedAtMs(a))[0]
}

/**
 * Refines a location's kind by its binding. A binding without a node is network storage. A slot's own volume counts as a named
 * volume once its binding is no longer `automatic`, and as `database` if database files keep the slot on its node.
 */
function withBinding(location: StorageLocation, binding: VolumeBinding): StorageLocation {
  const { name, node, automatic } = binding
  if (location.data !== undefined) return node === undefined ? { ...location, kind: 'network' } : location
  const data = { name, source: sourceOf(name), isWritten: true, binds: pinsSlotToNode(binding) }
  return {
    ...location,
    data,
    kind: automatic === undefined ? 'volume' : automatic.hold === 'database' ? 'database' : location.kind,
  }
}
