/**
 * Remembers which images a cluster brought to an engine. Each name that skein pulled or built gets an extra tag, its mark. Marks
 * live in the engine, so they outlast the peer and its directory. Pure.
 */

import { sha256Hex } from '../../../../base/values/sha256.js'
import { canonicalImage, readImage } from '../../../../model/data/image.js'
import { isEngineName, namespaceOfTag } from '../../../../model/data/stored-image.js'
import { isScopedImage } from '../../../../model/tenants/scope.js'

export interface ListedImage {
  readonly Id: string
  readonly RepoTags?: readonly string[] | null | undefined
  readonly RepoDigests?: readonly string[] | null | undefined
}

/** RFC 2606 reserves `.invalid`, so a mark can never be pushed or pulled. */
const markPrefix = 'skein.invalid/'

export function markOf(cluster: string, id: string, name: string): string {
  return `${markPrefix}${cluster}:${hashOf(`${id} ${spellingOf(name)}`)}`
}

/**
 * A mark that records a fact about an image, and makes none of its names the cluster's.
 * - `building`: the result of one build, until it has its name
 * - `built`, `pushed`: the result of a build under `name`
 * - `held`: a user's image that a version needs. Without a name, it would be lost to a rebuild or to `docker image prune`
 * - `lent`: this cluster has given the image the tag `name`, for a namespace
 */
export function markerTagOf(
  cluster: string,
  kind: 'building' | 'built' | 'pushed' | 'held' | 'lent',
  id: string,
  name = id,
): string {
  return `${markPrefix}${cluster}:${kind}-${hashOf(`${id} ${spellingOf(name)}`)}`
}

/** The tag that marks an image which has the public `name` only temporarily, while a namespace pushes it. */
export function pushingMarkerTag(name: string): string {
  return `${markPrefix}pushing:name-${hashOf(spellingOf(name))}`
}

/** The name of an image's variant for another platform. Docker's classic image store holds only one image per digest. */
export function variantName(cluster: string, name: string, platform: string): string {
  return `${markPrefix}${cluster}:${variantTag(spellingOf(name))}${hashOf(platform)}`
}

function variantTag(spelling: string): string {
  return `variant-${hashOf(spelling)}-`
}

function hashOf(text: string): string {
  return sha256Hex(text).slice(0, 16)
}

/** Normalizes a reference. An image id stays as it is. */
export function spellingOf(name: string): string {
  const reference = name.startsWith('sha256:') ? undefined : readImage(name)
  return reference === undefined ? name : canonicalImage(reference)
}

/** True for a named image that no skein cluster pulled or built. */
export function isForeign(image: ListedImage): boolean {
  // Only the marks of `markOf`, whose tag is a bare hash, show that a cluster added a name.
  const names = namesOf(image).filter((name) => !(isMark(name) && /:building-|@/.test(name)))
  return names.length > 0 && !names.some((name) => isMark(name) && /:[0-9a-f]{16}$/.test(name))
}

/** Matches images against the leader's list of references and ids to keep. */
export class KeepList {
  readonly #names: ReadonlySet<string>
  readonly #digests: ReadonlySet<string>
  readonly #variants: ReadonlySet<string>

  constructor(keep: readonly string[]) {
    this.#names = new Set(keep.map(spellingOf))
    const pinned = [...this.#names].filter((name) => name.includes('@'))
    this.#digests = new Set(pinned.map((name) => name.replace(/.*@/, '')))
    this.#variants = new Set(pinned.map(variantTag))
  }

  /** `tag` is the weakest reason, because the next build may move the tag to another image. */
  reasonFor(image: ListedImage): 'id' | 'digest' | 'tag' | undefined {
    if (this.#names.has(image.Id)) return 'id'
    const names = namesOf(image)
    const listed = names.filter((name) => this.#names.has(spellingOf(name)))
    // In containerd's store the id is the digest, and the engine lists the digest under only some of the image's names.
    if (this.#digests.has(image.Id) || listed.some((name) => name.includes('@') || isEngineName(name))) return 'digest'
    if (names.some((name) => isMark(name) && this.#variants.has(/variant-\w+-/.exec(name)?.[0] ?? ''))) return 'digest'
    return listed.length > 0 ? 'tag' : undefined
  }
}

/**
 * The names to delete when the cluster no longer needs an image; the engine deletes the image with its last name. Marks come last,
 * so that an interrupted removal is resumed. If a user or another cluster has named the image too, only the marks are deleted.
 * @param restoredFrom The marks of these clusters count as this cluster's.
 */
export function namesToDelete(cluster: string, image: ListedImage, restoredFrom: readonly string[] = []): readonly string[] {
  const ids = [cluster, ...restoredFrom]
  const tags = image.RepoTags ?? []
  const markers = ids.flatMap((id) => marksOf(id, image))
  if (markers.length === 0) return []
  // The tags that this cluster added to give namespaces access to the image are deleted together with its marks.
  const marks = [
    ...tags.filter((name) => isScopedImage(name) && ids.some((id) => markers.includes(markerTagOf(id, 'lent', image.Id, name)))),
    ...markers,
  ]
  const isOurs = (name: string): boolean => marks.includes(name) || ids.some((id) => marks.includes(markOf(id, image.Id, name)))
  if (!tags.every(isOurs)) return marks
  return [...new Set(namesOf(image).filter((name) => !isMark(name) && !marks.includes(name) && isOurs(name))), ...marks]
}

/**
 * The tags that removed namespaces have left on an image that is still needed. Their `lent` markers are included too, unless the
 * image would then have no tag left.
 */
export function namesOfRemoved(cluster: string, image: ListedImage, namespaces: ReadonlySet<string>): readonly string[] {
  const tags = image.RepoTags ?? []
  const markerFor = (tag: string): string => markerTagOf(cluster, 'lent', image.Id, tag)
  const left = tags.filter((tag) => {
    const namespace = namespaceOfTag(tag)
    return namespace !== undefined && !namespaces.has(namespace) && tags.includes(markerFor(tag))
  })
  return tags.length > 2 * left.length ? [...left, ...left.map(markerFor)] : left
}

export function marksOf(cluster: string, { RepoTags }: ListedImage): readonly string[] {
  return (RepoTags ?? []).filter((name) => name.startsWith(`${markPrefix}${cluster}:`))
}

export function namesOf({ RepoTags, RepoDigests }: ListedImage): readonly string[] {
  return [...(RepoTags ?? []), ...(RepoDigests ?? [])].filter((name) => !name.startsWith('<none>'))
}

export function isMark(name: string): boolean {
  return name.startsWith(markPrefix)
}
