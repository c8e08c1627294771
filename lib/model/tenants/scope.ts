/**
 * The names of a namespace's objects in a container engine. Each begins with the namespace's scope, `skein-ns.NAME.ID.`. The id
 * keeps a later namespace of the same name away from what an earlier one left on a node. The scope of `default` is empty. Pure.
 */
import { sha256Hex } from '../../base/values/sha256.js'
import { canonicalImage, readImage } from '../data/image.js'
import type { InNamespace } from './namespace.js'

/** A task, or anything else that acts for a namespace on a node. */
export interface Scoped extends InNamespace {
  /** The id of the namespace. Absent in `default`. */
  readonly namespaceId?: string
}

const scopeForm = /^skein-ns\.([-a-z0-9]{1,40})\.([-\w]{1,32})\./
const anyScope = new RegExp(scopeForm.source.slice(1), 'g')
/** An engine takes 255 characters, and the longest scope has 63. */
export const scopedNameCharsMax = 192

export function scopeOf({ namespace, namespaceId }: Scoped): string {
  return namespace === undefined ? '' : `skein-ns.${namespace}.${namespaceId}.`
}

/** Only the two fields, to spread into a message. */
export function scopedOf({ namespace, namespaceId }: Scoped): Scoped {
  return namespace === undefined || namespaceId === undefined ? {} : { namespace, namespaceId }
}

/** The namespace whose scope begins the name. Empty for any other name. */
export function ownerOf(name: string): Scoped {
  const [, namespace, namespaceId] = scopeForm.exec(name) ?? []
  return namespace === undefined || namespaceId === undefined ? {} : { namespace, namespaceId }
}

/** Strips the scope prefixes from a name or a message, for display to the namespace's users. */
export function withoutScopes(text: string): string {
  return text.replace(anyScope, '')
}

/** RFC 2606 reserves `.invalid`, so such a name can never be pushed or pulled. */
const imageHost = 'ns.skein.invalid/'

/**
 * The tag by which an engine records that a namespace may run an image. A namespace finds images only through these tags.
 * @param name A reference, or an image's id.
 */
export function scopedImage({ namespace, namespaceId }: Scoped, name: string): string {
  if (namespace === undefined) return name
  const reference = name.startsWith('sha256:') ? undefined : readImage(name)
  const spelling = reference === undefined ? name : canonicalImage(reference)
  const slug = reference?.repository.replace(/.*\/|[^a-z0-9]/g, '').slice(0, 40) || 'id'
  return `${imageHost}${namespace}/${slug}:${sha256Hex(`${namespaceId} ${spelling}`).slice(0, 32)}`
}

export function isScopedImage(name: string): boolean {
  return name.startsWith(imageHost)
}
