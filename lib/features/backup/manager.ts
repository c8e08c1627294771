import type { Handlers } from '../../control/manager/api/handlers.js'
import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { WorkProgress } from '../../control/manager/work-progress.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import { streamBackup } from './handlers.js'
import { offSiteHandlers } from './leader/handlers.js'
import { imagePathsController } from './leader/image-paths.js'
import { BackupRunData } from './leader/run-data.js'
import { backupScheduleController } from './leader/schedule-controller.js'
import { backupProblems, findStuckTarget } from './leader/status.js'

/** The manager side of the backup feature: backups of the cluster state, and off-site backups, which also include the volumes. */
export function backupManager(deps: FeatureDeps & { readonly bulk: BulkTransport }) {
  const data = new BackupRunData(deps)
  const requests = new WorkProgress(deps.clock)
  const ofFile: Handlers<'backup'> = { backup: (key, { signal }) => streamBackup(deps, key, signal) }
  return managerFeature({
    handlers: { ...ofFile, ...offSiteHandlers(deps, data) },
    controllers: [data.controller, () => backupScheduleController(deps, requests), () => imagePathsController(deps)],
    problems: { ...backupProblems, finders: [...backupProblems.finders, (context) => findStuckTarget(context, requests)] },
    // Lets the rest of the manager hold back a volume's scheduled snapshot while a backup is waiting to read it.
    offers: { isAwaitedByBackup: data.waiting.has },
  })
}
