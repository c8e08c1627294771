/**
 * Assembles the client API from the `client.ts` of every feature. This list is loaded with the package, so each `client.ts` keeps
 * heavy code behind `import()`.
 */

import type { ClientDeps } from '../control/client/calls.js'
import type { CoreClientHooks } from '../control/client/cluster.js'
import { backupClient } from './backup/client.js'
import { blobsClient } from './blobs/client.js'
import { cacheClient } from './cache/client.js'
import { coordinationClient, type WithCoordinator } from './coordination/client.js'
import { imagesClient } from './images/client.js'
import { kvClient } from './kv/client.js'
import { machinesClient } from './machines/client.js'
import type { MachineHandleDeps } from './machines/handle.js'
import { problemsClient } from './problems/client.js'
import { queuesClient } from './queues/client.js'
import { rebuildClient } from './rebuild/client.js'
import { routesClient } from './routes/client.js'
import { stacksClient } from './stacks/client.js'
import { topicsClient } from './topics/client.js'
import { usageClient } from './usage/client.js'
import { volumesClient } from './volumes/client.js'
import { evacuate } from './volumes/transfers.js'

/** The members of `Cluster` that features supply. */
export function featureMembers(deps: ClientDeps & WithCoordinator & MachineHandleDeps) {
  return {
    ...coordinationClient(deps),
    ...kvClient(deps),
    ...topicsClient(deps),
    ...cacheClient(deps),
    ...queuesClient(deps),
    ...machinesClient(deps),
    ...blobsClient(deps),
    ...volumesClient(deps),
    ...imagesClient(deps),
    ...stacksClient(deps),
    ...routesClient(deps),
    ...usageClient(deps),
    ...backupClient(deps),
    ...rebuildClient(deps),
    ...problemsClient(deps),
  }
}

/** The feature code that the core client calls. It is passed in, because the core may not import features. */
export const coreNeeds: CoreClientHooks = { loadFiles: () => import('./blobs/spec-files.js'), evacuate }
