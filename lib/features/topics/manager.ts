import { topicHandlers } from '../../manager/control/topics.js'
import { managerFeature } from '../../manager/feature.js'
import type { FeatureWorld } from '../../manager/feature-list.js'

/** Broadcasts, which the leader relays. */
export function topicsManager(world: FeatureWorld) {
  return managerFeature({ handlers: topicHandlers(world) })
}
