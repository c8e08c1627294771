import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { cacheHandlers } from './handlers.js'

/**
 * Registers with a manager the RPC handlers of `skein/cache`, the cache that apps share. The leader keeps its entries in memory.
 */
export function cacheManager(deps: FeatureDeps) {
  return managerFeature({ handlers: cacheHandlers(deps) })
}
