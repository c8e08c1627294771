import { kvHandlers } from '../../manager/control/kv.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'
import { keyExpiry } from '../../manager/keepers/key-expiry.js'

/** Keys, their values and their expiry. */
export function kvManager(world: FeatureWorld) {
  return managerFeature({ handlers: kvHandlers(world.store, world.writer), keepers: [() => keyExpiry(world)] })
}
