/**
 * During a rebuild (disaster recovery), distinguishes lost data that tasks are waiting for from data that only removed replicas
 * used.
 */

import { isPath, slotOfPath } from '../../../model/data/volume.js'
import { lostBindings } from '../../../protocol/store/resources/cluster/rebuild.js'
import { boundVolumesOfTask, slotsInUse } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

/**
 * The lost directories of slots (replicas) that an operator has scaled away. Slots that are only parked, as by autoscaling, and
 * services at 0 replicas will need their data again.
 */
export function leftOverData(view: StoreView): ReadonlySet<string> {
  // A binding records which node has some data. That of a directory is named `PATH@SERVICE.SLOT`.
  const paths = lostBindings(view).flatMap(({ name }) => (isPath(name) ? name : []))
  const isScaledAway = (name: string): boolean =>
    [...view.services()].some((service) => {
      const { id, specVersion } = service
      const slot = slotOfPath(name)
      if (!boundVolumesOfTask(view, { service: id, specVersion, slot }).includes(name)) return false
      const slots = slotsInUse(view, service)
      const replicas = view.spec(id, specVersion)?.mode.replicas ?? 0
      return replicas > 0 && !slots.includes(slot) && (slots.length >= replicas || slot > replicas)
    })
  return new Set(paths.filter(isScaledAway))
}
