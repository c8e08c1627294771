/** Decides which old snapshots are deleted when the node that receives a scheduled snapshot is short of disk space. Pure. */
import { coversNames, type DataCopy, type Transfer } from '../../../model/data/transfer.js'
import {
  copiesDisplacedBy,
  copiesOf,
  isInUse,
  newestGoodCopyOf,
  nodeOfCopy,
} from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

export interface SpacePlan {
  readonly deleted: readonly DataCopy[]
  /** What is still lacking afterwards. */
  readonly lackingBytes: number
}

/**
 * Chooses the oldest scheduled snapshots of the same data on that node. It chooses none if all of them would not be enough.
 * @param stage A `complete` snapshot is recorded in the same command as the deletions, so its predecessor may go.
 */
export function planSpace(view: StoreView, transfer: Transfer, stage: 'incomplete' | 'complete', wantedBytes: number): SpacePlan {
  const isThere = (copy: DataCopy): boolean => nodeOfCopy(view, copy)?.id === transfer.to.node
  // The snapshots that retention deletes anyway once this one is recorded. Like those already marked as dropped, they count as
  // free space.
  const displaced = stage === 'complete' ? copiesDisplacedBy(view, transfer) : []
  const leaving = [...view.dataCopies()].filter((copy) => isThere(copy) && (copy.isDropped || displaced.includes(copy)))
  const lackingBytes = Math.max(0, Math.ceil(leaving.reduce((left, { sizeBytes }) => left - sizeBytes, wantedBytes)))
  const newest = stage === 'complete' ? [] : transfer.names.map((name) => newestGoodCopyOf(view, name))
  const candidates = [...new Set(transfer.names.flatMap((name) => copiesOf(view, name)))]
    .filter((copy) => isThere(copy) && wasScheduled(copy) && !copy.isPinned && coversNames(transfer, copy))
    .filter((copy) => !leaving.includes(copy) && !newest.includes(copy) && !isInUse(view, copy))
    .sort((a, b) => a.atMs - b.atMs)
  const deleted: DataCopy[] = []
  let freedBytes = 0
  for (const copy of candidates) {
    if (freedBytes >= lackingBytes) break
    deleted.push(copy)
    freedBytes += copy.sizeBytes
  }
  return freedBytes >= lackingBytes ? { deleted, lackingBytes: 0 } : { deleted: [], lackingBytes }
}

/** Where the record does not say, the id does: `planCopies` makes hexadecimal ids, and those of requests are in base 36. */
export function wasScheduled({ id, isScheduled }: DataCopy): boolean {
  return isScheduled ?? /^[0-9a-f]{12}$/.test(id)
}
