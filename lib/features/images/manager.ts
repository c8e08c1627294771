import type { BlobVerbWorld } from '../../manager/control/blobs.js'
import { imageHandlers } from '../../manager/control/images.js'
import { storedImageHandlers } from '../../manager/control/stored-images.js'
import { findImagePin } from '../../manager/engines/pin-image.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'
import { imageKeeper } from '../../manager/keepers/image-keeper.js'

/** Builds, stores, pins and prunes images. */
export function imagesManager(world: FeatureWorld & BlobVerbWorld) {
  return managerFeature({
    handlers: { ...imageHandlers(world, world.writer), ...storedImageHandlers(world, world.writer) },
    keepers: [() => imageKeeper(world)],
    prepareSpec: ({ spec, context }) => (spec.task.image === undefined ? undefined : findImagePin(world, spec, context)),
  })
}
