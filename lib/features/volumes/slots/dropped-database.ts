/**
 * Rejects an image that no longer declares the VOLUME which holds a service's database. An image's paths are known only after a
 * pull, so the spec is refused if the node has the image already, and otherwise its first task is.
 */

import { posix } from 'node:path'
import { SkeinError } from '../../../base/errors.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { imagePathsOf, type VolumeBinding } from '../../../model/data/volume.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import type { Task } from '../../../model/tasks/task.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { scopedIn } from '../../../protocol/store/resources/namespace/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { pathOf, recordsSlotVolumes, slotVolumesOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import { databaseIn } from './hidden-database.js'
import { hasStarted } from './volume-use.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export async function rejectDroppedDatabase(deps: Deps, service: Service | undefined, next: ServiceSpec): Promise<void> {
  const view = deps.store.view()
  const { image } = next.task
  // Without a digest, the engine's image may differ from the one that the tasks will get.
  if (service === undefined || !image?.includes('@') || image === service.spec.task.image) return
  const mounted = (next.task.mounts ?? []).map(({ target }) => posix.resolve(target))
  // The records ("bindings") of the volumes that skein created for the service's replicas, except at paths that the new spec
  // mounts.
  const bindings = slotVolumesOf(view, service).filter(({ name }) => !mounted.includes(pathOf(name)))
  const owners = bindings.map(({ name }) => volumeOwnerOf(view, name)?.node)
  const nodes = deps.engines.nodes().filter((node) => owners.includes(node.id) && recordsSlotVolumes(node))
  if (nodes.length === 0) return
  const responses = await deps.engines.callAll(nodes, 'findImage', { image, ...scopedIn(view, namespaceOf(service)) }, lookUpMs)
  const found = responses.find(({ response }) => response.id !== undefined)?.response
  if (found === undefined) return
  const declared = imagePathsOf(found.volumes ?? [])
  const dropped = bindings.filter(({ name }) => !declared.includes(pathOf(name)))
  const reason = await rejectionReason(deps, service, next, dropped)
  if (reason !== undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', `${next.name} was not updated: ${reason}`, {
      what: 'volume',
      reason: 'data-would-be-hidden',
    })
}

/** @param dropped The slot's volumes that the task would not mount. */
export async function taskRejectionReason(
  deps: Deps,
  task: Task,
  dropped: readonly VolumeBinding[],
): Promise<string | undefined> {
  const view = deps.store.view()
  const service = view.service(task.service)
  // Refusing a rollback, or a restart of an earlier version, would leave the service down.
  if (service?.specVersion !== task.specVersion || service.rollout?.phase === 'rolling-back') return undefined
  const hasRun = [...view.tasksOfSlot(task.service, task.slot)].some(
    (each) => each.specVersion === task.specVersion && hasStarted(each),
  )
  return hasRun ? undefined : await rejectionReason(deps, service, service.spec, dropped)
}

async function rejectionReason(
  deps: Deps,
  service: Service,
  next: ServiceSpec,
  dropped: readonly VolumeBinding[],
): Promise<string | undefined> {
  // A volume with a backup mode has an ordinary binding instead of an `automatic` one, and keeps it after the service has stopped
  // using it. It counts only if the last image declared its path.
  const lastPaths = imagePathsOf(service.imagePaths?.paths ?? [])
  for (const binding of dropped) {
    const path = pathOf(binding.name)
    const isInUse = binding.automatic === undefined ? lastPaths.includes(path) : binding.automatic.kind === 'image'
    if (!isInUse || mountBackupAt(next, path)?.mode === 'skip' || (await databaseIn(deps, binding)) === undefined) continue
    return `the new image has no VOLUME ${path}, which holds a database; mount a named volume there, or dump the database and set that path to skip in x-skein-backup.volumes for one deploy`
  }
  return undefined
}
