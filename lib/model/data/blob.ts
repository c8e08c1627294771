/**
 * A blob is an image layer, an image configuration or uploaded files, stored on nodes and identified by its digest. The Raft log
 * records only the metadata and which nodes hold a replica, never the bytes.
 */

import type { TaskTemplate } from '../spec/service.js'
import type { InNamespace } from '../tenants/namespace.js'

export const blobDigestForm = /^sha256:[0-9a-f]{64}$/
export const expectedBlobDigest = 'sha256: and 64 hexadecimal digits'
export const blobBytesMax = 32 * 1024 ** 3
/** The leader scans every blob record after a change. At this number that takes some tens of milliseconds. */
export const blobsMax = 50_000
/** A blob that nothing uses is kept this long after its upload, for the deploy that follows. */
export const blobReservedMs = 3_600_000

/** The replicated record of a blob. Two namespaces that upload the same bytes get two records, with different keys. */
export interface StoredBlob extends InNamespace {
  /** Names the unfinished upload on its node. */
  readonly id: string
  readonly digest: string
  readonly sizeBytes: number
  /** The encryption key of the blob's chunks, itself encrypted like a secret with this id. */
  readonly sealed: Uint8Array
  /** Until then the blob is kept although nothing uses it. */
  readonly reservedUntilMs: number
  /** The ids of the nodes that have a complete replica. */
  readonly holders: readonly string[]
  /**
   * The SHA-256 of the encrypted bytes. Replicas are named after it, so a node can verify one without the key. Absent until the
   * upload ends.
   */
  readonly file?: string | undefined
  /** The node that receives the upload. */
  readonly uploadAt?: string | undefined
  /** Set if the blob is the configuration of an image. The leader has read these facts from the blob. */
  readonly image?: ImageFacts | undefined
  /** The record comes from a backup, and no node has reported a replica since. */
  readonly isRestored?: true | undefined
}

/** The platform and the layers of a stored image. */
export interface ImageFacts {
  /** The image's platform, such as `linux/amd64`. */
  readonly platform: string
  /** The digests of the uncompressed layers, lowest first. Each is a blob. */
  readonly layers: readonly string[]
}

/** The replicated record of a name in the built-in registry. */
export interface ImageTag extends InNamespace {
  /** The image name including its tag, as formatted by `tagName`. */
  readonly name: string
  /** The blob of the image's configuration. */
  readonly digest: string
  readonly updatedAtMs: number
  /**
   * True if a build made the tag. Such a tag is deleted when nothing else keeps its image; a pushed tag stays until it is
   * removed.
   */
  readonly isBuilt: boolean
}

/** The digests of the blobs that a task refers to. An image's layers are implied by its digest, and not listed. */
export function blobsOfTask(task: Pick<TaskTemplate, 'localImage' | 'files' | 'mounts'>): readonly string[] {
  return [...[task.localImage?.stored ?? []].flat(), ...digestsOfFiles(task)]
}

export function digestsOfFiles({ files, mounts = [] }: Pick<TaskTemplate, 'files' | 'mounts'>): readonly string[] {
  return [files, ...mounts.map((mount) => (mount.type === 'files' ? mount.digest : undefined))].flatMap((each) => each ?? [])
}

/** Abbreviates a digest for display: `sha256:` and 12 digits. */
export function shortDigest(digest: string): string {
  return digest.slice(0, 19)
}
