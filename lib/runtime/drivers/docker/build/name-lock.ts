/**
 * A lock per image name, so that concurrent builds tag and push that name one at a time. The engine pushes by name and not by id,
 * and containerd's image store fails if a tag is moved twice at once.
 */
import { abortable } from '../../../../base/async/abort.js'
import { canonicalImage, parseImage } from '../../../../model/data/image.js'
import type { Engine } from '../engine.js'

/** The end of the queue for each name, by engine. */
const queueTails = new WeakMap<Engine, Map<string, Promise<unknown>>>()

export async function withNameLock<T>(engine: Engine, image: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  const name = canonicalImage(parseImage(image))
  const last = queueTails.get(engine) ?? new Map<string, Promise<unknown>>()
  const before = last.get(name) ?? Promise.resolve()
  const own = abortable(before, signal, 'build').then(work)
  const end: Promise<unknown> = Promise.allSettled([before, own]).then(() => last.get(name) === end && last.delete(name))
  queueTails.set(engine, last.set(name, end))
  return await own
}

/** Tags the image `ref` as `image`. Call this while holding the name's lock. */
export async function giveName(engine: Engine, ref: string, image: string, signal: AbortSignal): Promise<void> {
  const { registry, repository, tag } = parseImage(image)
  await engine.call('POST', `/images/${ref}/tag`, { query: { repo: `${registry}/${repository}`, tag }, signal })
}
