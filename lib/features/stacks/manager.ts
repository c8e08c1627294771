import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { releaseHandlers, restorationOps } from './handlers.js'

/** The releases of stacks. The deploy itself runs in the client. */
export function stacksManager(world: FeatureWorld) {
  return managerFeature({ handlers: releaseHandlers(world, world.writer), offers: { opsAfterWrite: restorationOps } })
}
