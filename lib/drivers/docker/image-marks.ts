/**
 * Remembers which images a cluster brought to an engine. Each name that skein pulled or built gets an extra tag, its mark. Marks
 * live in the engine, so they outlast the peer and its directory. Pure.
 */
import { createHash } from 'node:crypto'
import { canonicalImage, readImage } from '../../model/image.js'

export interface ListedImage {
  readonly Id: string
  readonly RepoTags?: readonly string[] | null | undefined
  readonly RepoDigests?: readonly string[] | null | undefined
}

/** RFC 2606 reserves `.invalid`, so a mark can never be pushed or pulled. */
const markPrefix = 'skein.invalid/'

export function markOf(cluster: string, id: string, name: string): string {
  return `${markPrefix}${cluster}:${createHash('sha256')
    .update(`${id} ${spellingOf(name)}`)
    .digest('hex')
    .slice(0, 16)}`
}

/** Normalizes a reference. An image id stays as it is. */
export function spellingOf(name: string): string {
  const reference = name.startsWith('sha256:') ? undefined : readImage(name)
  return reference === undefined ? name : canonicalImage(reference)
}

/** True for a named image that no cluster brought. */
export function isForeign(image: ListedImage): boolean {
  const names = namesOf(image)
  return names.length > 0 && !names.some(isMark)
}

/** @param keep Ids and normalized references. */
export function isKept(image: ListedImage, keep: ReadonlySet<string>): boolean {
  return keep.has(image.Id) || namesOf(image).some((name) => keep.has(spellingOf(name)))
}

/**
 * The names to delete when the cluster no longer needs an image; the engine deletes the image with its last name. Marks come last,
 * so that an interrupted removal is resumed. If a user or another cluster has named the image too, only the marks are deleted.
 */
export function namesToDelete(cluster: string, image: ListedImage): readonly string[] {
  const tags = image.RepoTags ?? []
  const marks = tags.filter((name) => name.startsWith(`${markPrefix}${cluster}:`))
  if (marks.length === 0) return []
  const isOurs = (name: string): boolean => marks.includes(name) || marks.includes(markOf(cluster, image.Id, name))
  if (!tags.every(isOurs)) return marks
  return [...namesOf(image).filter((name) => !isMark(name) && isOurs(name)), ...marks]
}

export function namesOf({ RepoTags, RepoDigests }: ListedImage): readonly string[] {
  return [...(RepoTags ?? []), ...(RepoDigests ?? [])].filter((name) => !name.startsWith('<none>'))
}

export function isMark(name: string): boolean {
  return name.startsWith(markPrefix)
}
