/**
 * Resolves the names by which users refer to slot volumes, `/skein-image/PATH@SERVICE.SLOT`. A slot volume is one that skein
 * creates for a replica's image VOLUME or anonymous mount. Its record ("binding") has a longer name, which includes the Docker
 * volume's.
 */

import { SkeinError } from '../../../base/errors.js'
import { isCopyVolume } from '../../../model/data/copy-volume.js'
import { isCopyPath } from '../../../model/data/files.js'
import { volumeNameForm } from '../../../model/data/mount.js'
import { isSlotVolume, isSlotVolumeDisplayName, newSlotBinding, withoutEngineName } from '../../../model/data/slot-volume.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { isPath, matchesSourceName, ownerOfData, sourceOf, unscopedData } from '../../../model/data/volume.js'
import { currentAmong } from '../../../protocol/store/resources/volume/locations.js'
import { namespaceOfData, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { slotOf } from './volume-use.js'

/**
 * Undefined if the name is not that of a slot's own volume. If the slot has none, the result is the binding that a restore creates.
 * @param name With the caller's scope. `@SERVICE.SLOT` may be missing.
 * @throws {SkeinError} ERR_SKEIN_AMBIGUOUS
 */
export function slotBindingNamed(view: StoreView, namespace: string, name: string, input: string): string | undefined {
  if (!isSlotVolumeDisplayName(input) || view.volume(name) !== undefined) return undefined
  const matches = [...view.volumes(), ...view.automaticVolumes()].filter(
    (each) =>
      isSlotVolume(each.name) &&
      namespaceOfData(view, each.name) === namespace &&
      (withoutEngineName(each.name) === name || matchesSourceName(each.name, input)) &&
      (each.automatic === undefined || view.service(each.automatic.service) !== undefined),
  )
  // A global service has a volume of this name on each node, so only its full name tells them apart.
  const labels = [
    ...new Set(
      matches.map((each) =>
        slotOf(each.name) === 0
          ? `${unscopedData(each.name)} on ${volumeOwnerOf(view, each.name)?.nodeName}`
          : unscopedData(each.name),
      ),
    ),
  ]
  if (labels.length <= 1) return currentAmong(matches)?.name ?? newSlotBinding(name, ownerOfData(name))
  const candidates = labels.slice(0, 10)
  throw new SkeinError('ERR_SKEIN_AMBIGUOUS', `${input} stands for several volumes: ${candidates.join(', ')}`, {
    kind: 'volume',
    ref: input,
    candidates,
  })
}

/** True if a restore or an import may write this binding. Only a service's mount gives the right to a path of the host. */
export function mayBeFilled(view: StoreView, name: string): boolean {
  if (isPath(name)) return view.volume(name) !== undefined || isSlotVolume(name)
  return volumeNameForm.test(name) && !isCopyVolume(name)
}

/**
 * Returns the snapshot or retired volume relabelled as data of `name`, or undefined if it cannot be restored there. A snapshot of
 * a slot's earlier volume fits its current one, and a retired volume fits any volume of its namespace.
 */
export function retargetCopy(view: StoreView, copy: DataCopy, name: string): DataCopy | undefined {
  const fits =
    !isCopyPath(name) && mayBeFilled(view, name) && namespaceOfData(view, name) === namespaceOfData(view, copy.names[0] ?? '')
  const own = copy.names.find((each) => (copy.retired ? fits : withoutEngineName(each) === withoutEngineName(name)))
  if (own === undefined || own === name) return own === undefined ? undefined : copy
  const swap = (items: readonly string[], from: string, to: string) => items.map((each) => (each === from ? to : each))
  return { ...copy, names: swap(copy.names, own, name), sources: swap(copy.sources, sourceOf(own), sourceOf(name)) }
}
