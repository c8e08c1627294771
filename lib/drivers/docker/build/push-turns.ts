/** An engine pushes a name and not an id, so builds that share a name must not push each other's image. */
import { abortable } from '../../../base/abort.js'
import { canonicalImage, parseImage } from '../../../model/image.js'
import type { Engine } from '../engine.js'
import { inspectImage } from '../image-requests.js'

const attemptsMax = 10
/** The end of the last push of each name, by engine. */
const lastPushes = new WeakMap<Engine, Map<string, Promise<unknown>>>()

export async function inTurnFor<T>(engine: Engine, image: string, signal: AbortSignal, push: () => Promise<T>): Promise<T> {
  const [name, last] = [canonicalImage(parseImage(image)), lastPushes.get(engine) ?? new Map<string, Promise<unknown>>()]
  const before = last.get(name) ?? Promise.resolve()
  const own = abortable(before, signal, 'push').then(push)
  const end: Promise<unknown> = Promise.allSettled([before, own]).then(() => last.get(name) === end && last.delete(name))
  lastPushes.set(engine, last.set(name, end))
  return await own
}

/** A build that ends during the push takes the name. The push is then repeated, because it may have sent that build's image. */
export function pushAs<T>(engine: Engine, id: string, image: string, signal: AbortSignal, push: () => Promise<T>): Promise<T> {
  const { registry, repository, tag } = parseImage(image)
  const hasName = async (): Promise<boolean> => (await inspectImage(engine, image, signal))?.Id === id
  return inTurnFor(engine, image, signal, async () => {
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      if (!(await hasName()))
        await engine.call('POST', `/images/${id}/tag`, { query: { repo: `${registry}/${repository}`, tag }, signal })
      const result = await push()
      if (await hasName()) return result
    }
    throw new Error(`the push failed: other builds keep taking the name ${image}; build again, or choose another tag`)
  })
}
