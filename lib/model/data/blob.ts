/** Blobs are bytes that travel between nodes. The log holds their digests and holders, never the bytes. */

import type { TaskTemplate } from '../spec/service.js'
import type { InNamespace } from '../tenants/namespace.js'

export const blobsLevel = 5
export const blobDigestForm = /^sha256:[0-9a-f]{64}$/
export const expectedBlobDigest = 'sha256: and 64 hexadecimal digits'
export const blobBytesMax = 32 * 1024 ** 3
/** The leader looks at every blob after a change. At this number that takes some tens of milliseconds. */
export const blobsMax = 50_000
/** A blob that nothing uses is kept this long after its upload, for the deploy that follows. */
export const blobReservedMs = 3_600_000

/** The replicated record of a blob. Two namespaces that upload the same bytes get two records, with different keys. */
export interface StoredBlob extends InNamespace {
  /** Names the unfinished upload on its node. */
  readonly id: string
  readonly digest: string
  readonly sizeBytes: number
  /** The key of the blob's pieces, encrypted like a secret with this id. */
  readonly sealed: Uint8Array
  /** Until then the blob is kept although nothing uses it. */
  readonly reservedUntilMs: number
  /** The ids of the nodes that have a whole copy. */
  readonly holders: readonly string[]
  /** The SHA-256 of the encrypted bytes. It names a copy, which a holder can thus verify without the key. Absent until the upload ends. */
  readonly file?: string | undefined
  /** The node that receives the upload. */
  readonly uploadAt?: string | undefined
  /** Set if the blob is the configuration of an image. The leader has read these facts from the blob. */
  readonly image?: ImageFacts | undefined
  /** The record comes from a backup, and no node has shown a copy since. */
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
  /** With its tag, as `tagName` spells it. */
  readonly name: string
  /** The blob of the image's configuration. */
  readonly digest: string
  readonly updatedAtMs: number
  /** A build made the tag. Such a tag goes when nothing else keeps its image; a pushed tag stays until it is removed. */
  readonly isBuilt: boolean
}

/** The blobs that a task names. An image stands for its layers too. */
export function blobsOfTask(task: Pick<TaskTemplate, 'localImage' | 'files' | 'mounts'>): readonly string[] {
  return [...[task.localImage?.stored ?? []].flat(), ...digestsOfFiles(task)]
}

export function digestsOfFiles({ files, mounts = [] }: Pick<TaskTemplate, 'files' | 'mounts'>): readonly string[] {
  return [files, ...mounts.map((mount) => (mount.type === 'files' ? mount.digest : undefined))].flatMap((each) => each ?? [])
}

/** As people see a digest. */
export function shortDigest(digest: string): string {
  return digest.slice(0, 19)
}
