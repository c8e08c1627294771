/** Names, configuration parsing and platform checks for the images in the cluster's built-in registry. */
import { SkeinError } from '../../base/errors.js'
import type { Node } from '../nodes/node.js'
import { isScopedImage, type Scoped, scopedImage } from '../tenants/scope.js'
import { invalidSpecError } from '../validate.js'
import { blobDigestForm, type ImageFacts } from './blob.js'
import { dockerHub, type LocalImage, parseImage } from './image.js'

/** Registries take no larger manifests either. */
export const imageConfigBytesMax = 4 * 1024 * 1024
/** More than an engine can mount. */
const layersMax = 200
/**
 * Takes the place of the namespace in the Docker names of stored images. It cannot collide with a namespace, whose name never
 * contains `_`.
 */
const storedOwner = 'stored_image'
/** Maps Node.js architecture names to OCI names, where they differ. */
const architectures: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386', ppc64: 'ppc64le' }
const alsoRuns: Readonly<Record<string, string>> = { amd64: '386', arm64: 'arm' }

/**
 * Normalises a name in the built-in registry, such as `web:latest`.
 * @throws {SkeinError} ERR_SKEIN_INVALID_SPEC
 */
export function tagName(image: string): string {
  const { registry, repository, tag, digest } = parseImage(image, 'image')
  if (digest !== undefined) throw invalidSpecError('image', 'expected a name with a tag, and no digest', image)
  return `${registry === dockerHub ? repository.replace(/^library\//, '') : `${registry}/${repository}`}:${tag}`
}

/**
 * The name under which Docker holds a stored image for one namespace. It is derived from the digest (`stored`), so it never moves
 * to another image. `scopedImage` puts it under a registry host that ends in `.invalid`, with the owner in its path.
 */
export function engineNameOf(
  { namespace, namespaceId = '' }: Scoped,
  { name, stored }: Pick<LocalImage, 'name' | 'stored'>,
): string {
  const owner = { namespace: namespace === undefined ? storedOwner : `${storedOwner}/${namespace}`, namespaceId }
  return scopedImage(owner, `${name.replace(/@.*/, '')}@${stored}`)
}

/** The namespace that a tag of `scopedImage` or `engineNameOf` serves. Undefined for `default`, and for any other name. */
export function namespaceOfTag(tag: string): string | undefined {
  const owner = isScopedImage(tag) ? tag.split('/').at(-2) : undefined
  return owner === storedOwner ? undefined : owner
}

export function isEngineName(name: string): boolean {
  return name.includes(`.invalid/${storedOwner}/`)
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_SPEC @see The OCI image specification, "Image Configuration" */
export function readImageConfig(bytes: Uint8Array): ImageFacts {
  const { os, architecture, rootfs } = (jsonIn(bytes) ?? {}) as Record<string, unknown>
  const layers = (rootfs as { readonly diff_ids?: unknown } | null | undefined)?.diff_ids ?? []
  const isDigest = (each: unknown): boolean => typeof each === 'string' && blobDigestForm.test(each)
  const isWord = (each: unknown): boolean => typeof each === 'string' && /^\w{1,20}$/.test(each)
  if (isWord(os) && isWord(architecture) && Array.isArray(layers) && layers.length <= layersMax && layers.every(isDigest))
    return { platform: `${os}/${architecture}`, layers }
  throw invalidSpecError(
    'image',
    `its configuration must name a platform and at most ${layersMax} layers; build it again`,
    undefined,
  )
}

function jsonIn(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    return undefined // the caller refuses it
  }
}

/** Containers use a Linux platform even if the peer runs on another operating system. */
function platformOf({ description }: Pick<Node, 'description'>): string {
  const arch = description?.arch ?? ''
  return `linux/${architectures[arch] ?? arch}`
}

export function runsPlatform(node: Pick<Node, 'description'>, platform: string): boolean {
  const own = platformOf(node)
  return platform === own || platform === `linux/${alsoRuns[own.slice('linux/'.length)]}`
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if there are nodes, and none of them runs the platform */
export function rejectPlatform(image: string, platform: string, nodes: readonly Pick<Node, 'description'>[]): void {
  if (nodes.length === 0 || nodes.some((node) => runsPlatform(node, platform))) return
  const own = [...new Set(nodes.map(platformOf))].join(' and ')
  const message = `image ${image}: wrong platform: it is built for ${platform}, and the nodes run ${own}; build it with --platform, or name its platform if the nodes emulate it`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'platform', reason: 'wrong-platform' })
}
