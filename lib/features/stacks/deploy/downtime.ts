/**
 * Tells the user when updates will interrupt a website: a service with routes, one replica and a writable volume is stopped
 * before its replacement starts, unless the file sets an update order.
 */
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { holdsVolumeOrHostPort } from '../../../model/tasks/update-order.js'
import { claimsOfTask } from '../../../model/traffic/port.js'
import type { Remark } from '../../../protocol/contract/waiting.js'

export function downtimeNotes(spec: ServiceSpec): readonly Remark[] {
  if (!spec.routes?.length || spec.update?.order !== undefined || spec.mode === 'global' || (spec.mode?.replicas ?? 1) !== 1)
    return []
  const { task } = resolveServiceSpec(spec).resolved
  // With a host port or self-fencing, the two tasks could not overlap anyway.
  if (!holdsVolumeOrHostPort(task) || claimsOfTask(task).length > 0 || task.selfFenceAfterMs !== undefined) return []
  const text = `${spec.name} writes to a volume, so an update stops it first, and requests may fail meanwhile; if two instances can share the data, set \`deploy.update_config.order: start-first\``
  return [{ type: 'note', about: 'rollout', text }]
}
