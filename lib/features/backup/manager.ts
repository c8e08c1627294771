import type { Handlers } from '../../control/manager/api/handlers.js'
import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import type { Bulk } from '../../protocol/contract/peers/bulk.js'
import { backup } from './handlers.js'
import { offSiteHandlers } from './leader/handlers.js'
import { imagePathsKeeper } from './leader/image-paths.js'
import { RunData } from './leader/run-data.js'
import { scheduleKeeper } from './leader/schedule-keeper.js'
import { backupProblems } from './leader/status.js'

/** Backups of the cluster's state, and runs that take the volumes off site too. */
export function backupManager(world: FeatureWorld & { readonly bulk: Bulk }) {
  const data = new RunData(world)
  const ofFile: Handlers<'backup'> = { backup: (key, { signal }) => backup(world, key, signal) }
  return managerFeature({
    handlers: { ...ofFile, ...offSiteHandlers(world, data) },
    keepers: [data.keeper, () => scheduleKeeper(world), () => imagePathsKeeper(world)],
    problems: backupProblems,
    offers: { isAwaitedByBackup: data.waiting.has },
  })
}
