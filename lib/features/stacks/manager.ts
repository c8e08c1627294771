import { releaseHandlers, restorationOps } from '../../manager/control/releases.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'

/** The releases of stacks. The deploy itself runs in the client. */
export function stacksManager(world: FeatureWorld) {
  return managerFeature({ handlers: releaseHandlers(world, world.writer), offers: { opsAfterWrite: restorationOps } })
}
