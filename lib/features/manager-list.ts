/** The manager's side of every feature. It loads whole with the manager, because an upgrade may replace the files later. */

import { type CompleteFeatures, type FeatureDeps, featureList } from '../control/manager/feature-list.js'
import type { Manager } from '../control/manager/manager.js'
import type { AcmeOptions } from '../model/traffic/http-route.js'
import type { PeerReportFetcher } from '../protocol/contract/insight/bug-report.js'
import type { BlobStoreCaller } from '../protocol/contract/peers/blob-store.js'
import type { BulkTransport } from '../protocol/contract/peers/bulk.js'
import { autoscaleManager } from './autoscale/manager.js'
import { backupManager } from './backup/manager.js'
import { blobsManager } from './blobs/manager.js'
import { cacheManager } from './cache/manager.js'
import { coordinationManager } from './coordination/manager.js'
import { imagesManager } from './images/manager.js'
import { kvManager } from './kv/manager.js'
import type { OwnMachines } from './machines/index.js'
import { machinesManager } from './machines/manager.js'
import { namespacesManager } from './namespaces/manager.js'
import { problemsManager } from './problems/manager.js'
import { queuesManager } from './queues/manager.js'
import { rebuildManager } from './rebuild/manager.js'
import { routesManager } from './routes/manager.js'
import { stacksManager } from './stacks/manager.js'
import { topicsManager } from './topics/manager.js'
import { usageManager } from './usage/manager.js'
import type { UsageSources } from './usage/usage-watch.js'
import { volumesManager } from './volumes/manager.js'

/** What the features need of their peer. */
export interface ManagerFeatureDeps {
  readonly acme: AcmeOptions | undefined
  readonly callBlobStore: BlobStoreCaller
  readonly fetchPeerReport: PeerReportFetcher
  readonly bulk: BulkTransport
  readonly machines: Pick<OwnMachines, 'get' | 'named'>
  readonly usageSources?: UsageSources
}

/** A manager together with the `offers` of all features: the objects and functions that each exposes to other code. */
export type FullManager = Manager<ReturnType<typeof managerFeatures>['offers']>

/** A feature may use what the features before it offer. */
export function managerFeatures(deps: FeatureDeps, featureDeps: ManagerFeatureDeps) {
  return featureList(deps, featureDeps)
    .add(coordinationManager)
    .add(kvManager)
    .add(topicsManager)
    .add(cacheManager)
    .add(queuesManager)
    .add(machinesManager)
    .add(blobsManager)
    .add(volumesManager)
    .add(rebuildManager)
    .add(namespacesManager)
    .add(imagesManager)
    .add(stacksManager)
    .add(routesManager)
    .add(usageManager)
    .add(autoscaleManager)
    .add(backupManager)
    .add(problemsManager) satisfies CompleteFeatures
}
