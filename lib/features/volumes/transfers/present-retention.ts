/**
 * Describes retention for a manual volume snapshot in API responses: when it will be deleted, and which older snapshots it
 * displaces.
 */

import { dueAfter, schedulesOf } from '../../../control/orchestrator/volumes/schedules.js'
import { wasScheduled } from '../../../control/orchestrator/volumes/snapshot-space.js'
import { coversNames, isActive, type Transfer } from '../../../model/data/transfer.js'
import type { VolumeTransfer } from '../../../protocol/contract/data/transfers.js'
import { copiesDisplacedBy } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

export function presentRetention(
  view: StoreView,
  transfer: Transfer,
): Pick<VolumeTransfer, 'isPinned' | 'retention' | 'warnings'> {
  // The transfer is the operation that takes the snapshot. `keep` is the number of snapshots to retain, and is absent for an
  // export's temporary one.
  const { id, keep, phase } = transfer
  if (keep === undefined || !(isActive(transfer) || phase === 'done')) return {}
  if ((view.dataCopy(id) ?? transfer).isPinned) return { isPinned: true }
  if (transfer.scheduledAtMs !== undefined) return {}
  const doomed = isActive(transfer) ? copiesDisplacedBy(view, transfer) : []
  const warnings = doomed
    .filter((copy) => !wasScheduled(copy))
    .map(
      (copy) =>
        `retention deletes the manual snapshot ${copy.id} once this one is complete; a snapshot taken with --pin displaces none`,
    )
  const expiresAtMs = expiryOf(view, transfer, keep)
  const displaces = transfer.displaced ?? doomed.map((copy) => copy.id)
  return {
    retention: { keep, displaces, ...(Number.isFinite(expiresAtMs) && { expiresAt: new Date(expiresAtMs) }) },
    ...(warnings.length > 0 && { warnings }),
  }
}

/** The time of the scheduled snapshot that displaces this one. Infinity without a schedule. */
function expiryOf(view: StoreView, transfer: Transfer, keep: number): number {
  const schedules = schedulesOf(view).filter((schedule) => coversNames(schedule, transfer))
  let atMs = transfer.startedAtMs
  for (let newer = 0; newer < keep && Number.isFinite(atMs); newer++)
    atMs = Math.min(...schedules.map((schedule) => dueAfter(schedule, atMs)))
  return atMs
}
