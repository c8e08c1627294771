import { managerFeature } from '../../control/manager/feature.js'
import { type FeatureWorld, termSlot } from '../../control/manager/feature-list.js'
import { BlobKeeper } from './leader/blob-keeper.js'
import { blobHandlers } from './leader/handlers.js'
import type { BlobWorld } from './leader/world.js'
import { blobProblems } from './problems.js'

/** Stored files and layers, with two copies of each. */
export function blobsManager(world: FeatureWorld & Pick<BlobWorld, 'askBlobStore' | 'bulk'>) {
  const blobs = termSlot<BlobKeeper>(world)
  return managerFeature({
    handlers: blobHandlers({ ...world, blobKeeper: blobs.get }, world.writer),
    keepers: [({ confirm }) => blobs.hold(new BlobKeeper({ ...world, confirm })).loop],
    problems: blobProblems,
    offers: { blobKeeper: blobs.get },
  })
}
