/**
 * What a stack remembers about a service between deploys: the spec of a removed service, or an image that was pulled or built in
 * advance.
 */

import type { ServiceSpec } from '../spec/service.js'
import type { InNamespace } from '../tenants/namespace.js'

/** A namespace remembers this many services. The oldest are forgotten first. */
export const retainedServicesMax = 1_000

/** The exact image that a reference stands for. */
export interface ImagePin extends Pick<ServiceSpec['task'], 'localImage'> {
  readonly image: string
  /** The placement constraint for a built image that exists only on the node that built it. */
  readonly builder?: string
}

export interface RetainedService extends InNamespace {
  readonly stack: string
  readonly name: string
  readonly version: number
  /** Counts towards the quota `releaseBytes`. */
  readonly sizeBytes: number
  /** The spec of a service that `compose down` or `compose rm` has removed. Dropped when the service is created again. */
  readonly removed?: ServiceSpec | undefined
  /** The image that `stacks.pull` or `stacks.build` has found. */
  readonly prepared?: ImagePin
  /** The service's image when `prepared` was recorded. If the service now has neither image, its own is the newer one. */
  readonly preparedOver?: string
  /** The images that deploys have built for it since the last release, as `imageText` writes them. */
  readonly built?: readonly string[] | undefined
}

export const builderPrefix = 'node.id == '

/**
 * Extracts the exact image from a spec. `localImage` marks an image that no registry serves. Unless the cluster has `stored` it,
 * it exists only in the nodes' Docker engines.
 */
export function pinOf({ task: { image, localImage }, placement }: ServiceSpec): ImagePin | undefined {
  if (image === undefined) return undefined
  const isOnBuilder = localImage !== undefined && localImage.stored === undefined
  const builder = isOnBuilder ? placement?.constraints?.findLast((each) => each.startsWith(builderPrefix)) : undefined
  return { image, ...(localImage && { localImage }), ...(builder && { builder }) }
}

export function withPin(spec: ServiceSpec, { builder, ...pin }: ImagePin): ServiceSpec {
  const pinned = { ...spec, task: { ...spec.task, ...pin } }
  return builder === undefined ? pinned : withConstraint(pinned, builder)
}

export function withConstraint(spec: ServiceSpec, constraint: string): ServiceSpec {
  const constraints = [...new Set([...(spec.placement?.constraints ?? []), constraint])]
  return { ...spec, placement: { ...spec.placement, constraints } }
}

/** An image without a registry's digest is known by its digest in the cluster, or by its id in an engine. */
export function imageText(task: Pick<ServiceSpec['task'], 'image' | 'localImage'>): string | undefined {
  return recordedImageText(task)?.replace(/@.*@/, '@')
}

/**
 * Like `imageText`, but a digest in the name stays before the id. All releases derive stored data from this text, so it must not
 * change.
 */
export function recordedImageText({ image, localImage }: Pick<ServiceSpec['task'], 'image' | 'localImage'>): string | undefined {
  const id = localImage?.stored ?? Object.values(localImage?.ids ?? {}).find((each) => each !== '')
  return image === undefined || id === undefined ? image : `${image}@${id}`
}
