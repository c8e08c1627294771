import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { TopicRelays, topicHandlers } from './handlers.js'
import { BacklogHandover } from './handover.js'

/**
 * The manager side of pub/sub topics. The leader relays broadcasts from memory, and passes its recent messages on when it
 * transfers leadership.
 */
export function topicsManager(deps: FeatureDeps) {
  const handover = new BacklogHandover(deps, 'topics.handover', (term) => new TopicRelays(deps, term))
  return managerFeature({
    handlers: topicHandlers(handover),
    start: () => handover.start(),
    handedOver: () => handover.finished(),
  })
}
