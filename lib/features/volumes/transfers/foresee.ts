/**
 * Warns that an image declares a VOLUME that the service does not mount. It asks the engines before any task exists, so that
 * plans, and deploys that do not wait, can show the warning too.
 */

import type { NodeEngines } from '../../../control/manager/engines/engines.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { imageWarning } from '../../../model/data/outcome-messages.js'
import { storageLocationsOf } from '../../../model/data/storage-locations.js'
import { driverOf } from '../../../model/nodes/driver-abilities.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import type { Scoped } from '../../../model/tenants/scope.js'

/** The look-up only serves a warning, so it asks few engines and does not wait for a slow one. */
const enginesQueriedMax = 16
const withinMs = 1_000

/**
 * Undefined if no engine has the image yet. If the task is tied to its node anyway, only a VOLUME nested in another mount is
 * reported.
 */
export async function imageVolumeWarning(
  engines: Pick<NodeEngines, 'nodes' | 'callAll'>,
  spec: ServiceSpec,
  owner: Scoped = {},
): Promise<string | undefined> {
  const { image, mounts } = spec.task
  if (image === undefined || spec.mode?.job !== undefined) return undefined
  const { resolved } = resolveServiceSpec(spec)
  // Global services, stacks in Compose mode, and tasks with a volume or directory on record (`binds`) stay on their node.
  const isHeld =
    resolved.mode.isGlobal || modeOfService(spec) === 'compose' || storageLocationsOf(resolved).some(({ data }) => data?.binds)
  if (isHeld && mounts === undefined) return undefined
  const targets = engines.nodes(spec.placement?.constraints, driverOf(spec.task)).slice(0, enginesQueriedMax)
  const found = await engines.callAll(targets, 'findImage', { image, ...owner }, withinMs)
  const declared = found.flatMap(({ response }) => response.volumes ?? [])
  // A backup mode binds the volume, or says that its data does not matter.
  const locations = storageLocationsOf(resolved, declared).filter(({ target }) => mountBackupAt(spec, target) === undefined)
  const warning = imageWarning(locations, { isHeld })
  return warning && `${spec.name}: ${warning}`
}
