import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { cacheHandlers } from './handlers.js'

/** The cache, which the leader keeps in memory. */
export function cacheManager(world: FeatureWorld) {
  return managerFeature({ handlers: cacheHandlers(world) })
}
