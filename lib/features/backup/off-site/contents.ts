import { checksumOf, checksumOfFiles, checksumOfOutput } from '../../../model/data/known-backups.js'
import type { BackupManifest } from './manifest.js'

/**
 * Summarises an off-site backup's manifest for the cluster's list of backups. `saved` identifies its volumes, project files and
 * command outputs by checksums of their names. `pausesMs` is how long each volume's tasks were paused. Pure.
 */
export function contentsOf({ volumes, files = [], missing }: BackupManifest) {
  return {
    saved: [
      ...volumes.map(checksumOf),
      ...files.map(checksumOfFiles),
      ...volumes.filter(({ isOutput }) => isOutput).map(checksumOfOutput),
    ],
    pausesMs: volumes.map(({ pausedMs = 0 }) => pausedMs),
    isIncomplete: missing.length > 0,
  }
}
