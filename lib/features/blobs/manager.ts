import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureDeps, termSlot } from '../../control/manager/feature-list.js'
import { BlobController } from './leader/blob-controller.js'
import type { BlobDeps } from './leader/deps.js'
import { blobHandlers } from './leader/handlers.js'
import { blobProblems } from './problems.js'

/**
 * The manager side of blobs (image layers and uploaded files): the RPC handlers, and the leader's controller that keeps two
 * replicas of each.
 */
export function blobsManager(deps: FeatureDeps & Pick<BlobDeps, 'callBlobStore' | 'bulk'>) {
  // Holds the controller of the current term of leadership. `get` throws unless this manager leads.
  const blobs = termSlot<BlobController>(deps)
  return managerFeature({
    handlers: blobHandlers({ ...deps, blobController: blobs.get }, deps.writer),
    controllers: [({ confirm }) => blobs.hold(new BlobController({ ...deps, confirm })).loop],
    problems: blobProblems,
    offers: { blobController: blobs.get },
  })
}
