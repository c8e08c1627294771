import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { cacheHandlers } from './handlers.js'

/** The cache, which the leader keeps in memory. */
export function cacheManager(deps: FeatureDeps) {
  return managerFeature({ handlers: cacheHandlers(deps) })
}
