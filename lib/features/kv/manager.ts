import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { kvHandlers } from './handlers.js'
import { keyExpiry } from './key-expiry.js'

/** The manager side of the key-value store: its RPC handlers, and the controller that deletes expired keys. */
export function kvManager(deps: FeatureDeps) {
  return managerFeature({ handlers: kvHandlers(deps.store), controllers: [() => keyExpiry(deps)] })
}
