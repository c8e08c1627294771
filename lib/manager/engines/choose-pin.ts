/** Decides what a tag is pinned to, from the answers of the registry and the engines. Pure. */
import type { EngineCalls, RegistryAnswer } from '../../drivers/engine-store.js'
import type { LocalImage } from '../../model/image.js'
import type { TaskTemplate } from '../../model/service.js'

/** What each engine has under the tag, by node name. */
export type Holdings = ReadonlyMap<string, EngineCalls['findImage'][1]>

export type Pin = Pick<TaskTemplate, 'image' | 'localImage'>

export function isPinned({ image, localImage }: Pin): boolean {
  return image !== undefined && (image.includes('@') || localImage?.name === image)
}

/** True if some engine has the image, and no engine got it from a registry or pushed it to one. */
export function isHomemade(holdings: Holdings): boolean {
  const held = [...holdings.values()]
  return held.some(({ id }) => id !== undefined) && held.every(({ digest }) => digest === undefined)
}

/**
 * Returns undefined if neither the registry nor an engine has the image.
 * @param was The service's current pin. It is kept where the image is the same, because a new pin replaces all tasks.
 */
export function choosePin(
  image: string,
  registry: RegistryAnswer | undefined,
  holdings: Holdings,
  was: Pin = {},
): Pin | undefined {
  if (registry?.type === 'found') return { image: `${image}@${registry.digest}` }
  const held = [...holdings.values()].filter(({ id }) => id !== undefined)
  if (held.length === 0) return undefined
  if (was.image?.startsWith(`${image}@`) && !isHomemade(holdings)) {
    // An engine's copy of the tag may be older than what runs. An outage of the registry must not cause a downgrade.
    return held.every(({ digest }) => was.image === `${image}@${digest}`) ? { image: was.image } : undefined
  }
  if (was.localImage?.name === image && isUnchanged(was.localImage, holdings)) return { image, localImage: was.localImage }
  // With the containerd store, even an image that was never pushed has a digest, which equals its id.
  const isPulled = held.every(({ id, digest }) => digest !== undefined && digest !== id && digest === held[0]?.digest)
  if (isPulled && registry?.type !== 'missing') return { image: `${image}@${held[0]?.digest}` }
  const ids = Object.fromEntries([...holdings].map(([node, { id = '' }]) => [node, id]))
  return { image, localImage: { name: image, ids } }
}

/** Nodes that joined or left since the last deploy do not count as a change. */
function isUnchanged({ ids }: LocalImage, holdings: Holdings): boolean {
  const known = [...holdings].filter(([node]) => Object.hasOwn(ids, node))
  return known.some(([, { id }]) => id !== undefined) && known.every(([node, { id = '' }]) => ids[node] === id)
}
