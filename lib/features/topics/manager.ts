import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureWorld } from '../../control/manager/feature-list.js'
import { Relays, topicHandlers } from './handlers.js'
import { Handover } from './handover.js'

/** Broadcasts, which the leader relays. */
export function topicsManager(world: FeatureWorld) {
  const handover = new Handover(world, 'topics.handover', (term) => new Relays(world, term))
  return managerFeature({
    handlers: topicHandlers(world, handover),
    start: () => handover.start(),
    handedOver: () => handover.finished(),
  })
}
