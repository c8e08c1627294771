/** The features' side of a client. This list loads with the package, so a `client.ts` keeps heavy code behind `import()`. */

import { backupClient } from '../client/backup.js'
import { blobsClient } from '../client/blobs.js'
import type { ClientWorld } from '../client/calls.js'
import { imagesClient } from '../client/images.js'
import type { CoreNeeds } from '../client/index.js'
import { kvClient } from '../client/kv/kv.js'
import { problemsClient } from '../client/problems.js'
import { queuesClient } from '../client/queues.js'
import { topicsClient } from '../client/topics/topics.js'
import { evacuate } from '../client/transfers.js'
import { usageClient } from '../client/usage.js'
import type { HandleWorld } from '../machines/handle.js'
import { machinesClient } from '../machines/replication.js'
import { type Coordinated, coordinationClient } from './coordination/client.js'
import { routesClient } from './routes/client.js'
import { stacksClient } from './stacks/client.js'
import { volumesClient } from './volumes/client.js'

/** The members of `Cluster` that features supply. */
export function featureMembers(world: ClientWorld & Coordinated & HandleWorld) {
  return {
    ...coordinationClient(world),
    ...kvClient(world),
    ...topicsClient(world),
    ...queuesClient(world),
    ...machinesClient(world),
    ...blobsClient(world),
    ...volumesClient(world),
    ...imagesClient(world),
    ...stacksClient(world),
    ...routesClient(world),
    ...usageClient(world),
    ...backupClient(world),
    ...problemsClient(world),
  }
}

export const coreNeeds: CoreNeeds = { loadFiles: () => import('../client/files/spec-files.js'), evacuate }
