import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { topicHandlers } from './handlers.js'

/** Broadcasts, which the leader relays. */
export function topicsManager(world: FeatureWorld) {
  return managerFeature({ handlers: topicHandlers(world) })
}
