import type { SpecWrite } from '../../control/manager/feature.js'
import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import type { BlobHandlerDeps } from '../blobs/leader/handlers.js'
import { rejectDropOnOlderWorker } from '../volumes/legacy/older-workers.js'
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
    prepareSpec: (write) => (write.spec.task.image === undefined ? undefined : pinAndCheck(deps, write)),
  })
}

/** The check needs the exact image, which the other features do not get. */
async function pinAndCheck(deps: FeatureDeps, { service, spec, context }: SpecWrite) {
  const pinned = await findImagePin(deps, spec, context)
  await rejectDropOnOlderWorker(deps, deps.store.view().service(service), pinned.spec)
  return pinned
}
