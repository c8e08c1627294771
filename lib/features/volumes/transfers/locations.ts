/**
 * Works out which volumes a transfer (a move, snapshot or restore) reads and writes in each "pass", or round of copying. A
 * restore has steps called "legs": `fetch` stages the snapshot on the target, `save` takes an undo snapshot, `write` overwrites
 * the data, and `revert` puts the undo snapshot back.
 */

import { copyVolumeOf } from '../../../model/data/copy-volume.js'
import { legIdOf } from '../../../model/data/restore.js'
import {
  type DataCopy,
  isStoredSeparately,
  type NodeRef,
  type Transfer,
  type TransferPlan,
} from '../../../model/data/transfer.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import { copiesInNamespace } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { DataPlace } from '../../../runtime/drivers/engine-data.js'

/**
 * A snapshot or staged upload has a volume of its own, with a numbered `part` for each source. Other retained data stays under
 * its usual name.
 */
export function snapshotLocationsOf(copy: Pick<DataCopy, 'id' | 'kind' | 'sources' | 'isInPlace'>): readonly DataPlace[] {
  return copy.sources.map((source, part) => (isStoredSeparately(copy) ? { source: copyVolumeOf(copy.id), part } : { source }))
}

/** What the present pass of a transfer reads, and what it writes on the target. */
export interface PassRoute {
  /** The id under which the nodes know the pass. */
  readonly id: string
  readonly from: NodeRef
  readonly sent: readonly DataPlace[]
  readonly received: readonly DataPlace[]
}

export function routeOf(transfer: Transfer): PassRoute {
  const { kind, parts, from, to, leg, safeguards: { isStaged = false, saved = [] } = {} } = transfer
  const [id, sources] = [legIdOf(transfer.id, leg), parts.map(({ source }) => source)]
  if (leg === 'save' || leg === 'revert') {
    const undo = snapshotLocationsOf({ id: legIdOf(transfer.id, 'save'), kind: 'copy', sources: saved })
    const bound = saved.map((source) => ({ source, overwrites: true }))
    return leg === 'save' ? { id, from: to, sent: bound, received: undo } : { id, from: to, sent: undo, received: bound }
  }
  if (leg === 'write' && isStaged)
    return {
      id,
      from: to,
      sent: snapshotLocationsOf({ id: legIdOf(transfer.id, 'fetch'), kind: 'copy', sources }),
      received: parts,
    }
  const received = kind === 'copy' || leg === 'fetch' ? snapshotLocationsOf({ id, kind: 'copy', sources }) : parts
  return { id, from, sent: originOf(transfer), received }
}

/**
 * Where the data is on the sending node. `spare` is the id of the snapshot being restored, if any. `origin` is set instead for
 * the restore of a volume that its replica no longer uses, which is read directly.
 */
export function originOf({ spare, parts }: TransferPlan): readonly DataPlace[] {
  return parts.map(({ source, index, origin }, at) =>
    spare === undefined || origin !== undefined
      ? { source: origin ?? source }
      : { source: copyVolumeOf(spare), part: index ?? at },
  )
}

/**
 * What is left of the namespace's snapshot quota, or undefined without one.
 * @param leaving The snapshots that the new one replaces.
 */
export function bytesLeftIn(view: StoreView, namespace: string | undefined, leaving: readonly DataCopy[]): number | undefined {
  const limit = quotaOf(view, namespace, 'volumeCopyBytes')
  return (
    limit &&
    copiesInNamespace(view, namespace).reduce((left, copy) => left - (leaving.includes(copy) ? 0 : copy.sizeBytes), limit)
  )
}
