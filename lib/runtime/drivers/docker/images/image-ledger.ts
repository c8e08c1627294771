/**
 * Garbage collection of a node's images. A mark is an extra tag, which records that this cluster added an image name to the
 * engine. The leader sends the list of images to keep, and the other marked images are removed.
 */
import { randomUUID } from 'node:crypto'
import { abortable } from '../../../../base/async/abort.js'
import type { EngineStore } from '../../engine-store.js'
import { type Engine, ignoreStatuses, statusOf } from '../engine.js'
import {
  isForeign,
  isMark,
  KeepList,
  type ListedImage,
  markerTagOf,
  markOf,
  marksOf,
  namesOf,
  namesOfRemoved,
  namesToDelete,
} from './image-marks.js'
import { inspectImage, tagImage } from './image-requests.js'

type PruneRequest = Parameters<EngineStore['calls']['pruneImages']>[0]

/** Marks the images that this cluster brings to an engine, and removes them when the leader no longer lists them. */
export class ImageLedger {
  readonly #cluster: () => string
  /** Until when each image id is protected. The leader's list may be older than a pull or a build. */
  readonly #heldUntilMs = new Map<string, number>()
  readonly #ownTags = new Set<string>()
  #pruning: Promise<unknown> = Promise.resolve()

  constructor(cluster: () => string) {
    this.#cluster = cluster
  }

  /** Resolves when no removal is under way. */
  get settled(): Promise<unknown> {
    return this.#pruning
  }

  /** Protects an image from pruning for `forMs`. */
  hold(id: string, forMs: number): void {
    this.#heldUntilMs.set(id, Math.max(this.#heldUntilMs.get(id) ?? 0, performance.now() + forMs))
  }

  /** Runs a build with a tag of its own. containerd's store may lose an image whose only name another build takes. */
  async withOwnTag<T>(engine: Engine, build: (tag: string) => Promise<T>): Promise<T> {
    const tag = markerTagOf(this.#cluster(), 'building', randomUUID())
    this.#ownTags.add(tag)
    try {
      return await build(tag)
    } finally {
      // A failed build has no tag to delete. If the tag remains, it counts as a mark, and is pruned with its image.
      await engine.call('DELETE', `/images/${tag}`).catch(() => undefined)
      this.#ownTags.delete(tag)
    }
  }

  /** Runs a pull, build or push of `name`, and marks the names that it added. An image that a user already had gets no mark. */
  async bring<T>(
    engine: Engine,
    name: string,
    holdMs: number,
    signal: AbortSignal,
    work: () => Promise<T>,
    ref = name,
  ): Promise<T> {
    await abortable(this.#pruning, signal, 'pull')
    const before = await listImages(engine, signal)
    const result = await work()
    const image = await inspectImage(engine, ref, signal)
    if (image === undefined) throw new Error('the engine reported success, but does not have the image')
    this.hold(image.Id, holdMs)
    const was = before.find(({ Id }) => Id === image.Id)
    if (was !== undefined && isForeign(was)) return result
    const known = was === undefined ? [] : namesOf(was)
    // containerd's store derives `NAME@ID` from a tag, and drops it with the tag.
    const others = namesOf(image).filter((each) => !isMark(each) && !known.includes(each) && !each.endsWith(`@${image.Id}`))
    const marks = new Set([name, ...others].map((added) => markOf(this.#cluster(), image.Id, added)))
    for (const mark of marks) await tagImage(engine, image.Id, mark, signal)
    return result
  }

  /** Resolves with false if an unneeded image has to stay for now. */
  prune(engine: Engine, wanted: PruneRequest, signal: AbortSignal): Promise<boolean> {
    const work = this.#pruning.then(() => this.#prune(engine, wanted, signal))
    this.#pruning = work.catch(() => undefined) // the caller gets the error
    return work
  }

  async #prune(engine: Engine, wanted: PruneRequest, signal: AbortSignal): Promise<boolean> {
    const keep = new KeepList(wanted.keep)
    const namespaces = wanted.namespaces && new Set(wanted.namespaces)
    const { restoredFrom = [] } = wanted
    for (const [id, untilMs] of this.#heldUntilMs) if (untilMs <= performance.now()) this.#heldUntilMs.delete(id)
    let isDone = true
    for (const image of await listImages(engine, signal)) {
      // How the leader's list names the image: by id, digest or tag. Undefined if the image is not needed.
      const reason = keep.reasonFor(image)
      // Tag a user's image that is needed by its id. Otherwise a rebuild or `docker image prune` could remove it.
      if (reason === 'id' && marksOf(this.#cluster(), image).length === 0)
        await tagImage(engine, image.Id, markerTagOf(this.#cluster(), 'held', image.Id), signal).catch(ignoreStatuses(404))
      if (reason === 'id' || reason === 'digest') this.#heldUntilMs.delete(image.Id)
      // An image that stays loses the tags through which deleted namespaces had access to it.
      if (reason !== undefined && namespaces !== undefined)
        for (const name of namesOfRemoved(this.#cluster(), image, namespaces)) await untag(engine, image.Id, name, signal)
      // The marks of the clusters that this one was restored from count as its own. If a user or another cluster has named the
      // image too, only the marks are deleted.
      const names = reason === undefined ? namesToDelete(this.#cluster(), image, restoredFrom) : []
      if (names.length === 0) continue
      const isBuilding = names.some((name) => this.#ownTags.has(name))
      if (isBuilding || (await hasContainers(engine, image.Id, signal)) || this.#heldUntilMs.has(image.Id)) isDone = false
      else for (const name of names) await untag(engine, image.Id, name, signal)
    }
    return isDone
  }
}

/** `docker image prune` removes one image after another, so a single repeat would often meet the next removal. */
const listTriesMax = 8

/** With containerd's store, the whole list fails if an image is removed meanwhile. */
export async function listImages(
  engine: Engine,
  signal: AbortSignal,
  query: { readonly manifests?: true } = {},
): Promise<readonly ListedImage[]> {
  for (let tries = 1; ; tries++) {
    try {
      return await engine.read('/images/json', { query, signal })
    } catch (error) {
      if (statusOf(error) === undefined || tries === listTriesMax) throw error
    }
  }
}

async function hasContainers(engine: Engine, id: string, signal: AbortSignal): Promise<boolean> {
  const query = { all: true, filters: JSON.stringify({ ancestor: [id] }) }
  return (await engine.read<readonly unknown[]>('/containers/json', { query, signal })).length > 0
}

/** A build may have moved the name to another image since the images were listed. */
async function untag(engine: Engine, id: string, name: string, signal: AbortSignal): Promise<void> {
  if ((await inspectImage(engine, name, signal))?.Id === id)
    await engine.call('DELETE', `/images/${name}`, { signal }).catch(ignoreStatuses(404))
}
