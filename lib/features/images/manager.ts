import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { BlobHandlerDeps } from '../blobs/leader/handlers.js'
import { imageHandlers } from './handlers.js'
import { imageController } from './image-controller.js'
import { findImagePin } from './pin-image.js'
import { storedImageHandlers } from './stored-images.js'

/**
 * Registers the images feature with a manager: the RPC handlers that build and store images, the leader's controller that prunes
 * unused ones, and a hook that resolves a spec's tag to an exact image ("pins" it) before the spec is stored.
 */
export function imagesManager(deps: FeatureDeps & BlobHandlerDeps) {
  return managerFeature({
    handlers: { ...imageHandlers(deps, deps.writer), ...storedImageHandlers(deps, deps.writer) },
    controllers: [() => imageController(deps)],
    prepareSpec: ({ spec, context }) => (spec.task.image === undefined ? undefined : findImagePin(deps, spec, context)),
  })
}
