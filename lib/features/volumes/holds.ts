/**
 * Runs on the leader, and protects the volumes of stopped services from `docker volume prune`. A node "holds" a volume by making
 * Docker see it as in use.
 */
import type { ControlDeps } from '../../control/manager/api/deps.js'
import { controllerLoop } from '../../control/manager/controllers/controller.js'
import type { Controller } from '../../control/manager/controllers/leadership.js'
import { lookUpMs } from '../../control/manager/engines/engines.js'
import { volumeNameForm } from '../../model/data/mount.js'
import { sourceOf, volumesOf } from '../../model/data/volume.js'
import type { Node } from '../../model/nodes/node.js'
import type { Service } from '../../model/spec/service.js'
import { dataOfTask, slotsInUse, volumeOwnerOf } from '../../protocol/store/resources/volume/queries.js'
import { recordsSlotVolumes, slotVolumesOf } from '../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../protocol/store/view.js'

/** The list is sent again at this interval, because a restart of the peer or `docker container prune` ends the holds. */
const repeatMs = 30_000
const gatherMs = 100

/** `node` is undefined for a global service's volume, which every node may have. */
interface VolumeHold {
  readonly volume: string
  readonly node: string | undefined
}

interface SentHolds {
  readonly list: string
  /** Infinite once the node is known to hold nothing. */
  readonly againAtMs: number
}

/** Tells each node which volumes belong to stopped services, so that its engine does not count them as unused. */
export class VolumeHolds {
  readonly #deps: ControlDeps
  readonly #sent = new Map<string, SentHolds>()
  /** By node, the last request. Requests are serialised, so that an older list cannot overwrite a newer one. */
  readonly #queueTails = new Map<string, Promise<void>>()

  constructor(deps: ControlDeps) {
    this.#deps = deps
  }

  controller(): Controller {
    const { store } = this.#deps
    this.#sent.clear()
    return controllerLoop(this.#deps, {
      name: 'volume holds',
      wakeOn: (change) =>
        change.kind === 'service'
          ? this.#isBusy() || (change.type === 'set' && change.object.stopped !== undefined)
          : change.kind === 'node' || change.kind === 'cluster',
      subscribe: (wake) => [store.onWrite(['volume'], () => this.#isBusy() && wake())],
      gatherMs,
      round: async ({ view, signal }) => {
        for (const id of this.#sent.keys()) if (view.node(id) === undefined) this.#sent.delete(id)
        await this.#sendHolds(this.#nodes(), signal)
        return this.#isBusy() ? { againMs: repeatMs } : undefined
      },
    })
  }

  /** Resolves once the nodes hold the volumes of this stopped service, or have failed to. */
  async secure(service: string): Promise<void> {
    const view = this.#deps.store.view()
    const holds = [view.service(service) ?? []].flat().flatMap((each) => holdsFor(view, each))
    if (holds.length > 0) await this.#sendHolds(this.#nodes().filter((node) => namesOn(holds, node).length > 0))
  }

  /** Whether any node may still hold a volume. */
  #isBusy(): boolean {
    return [...this.#sent.values()].some(({ againAtMs }) => Number.isFinite(againAtMs))
  }

  #nodes(): readonly Node[] {
    return this.#deps.engines.nodes().filter(recordsSlotVolumes)
  }

  async #sendHolds(nodes: readonly Node[], signal?: AbortSignal): Promise<void> {
    if (nodes.length === 0) return
    const { store, engines, clock } = this.#deps
    const view = store.view()
    const holds = [...view.services()].flatMap((service) => holdsFor(view, service))
    const requests = nodes.map(async (node) => {
      const names = namesOn(holds, node)
      const [list, sent] = [[node.stateAtMs, ...names].join(), this.#sent.get(node.id)]
      const before = this.#queueTails.get(node.id)
      if (sent?.list === list && clock.now() < sent.againAtMs) return await before
      const entry = { list, againAtMs: clock.now() + repeatMs }
      this.#sent.set(node.id, entry)
      const queued = Promise.resolve(before).then(async () => {
        const responses = await engines.callAll([node], 'holdVolumes', { names }, lookUpMs, signal)
        if (responses.length > 0 && names.length === 0) entry.againAtMs = Number.POSITIVE_INFINITY
        if (this.#queueTails.get(node.id) === queued) this.#queueTails.delete(node.id)
      })
      this.#queueTails.set(node.id, queued)
      await queued
    })
    await Promise.all(requests)
  }
}

/**
 * The volumes of all replicas of a stopped service, including those that skein created for its image's VOLUMEs and anonymous
 * mounts. Host directories are left out.
 */
function holdsFor(view: StoreView, service: Service): readonly VolumeHold[] {
  const { id, specVersion } = service
  const spec = service.stopped && view.spec(id, specVersion)
  if (spec === undefined) return []
  const bindings = [
    ...slotsInUse(view, service).flatMap((slot) => dataOfTask(view, { service: id, specVersion, slot })),
    ...slotVolumesOf(view, service),
  ]
  const bound = bindings.flatMap(({ name }) => {
    const node = volumeOwnerOf(view, name)?.node
    return node === undefined ? [] : { volume: sourceOf(name), node }
  })
  const everywhere = spec.mode.isGlobal ? volumesOf(spec, id, 1).map((volume) => ({ volume, node: undefined })) : []
  return [...bound, ...everywhere].filter(({ volume }) => volumeNameForm.test(volume))
}

function namesOn(holds: readonly VolumeHold[], { id }: Node): readonly string[] {
  return [...new Set(holds.flatMap(({ volume, node = id }) => (node === id ? volume : [])))].sort()
}
