import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureDeps, termSlot } from '../../control/manager/feature-list.js'
import { BlobKeeper } from './leader/blob-keeper.js'
import type { BlobDeps } from './leader/deps.js'
import { blobHandlers } from './leader/handlers.js'
import { blobProblems } from './problems.js'

/** Stored files and layers, with two copies of each. */
export function blobsManager(deps: FeatureDeps & Pick<BlobDeps, 'askBlobStore' | 'bulk'>) {
  const blobs = termSlot<BlobKeeper>(deps)
  return managerFeature({
    handlers: blobHandlers({ ...deps, blobKeeper: blobs.get }, deps.writer),
    keepers: [({ confirm }) => blobs.hold(new BlobKeeper({ ...deps, confirm })).loop],
    problems: blobProblems,
    offers: { blobKeeper: blobs.get },
  })
}
