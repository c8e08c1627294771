/**
 * Looks up the figures that are shown for a volume: its size, the times of its newest snapshot (copy) and off-site backup, and
 * whether a scheduled snapshot is overdue.
 */
import { newestBackupOf } from '../../../protocol/store/resources/backup/restore-points.js'
import { sizesByName } from '../../../protocol/store/resources/disk/queries.js'
import { newestGoodCopies } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { overdueCopies } from './schedules.js'

interface DataStats {
  readonly sizeBytes?: number
  readonly copiedAt?: Date
  readonly isCopyOverdue?: boolean
  readonly backedUpAt?: Date
}

export function dataStatsOf(view: StoreView, wallMs: number): (name: string) => DataStats {
  const sizes = sizesByName(view)
  const copies = newestGoodCopies(view)
  const overdue = overdueCopies(view, wallMs)
  return (name) => {
    const sizeBytes = sizes.get(name)
    const newest = copies.get(name)
    const backup = newestBackupOf(view, name)
    return {
      ...(sizeBytes !== undefined && { sizeBytes }),
      ...(newest && { copiedAt: new Date(newest.atMs) }),
      ...(overdue.has(name) && { isCopyOverdue: true }),
      ...(backup && { backedUpAt: backup.takenAt }),
    }
  }
}
