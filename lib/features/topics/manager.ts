import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { TopicRelays, topicHandlers } from './handlers.js'
import { BacklogHandover } from './handover.js'

/** Broadcasts, which the leader relays. */
export function topicsManager(deps: FeatureDeps) {
  const handover = new BacklogHandover(deps, 'topics.handover', (term) => new TopicRelays(deps, term))
  return managerFeature({
    handlers: topicHandlers(deps, handover),
    start: () => handover.start(),
    handedOver: () => handover.finished(),
  })
}
