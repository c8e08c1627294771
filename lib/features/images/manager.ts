import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import type { BlobVerbWorld } from '../blobs/leader/handlers.js'
import { imageHandlers } from './handlers.js'
import { imageKeeper } from './image-keeper.js'
import { findImagePin } from './pin-image.js'
import { storedImageHandlers } from './stored-images.js'

/** Builds, stores, pins and prunes images. */
export function imagesManager(world: FeatureWorld & BlobVerbWorld) {
  return managerFeature({
    handlers: { ...imageHandlers(world, world.writer), ...storedImageHandlers(world, world.writer) },
    keepers: [() => imageKeeper(world)],
    prepareSpec: ({ spec, context }) => (spec.task.image === undefined ? undefined : findImagePin(world, spec, context)),
  })
}
