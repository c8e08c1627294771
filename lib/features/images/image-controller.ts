import type { ControlDeps } from '../../control/manager/api/deps.js'
import { controllerLoop } from '../../control/manager/controllers/controller.js'
import type { Controller } from '../../control/manager/controllers/leadership.js'
import { engineNameOf } from '../../model/data/stored-image.js'
import { type Scoped, scopedImage } from '../../model/tenants/scope.js'
import { scopedIn } from '../../protocol/store/resources/namespace/queries.js'
import { releasedSpecs } from '../../protocol/store/resources/release/queries.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { PinnedImageFields } from './choose-pin.js'

/** The pause before a round, which gathers changes. It doubles up to `idleMs` while a node has images left that it cannot remove. */
const firstPauseMs = 1_000
/** A round at this interval finds images that were built but never deployed. */
const idleMs = 3_600_000
const pruneWithinMs = 120_000

/** The references and ids of the images of each service's present, previous and kept versions, and of the stacks' releases. Pure. */
function neededImages(view: StoreView): readonly string[] {
  const needed = new Set<string>()
  const keep = (owner: Scoped, spec: { readonly task: PinnedImageFields } | undefined): void => {
    const { image = '', localImage } = spec?.task ?? {}
    for (const name of [image, ...Object.values(localImage?.ids ?? {})]) if (name !== '') needed.add(name)
    if (localImage?.stored !== undefined) needed.add(engineNameOf(owner, localImage))
    if (image !== '') needed.add(scopedImage(owner, image))
  }
  for (const service of view.services()) {
    const owner = view.spec(service.id, service.specVersion)?.task ?? {}
    const retained = (service.kept ?? []).map(({ specVersion }) => view.spec(service.id, specVersion))
    for (const spec of [service.spec, service.previous, ...retained]) keep(owner, spec)
  }
  for (const { namespace, spec } of releasedSpecs(view)) keep(scopedIn(view, namespace), spec)
  return [...needed].sort()
}

/**
 * Garbage-collects images, from the leader. It sends the list of needed images to every node with a Docker engine, which then
 * removes the other images that the cluster put there.
 */
export function imageController(deps: ControlDeps): Controller {
  const { store, engines } = deps
  /** The nodes that have nothing left to remove under the list `sent`. */
  const clean = new Set<string>()
  let sent = ''
  return controllerLoop(deps, {
    name: 'images',
    wakeOn(change) {
      // A service may come and go between two rounds, which leaves the list as it was.
      if (change.kind === 'service' && change.type === 'removed' && change.was.spec.task.image !== undefined) sent = ''
      return change.kind === 'service' || change.kind === 'node'
    },
    subscribe: (wake) => [store.onWrite(['namespace'], wake)],
    gatherMs: firstPauseMs,
    async round({ view, signal, waitedMs }) {
      const nodes = engines.nodes()
      if (nodes.length === 0) return undefined
      const wanted = {
        keep: neededImages(view),
        namespaces: Array.from(view.namespaces(), ({ name }) => name),
        restoredFrom: view.cluster?.restoredFrom ?? [],
      }
      const list = JSON.stringify(wanted)
      if (list !== sent || waitedMs === idleMs) clean.clear()
      sent = list
      const due = nodes.filter(({ id }) => !clean.has(id))
      for (const { node, response } of await engines.callAll(due, 'pruneImages', wanted, pruneWithinMs, signal))
        if (response.isDone) clean.add(node.id)
      return { againMs: due.every(({ id }) => clean.has(id)) ? idleMs : Math.min(idleMs, 2 * waitedMs) }
    },
  })
}
