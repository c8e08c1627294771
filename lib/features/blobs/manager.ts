import { BlobKeeper } from '../../manager/blobs/blob-keeper.js'
import type { BlobWorld } from '../../manager/blobs/world.js'
import { blobHandlers } from '../../manager/control/blobs.js'
import { managerFeature } from '../../manager/feature.js'
import { type FeatureWorld, termSlot } from '../../manager/feature-list.js'
import { blobProblems } from './problems.js'

/** Stored files and layers, with two copies of each. */
export function blobsManager(world: FeatureWorld & Pick<BlobWorld, 'askShelf' | 'bulk'>) {
  const blobs = termSlot<BlobKeeper>(world)
  return managerFeature({
    handlers: blobHandlers({ ...world, blobKeeper: blobs.get }, world.writer),
    keepers: [({ confirm }) => blobs.hold(new BlobKeeper({ ...world, confirm })).loop],
    problems: blobProblems,
    offers: { blobKeeper: blobs.get },
  })
}
