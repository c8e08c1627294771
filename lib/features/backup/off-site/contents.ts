import { checksumOf, checksumOfFiles } from '../../../model/data/known-backups.js'
import { restorePointsLevel } from '../../../model/data/restore-point.js'
import type { BackupManifest } from './manifest.js'

/** What the cluster records of a backup's volumes. Managers below feature level 7 accept only `saved`. Pure. */
export function contentsOf({ level, volumes, files = [], missing }: BackupManifest) {
  return {
    saved: [...volumes.map(checksumOf), ...files.map(checksumOfFiles)],
    ...(level >= restorePointsLevel && {
      pausesMs: volumes.map(({ pausedMs = 0 }) => pausedMs),
      isIncomplete: missing.length > 0,
    }),
  }
}
