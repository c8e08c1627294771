/**
 * Lists a volume's restore points from the replicated store: its snapshots on the nodes, and the off-site backups that contain
 * it. `binding` is the name under which the store records the volume or directory.
 */

import { supports } from '../../../../model/capabilities.js'
import { checksumOf, knownBackups } from '../../../../model/data/known-backups.js'
import type { RestorePoint } from '../../../../model/data/restore-point.js'
import type { StoreView } from '../../view.js'
import { copiesOf, nodeOfCopy } from '../transfer/queries.js'

/** Whether all managers run a release that records restore points. */
export function recordsRestorePoints(view: StoreView): boolean {
  return supports(view.cluster, 'restorePoints')
}

/** Newest first. */
export function restorePointsOf(view: StoreView, binding: string): readonly RestorePoint[] {
  const snapshots = copiesOf(view, binding).map(
    (copy): RestorePoint => ({
      kind: 'snapshot',
      id: copy.id,
      takenAt: new Date(copy.atMs),
      nodeName: copy.nodeName,
      ...(nodeOfCopy(view, copy)?.state !== 'ready' && { isUnreachable: true }),
      ...(copy.pausedMs && { pausedMs: copy.pausedMs }),
    }),
  )
  return [...snapshots, ...backupsOf(view, binding)].sort((a, b) => b.takenAt.getTime() - a.takenAt.getTime())
}

/** The newest off-site backup that contains the volume, without building the whole list. */
export function newestBackupOf(view: StoreView, binding: string): RestorePoint | undefined {
  const [newest] = backupsOf(view, binding)
  return newest
}

function* backupsOf(view: StoreView, binding: string): Generator<RestorePoint> {
  // A backup's record lists its volumes (`saved`) by the checksums of their names. `pausesMs` says how long each one's tasks were
  // paused.
  const checksum = checksumOf({ binding })
  for (const { run, atMs, saved, pausesMs } of knownBackups(view.backupHistory())) {
    const at = saved.indexOf(checksum)
    const pausedMs = pausesMs?.[at]
    if (at >= 0) yield { kind: 'backup', id: run, takenAt: new Date(atMs), ...(pausedMs && { pausedMs }) }
  }
}
