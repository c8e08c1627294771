/** Lists the data that a drain with `moveVolumes` takes off a node. Pure. */

import { absenceOf, followersOf, stopBlockerOf, targetsFor } from '../../../control/orchestrator/volumes/targets.js'
import type { VolumeBinding } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { groupOf } from '../../../protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { recordsSlotVolumes } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { isMountedNext } from '../slots/volume-use.js'

/**
 * Returns the volumes' names. An image's VOLUME or an anonymous volume that cannot move is left out, so that it does not block
 * the drain.
 */
export function leavingData(view: StoreView, from: Node, nowMs: number): readonly string[] {
  // True if the node can send data, a replica still uses the volume, and another node can take it together with the other volumes
  // of its tasks (`groupOf`). Unless it holds a database, stopping those tasks must also fit their disruption budget.
  const canMove = ({ name, automatic }: VolumeBinding): boolean => {
    const names = groupOf(view, [name], from.id)
    if (absenceOf(from) !== undefined || followersOf(view, names).length === 0) return false
    const targets = targetsFor(view, names, from.id).filter(recordsSlotVolumes)
    return targets.length > 0 && (automatic?.hold === 'database' || !stopBlockerOf(view, names, nowMs)?.isOverBudget)
  }
  // Applies to the "automatic" volumes, which skein creates for image VOLUMEs and anonymous mounts. One moves only if its
  // service's next task would mount it.
  const isWanted = (binding: VolumeBinding): boolean => {
    const service = view.service(binding.automatic?.service ?? '')
    return service !== undefined && isMountedNext(view, service, binding) && canMove(binding)
  }
  const isHere = ({ name }: VolumeBinding): boolean => volumeOwnerOf(view, name)?.node === from.id
  return [...[...view.volumes()].filter(isHere), ...[...view.automaticVolumes()].filter(isHere).filter(isWanted)].map(
    ({ name }) => name,
  )
}
