/**
 * Decides whether a service's tasks now stop before their successors start. Rollouts follow this order, and `tasks.assign` reads
 * it to allocate routed addresses, so its results may change only with a new feature level. Pure.
 */

import { supports } from '../../../../model/capabilities.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { containerKeyOf, mayRestartInPlace, shareContainers } from '../../../../model/stacks/container-reuse.js'
import { hasEnded, lastGood } from '../../../../model/tasks/rollout.js'
import type { UpdateOrder } from '../../../../model/tasks/rollout-policy.js'
import type { Task } from '../../../../model/tasks/task.js'
import { activeOrderOf } from '../../../../model/tasks/update-order.js'
import type { StoreView } from '../../view.js'
import { mayHaveImageData } from '../volume/image-data.js'
import { hasHoldingSlotVolume } from '../volume/slot-queries.js'

export function effectiveOrderOf(view: StoreView, service: Service, spec: ResolvedServiceSpec): UpdateOrder {
  // If the image declares a VOLUME, default to stop-first, because a start-first successor would begin with an empty volume.
  const hasImageData = mayHaveImageData(view, service, lastGood(service.kept)?.specVersion ?? 1)
  const order = activeOrderOf(service, spec, hasImageData || keepsContainers(view, service, spec) ? 'stop-first' : undefined)
  // A slot has one database, which two tasks must not write at once.
  return order === 'start-first' && hasHoldingSlotVolume(view, service.id, spec) ? 'stop-first' : order
}

/**
 * True during a rollout in Compose mode that only restarts containers, or rewrites their secrets and configs. Two tasks cannot
 * share a container, so starting first would lose its files.
 */
function keepsContainers(view: StoreView, service: Service, spec: ResolvedServiceSpec): boolean {
  const { id, rollout, kept, discardedAtMs = 0 } = service
  if (containerKeyOf(spec) === undefined || !supports(view.cluster, 'restartsInPlace')) return false
  if (rollout === undefined || hasEnded(rollout) || rollout.canary !== undefined || !mayRestartInPlace(service.spec)) return false
  if (spec.task.networks.some((network) => view.routedNetwork(network.id))) return false
  const hasSameKey = (specVersion = 0): boolean => {
    const other = view.spec(id, specVersion)
    return other !== undefined && shareContainers(other, spec)
  }
  // The tasks of an unfinished update, or from before `--force-recreate`, get new containers in any case.
  const isKept = ({ desired, observed, specVersion, createdAtMs }: Task): boolean =>
    desired !== 'running' || observed !== 'running' || (hasSameKey(specVersion) && createdAtMs >= discardedAtMs)
  return hasSameKey(kept?.at(-1)?.specVersion) && [...view.tasksOfService(id)].every(isKept)
}
