import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { kvHandlers } from './handlers.js'
import { keyExpiry } from './key-expiry.js'

/** Keys, their values and their expiry. */
export function kvManager(world: FeatureWorld) {
  return managerFeature({ handlers: kvHandlers(world.store, world.writer), keepers: [() => keyExpiry(world)] })
}
