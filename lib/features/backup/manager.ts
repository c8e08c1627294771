import { type BackupWorld, backup } from '../../manager/control/backup.js'
import type { Handlers } from '../../manager/control/handlers.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'

/** Backups of the cluster's state. */
export function backupManager(world: FeatureWorld & Pick<BackupWorld, 'bulk'>) {
  const handlers: Handlers<'backup'> = { backup: (key, { signal }) => backup(world, key, signal) }
  return managerFeature({ handlers })
}
