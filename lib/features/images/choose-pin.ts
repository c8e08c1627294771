/**
 * Decides which exact image a tag is pinned to at deploy, from the responses of the registry and of the nodes' Docker engines. A
 * pin is either a registry digest (`image@sha256:...`), or a `localImage` with the image id on each node. Pure.
 */

import { canonicalImage, type LocalImage, readImage } from '../../model/data/image.js'
import type { TaskTemplate } from '../../model/spec/service.js'
import type { EngineCalls, RegistryAnswer } from '../../runtime/drivers/engine-store.js'

/** What each engine has under the tag, by node name. */
export type ImagesByNode = ReadonlyMap<string, EngineCalls['findImage'][1]>

export type PinnedImageFields = Pick<TaskTemplate, 'image' | 'localImage'>

export function isPinned({ image, localImage }: PinnedImageFields): boolean {
  return image !== undefined && (image.includes('@') || localImage?.name === image)
}

/** True if some engine has the image, and no engine got it from a registry or pushed it to one. */
export function isLocallyBuilt(nodeImages: ImagesByNode): boolean {
  const local = [...nodeImages.values()]
  return local.some(({ id }) => id !== undefined) && local.every(({ digest }) => digest === undefined)
}

/** The digests that do not prove that an image came from a registry, because the engine would report one for a local build too. */
export function unprovenDigests(nodeImages: ImagesByNode): readonly string[] {
  return [...new Set([...nodeImages.values()].flatMap((local) => (isUnproven(local) && local.digest) || []))]
}

/** The tag's registry digest, if all engines that have the image agree on it. */
export function sharedDigest(responses: readonly EngineCalls['findImage'][1][]): string | undefined {
  const digests = new Set(responses.flatMap(({ id, digest }) => (id === undefined ? [] : [digest])))
  return digests.size === 1 ? [...digests][0] : undefined
}

/** A tag's digest in a service, and the time of that service's last change. */
export interface DeployedDigest {
  readonly digest: string
  readonly atMs: number
}

/**
 * The unproven digests of images that were created after the deploy. Such an image cannot be a stale pull of the tag, so it
 * counts as a local build while the registry cannot confirm that. The time of tagging is not used, because skein's own tags
 * update it.
 */
export function rebuiltDigests(nodeImages: ImagesByNode, { digest, atMs }: DeployedDigest): readonly string[] {
  return unprovenDigests(
    new Map([...nodeImages].filter(([, local]) => local.digest !== digest && (local.createdAtMs ?? 0) > atMs)),
  )
}

/** The nodes' images without the digests that the registry does not have. */
export function withoutDigests(nodeImages: ImagesByNode, unknown: readonly string[]): ImagesByNode {
  return new Map(
    [...nodeImages].map(([node, { digest, ...local }]) => [
      node,
      digest === undefined || unknown.includes(digest) ? local : { ...local, digest },
    ]),
  )
}

function isUnproven({ id, digest, isUnproven = false }: EngineCalls['findImage'][1]): boolean {
  return isUnproven || digest === id
}

/** The digest to which the first of these images pins the same tag, however it is spelled. */
export function digestOfTag(image: string, pinned: readonly (string | undefined)[]): string | undefined {
  const tagOf = (name: string): string | undefined => {
    const reference = readImage(name)
    return reference && canonicalImage({ ...reference, digest: undefined })
  }
  const tag = tagOf(image)
  return pinned.find((each) => each?.includes('@') && tagOf(each) === tag)?.split('@')[1]
}

/**
 * Returns undefined if neither the registry nor an engine has the image.
 * @param was The service's current pin. It is kept where the image is the same, because a new pin replaces all tasks.
 * @param known The digest that the tag has in other services or versions.
 */
export function choosePin(
  image: string,
  registry: RegistryAnswer | undefined,
  nodeImages: ImagesByNode,
  was: PinnedImageFields = {},
  known?: string,
): PinnedImageFields | undefined {
  if (registry?.type === 'found') return { image: `${image}@${registry.digest}` }
  const local = [...nodeImages.values()].filter(({ id }) => id !== undefined)
  const running = digestOfTag(image, [was.image])
  if (!isLocallyBuilt(nodeImages)) {
    // An engine's copy of the tag may be older than what runs. An outage of the registry must not cause a downgrade.
    const isRegistryUnavailable = registry === undefined || registry.type === 'unreachable'
    // The tasks of a bare tag run the engines' copy already, and a pin would only replace them.
    if (isRegistryUnavailable && local.length > 0 && was.image === image && !isPinned(was)) return { image }
    const last = running ?? (registry === undefined || was.localImage?.name === image ? undefined : known)
    if (isRegistryUnavailable && last !== undefined) return { image: `${image}@${last}` }
    if (running !== undefined)
      return local.length > 0 && local.every(({ digest }) => digest === running) ? { image: `${image}@${running}` } : undefined
  }
  if (local.length === 0) return undefined
  if (was.localImage?.name === image && isUnchanged(was.localImage, nodeImages)) return { image, localImage: was.localImage }
  const isPulled = local.every((each) => each.digest !== undefined && !isUnproven(each) && each.digest === local[0]?.digest)
  if (isPulled && registry?.type !== 'missing') return { image: `${image}@${local[0]?.digest}` }
  const ids = Object.fromEntries([...nodeImages].map(([node, { id = '' }]) => [node, id]))
  return { image, localImage: { name: image, ids } }
}

/**
 * Filters the images found on nodes that cannot run the service, keeping only the nodes and the ids in its current pin. Another
 * image must not replace the local image of a node that is down.
 */
export function withoutStandIns(image: string, nodeImages: ImagesByNode, { localImage }: PinnedImageFields = {}): ImagesByNode {
  if (localImage?.name !== image) return nodeImages
  const pinnedIds = new Set<string | undefined>(Object.values(localImage.ids))
  return new Map([...nodeImages].filter(([node, { id }]) => Object.hasOwn(localImage.ids, node) || pinnedIds.has(id)))
}

/** Nodes that joined or left since the last deploy do not count as a change. After a move to other nodes, their ids decide. */
function isUnchanged({ ids }: LocalImage, nodeImages: ImagesByNode): boolean {
  const known = [...nodeImages].filter(([node]) => Object.hasOwn(ids, node))
  if (known.length === 0) return [...nodeImages.values()].every(({ id }) => id === undefined || Object.values(ids).includes(id))
  return known.some(([, { id }]) => id !== undefined) && known.every(([node, { id = '' }]) => ids[node] === id)
}
