/**
 * A controller on the leader that asks the nodes which VOLUME paths each service's image declares, and stores them. The store
 * alone then shows which mounts the backups miss.
 */

import { type ControllerLoop, controllerLoop } from '../../../control/manager/controllers/controller.js'
import type { FeatureDeps } from '../../../control/manager/feature-list.js'
import { imagePathLimits } from '../../../model/data/slot-volume.js'
import type { Service } from '../../../model/spec/service.js'
import { taskId } from '../../../model/tasks/task.js'
import type { StoreView } from '../../../protocol/store/view.js'

const requestTimeoutMs = 30_000

export function hasImagePaths({ imagePaths, spec }: Service): boolean {
  return imagePaths?.image === spec.task.image
}

export function imagePathsController(deps: FeatureDeps): ControllerLoop {
  const { store, engines } = deps
  /** The nodes whose release or driver reports no paths. The next leader asks them again. */
  const unable = new Set<string>()
  return controllerLoop(deps, {
    name: 'image volumes',
    wakeOn(change) {
      if (change.kind !== 'task') return change.kind === 'cluster' || change.kind === 'node' || change.kind === 'service'
      return change.type === 'set' && isUnrecorded(store.view().service(change.object.service))
    },
    gatherMs: 500,
    retryMs: requestTimeoutMs,
    round({ view, signal, spawn, submit }) {
      for (const service of view.services()) {
        const user = isUnrecorded(service) ? userOfImage(view, service) : undefined
        if (user === undefined || unable.has(user.node)) continue
        const { node, ...question } = user
        const { id } = service
        const { image = '' } = service.spec.task
        spawn(`${id} ${image}`, async () => {
          const declared = await engines.call(node, 'fetchImage', { ...question, withVolumes: true }, requestTimeoutMs, signal)
          const paths = declared
            ?.slice(0, imagePathLimits.count)
            .map((path) => path.slice(0, imagePathLimits.chars).toWellFormed())
          if (paths === undefined) unable.add(node)
          else await submit([{ op: 'service.imagePaths', id, image, paths }])
        })
      }
    },
  })
}

/** True if the service's tasks may have data in an image VOLUME, and the paths of its current image are not stored yet. */
function isUnrecorded(service: Service | undefined): boolean {
  return service?.imageVolumesVersion !== undefined && service.spec.task.image !== undefined && !hasImagePaths(service)
}

/** A task whose node has the service's present image already. */
function userOfImage(view: StoreView, { id, specVersion }: Service) {
  for (const task of view.tasksOfService(id)) {
    const { node = '', observed } = task
    const spec = view.spec(id, task.specVersion)?.task
    if ((observed !== 'running' && observed !== 'complete') || view.node(node)?.state !== 'ready') continue
    if (spec !== undefined && spec.image === view.spec(id, specVersion)?.task.image) return { node, task: taskId(task), spec }
  }
  return undefined
}
