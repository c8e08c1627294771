/**
 * Finds which blobs (image layers and uploaded files) are still referenced by services, stack releases or pushed tags, and so
 * must not be garbage collected. Only reads the replicated store.
 */
import { blobsOfTask, type StoredBlob, shortDigest } from '../../../../model/data/blob.js'
import type { TaskTemplate } from '../../../../model/spec/service.js'
import type { InNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreView } from '../../view.js'
import { releasedSpecs } from '../release/queries.js'

/** One reference to a blob. */
export interface BlobUse extends InNamespace {
  readonly blob: StoredBlob
  /** The service's name. Absent for a pushed tag. */
  readonly service?: string
  /** The name of the image that the blob is part of. Absent for files. */
  readonly image?: string
}

/** The records of the digests, each followed by its layers if it is an image. */
export function withLayers(view: StoreView, digests: readonly string[], namespace: string | undefined): readonly StoredBlob[] {
  const found = (digest: string) => view.blob(digest, namespace) ?? []
  return digests.flatMap(found).flatMap((blob) => [blob, ...(blob.image?.layers ?? []).flatMap(found)])
}

/** Every use by a pushed tag, or by a version that runs or can be rolled back to. */
export function* blobUses(view: StoreView): Generator<BlobUse> {
  if (view.blobCount() === 0) return
  function* ofTask(service: string, task: Pick<TaskTemplate, 'localImage'>, namespace: string | undefined): Generator<BlobUse> {
    for (const digest of blobsOfTask(task)) {
      const image = digest === task.localImage?.stored ? { image: task.localImage.name } : undefined
      for (const blob of withLayers(view, [digest], namespace)) yield { blob, service, ...image }
    }
  }
  for (const { name, task } of view.specs()) yield* ofTask(name, task, task.namespace)
  for (const { previous, namespace } of view.services()) if (previous) yield* ofTask(previous.name, previous.task, namespace)
  for (const { spec, namespace } of releasedSpecs(view)) yield* ofTask(spec.name, spec.task, namespace)
  for (const { name, digest, namespace, isBuilt } of view.imageTags())
    if (!isBuilt) for (const blob of withLayers(view, [digest], namespace)) yield { blob, image: name }
}

export function neededBlobs(view: StoreView): ReadonlySet<StoredBlob> {
  return new Set(Array.from(blobUses(view), ({ blob }) => blob))
}

/** The uses of blobs that a restored backup did not contain, and that no node has reported since. */
export function missingSinceRestore(view: StoreView): readonly BlobUse[] {
  return [...blobUses(view)].filter(({ blob }) => blob.isRestored)
}

/** The namespaces in which nothing is collected, because they miss a blob since a restore. Undefined stands for `default`. */
export function pausedSinceRestore(view: StoreView): ReadonlySet<string | undefined> {
  return new Set(missingSinceRestore(view).map(({ blob }) => blob.namespace))
}

/** Names the images and files for people, each once. */
export function describeBlobUses(uses: readonly BlobUse[]): readonly string[] {
  const names = uses.map(({ blob: { digest, namespace }, image, service }) => {
    const what = image === undefined ? `files ${shortDigest(digest)}` : `image ${image}`
    return `${what}${service === undefined ? '' : ` of service ${service}`}${namespace === undefined ? '' : ` in namespace ${namespace}`}`
  })
  return [...new Set(names)].sort()
}
