/** The order of an update, as far as a spec decides it. Pure. */

import type { ResolvedServiceSpec, ServiceSpec } from '../spec/service.js'
import { claimsOfTask } from '../traffic/port.js'
import type { UpdateOrder } from './rollout-policy.js'

export function updateOrderOf({ update }: ServiceSpec, { task }: ResolvedServiceSpec): UpdateOrder {
  return task.selfFenceAfterMs === undefined ? (update?.order ?? defaultOrder(task)) : 'stop-first'
}

/** Two tasks of a slot may overlap only if they cannot collide. A task without `ports` may listen on a port of its own choice. */
export function defaultOrder(task: ResolvedServiceSpec['task']): UpdateOrder {
  const getsPorts = (task.ports ?? []).length > 0 && claimsOfTask(task).length === 0
  return getsPorts && !hasOwnVolume(task) ? 'start-first' : 'stop-first'
}

/** True if the task can write to storage that outlives it. */
function hasOwnVolume({ mounts = [] }: ResolvedServiceSpec['task']): boolean {
  return mounts.some((mount) => mount.type !== 'tmpfs' && mount.source !== undefined && mount.readOnly !== true)
}
