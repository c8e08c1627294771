import type { Handlers } from '../../control/manager/api/handlers.js'
import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { type BackupWorld, backup } from './handlers.js'

/** Backups of the cluster's state. */
export function backupManager(world: FeatureWorld & Pick<BackupWorld, 'bulk'>) {
  const handlers: Handlers<'backup'> = { backup: (key, { signal }) => backup(world, key, signal) }
  return managerFeature({ handlers })
}
