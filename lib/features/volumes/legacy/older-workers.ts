/**
 * Rejects a new image that could start without a service's data on a worker below the capability `droppedVolumeChecks`. Such a
 * worker does not ask the leader about an image without a VOLUME, so `slots/dropped-database.ts` could not refuse the task. The
 * image must therefore be known to declare the paths before the spec is written.
 */

import { isDeepStrictEqual } from 'node:util'
import { SkeinError } from '../../../base/errors.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { imagePathsOf } from '../../../model/data/volume.js'
import { nodeLacks, softwareOf } from '../../../model/level.js'
import type { Node } from '../../../model/nodes/node.js'
import type { Service, ServiceSpec } from '../../../model/spec/service.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { scopedIn } from '../../../protocol/store/resources/namespace/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { pathOf, recordsSlotVolumes, slotVolumesOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import { databaseIn } from '../slots/hidden-database.js'

type Deps = Pick<ControlDeps, 'store' | 'engines'>

/** @param next With its image pinned. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export async function rejectDropOnOlderWorker(deps: Deps, service: Service | undefined, next: ServiceSpec): Promise<void> {
  if (service?.imageVolumesVersion === undefined || service.spec.mode?.job !== undefined) return
  const [view, was, { image, localImage, mounts }] = [deps.store.view(), service.spec.task, next.task]
  if (image === was.image && isDeepStrictEqual(localImage, was.localImage)) return
  const hosts = new Set([
    ...Array.from(view.tasksOfService(service.id), ({ node }) => node),
    ...slotVolumesOf(view, service).map(({ name }) => volumeOwnerOf(view, name)?.node),
  ])
  for (const node of [...view.nodes()].filter((each) => hosts.has(each.id) && nodeLacks(each, 'droppedVolumeChecks'))) {
    const declared = await declaredPaths(deps, service, next.task, node)
    const lastPaths = (await declaredPaths(deps, service, was, node)) ?? service.imagePaths?.paths ?? []
    for (const path of imagePathsOf(lastPaths, [...(was.mounts ?? []), ...(mounts ?? [])])) {
      if (declared?.includes(path) || mountBackupAt(next, path)?.mode === 'skip') continue
      if (!(await mayHaveDatabase(deps, service, node, path))) continue
      const pull = localImage === undefined ? `, or pull ${image} on it` : ''
      const reason =
        declared === undefined
          ? `${node.name} runs skein ${softwareOf(node)?.version}, which would start without the data in ${path} if the new image lacks that VOLUME; upgrade ${node.name}${pull}`
          : `the new image has no VOLUME ${path}, which has data on ${node.name}; mount a named volume there`
      const message = `${next.name} was not updated: ${reason}; to give up the data, set that path to skip in x-skein-backup.volumes for one deploy`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume', reason: 'data-would-be-hidden' })
    }
  }
}

/** Undefined if no engine has exactly this image. A tag may stand for another image by the time that a task starts. */
async function declaredPaths({ store, engines }: Deps, service: Service, task: ServiceSpec['task'], node: Node) {
  const image = task.localImage === undefined ? task.image : task.localImage.ids[node.name]
  if (!image || (task.localImage === undefined && !image.includes('@'))) return undefined
  const question = { image, ...scopedIn(store.view(), namespaceOf(service)) }
  const responses = await engines.callAll(engines.nodes(), 'findImage', question, lookUpMs)
  const found = responses.find(({ response }) => response.id !== undefined)?.response
  return found && imagePathsOf(found.volumes ?? [])
}

/** A worker whose volumes the leader does not record cannot look into them either. */
async function mayHaveDatabase(deps: Deps, service: Service, node: Node, path: string): Promise<boolean> {
  const view = deps.store.view()
  if (!recordsSlotVolumes(view, node)) return !node.isEphemeral
  for (const binding of slotVolumesOf(view, service))
    if (pathOf(binding.name) === path && volumeOwnerOf(view, binding.name)?.node === node.id)
      if ((await databaseIn(deps, binding)) !== undefined) return true
  return false
}
