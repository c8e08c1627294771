/**
 * Decides whether a service's tasks now stop before their successors start. Rollouts follow this order, and `tasks.assign` reads
 * it to allocate routed addresses, so its results may change only with a new feature level. Pure.
 */

import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { lastGood } from '../../../../model/tasks/rollout.js'
import type { UpdateOrder } from '../../../../model/tasks/rollout-policy.js'
import { activeOrderOf } from '../../../../model/tasks/update-order.js'
import type { StoreView } from '../../view.js'
import { mayHaveImageData } from '../volume/image-data.js'
import { hasHoldingSlotVolume } from '../volume/slot-queries.js'

export function effectiveOrderOf(view: StoreView, service: Service, spec: ResolvedServiceSpec): UpdateOrder {
  // If the image declares a VOLUME, default to stop-first, because a start-first successor would begin with an empty volume.
  const hasImageData = mayHaveImageData(view, service, lastGood(service.kept)?.specVersion ?? 1)
  const order = activeOrderOf(service, spec, hasImageData ? 'stop-first' : undefined)
  // A slot has one database, which two tasks must not write at once.
  return order === 'start-first' && hasHoldingSlotVolume(view, service.id, spec) ? 'stop-first' : order
}
