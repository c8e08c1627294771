import { managerFeature } from '../../control/manager/feature.js'
import type { FeatureDeps } from '../../control/manager/feature-list.js'
import { Relays, topicHandlers } from './handlers.js'
import { Handover } from './handover.js'

/** Broadcasts, which the leader relays. */
export function topicsManager(deps: FeatureDeps) {
  const handover = new Handover(deps, 'topics.handover', (term) => new Relays(deps, term))
  return managerFeature({
    handlers: topicHandlers(deps, handover),
    start: () => handover.start(),
    handedOver: () => handover.finished(),
  })
}
