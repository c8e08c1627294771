/**
 * The public types and RPC declarations of `cluster.blobs`. A blob is an image layer or uploaded files, stored under its digest
 * and replicated between nodes. See contributing/internals/storage.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import { blobDigestForm, expectedBlobDigest, type ImageFacts } from '../../../model/data/blob.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { BulkOffer } from '../peers/bulk.js'
import { bytes, count, shortText } from '../schemas.js'

/** Lets the caller follow or abort an upload. */
export interface TransferOptions {
  /** Stops the transfer. A repeat goes on where it stopped. */
  readonly signal?: AbortSignal | undefined
  /** Called as bytes arrive in the cluster. The sizes leave out what the cluster has already. */
  readonly onProgress?: ((doneBytes: number, sizeBytes: number) => void) | undefined
}

/** How `blobs.put` reports progress, and what its errors call the blob. */
export interface PutBlobOptions extends TransferOptions {
  /** Names the bytes in errors, such as `./site`. Default: the path or the digest. */
  readonly what?: string | undefined
}

/** The digest under which `blobs.put` stored the bytes, and how many of them had to be uploaded. */
export interface SentBlob {
  /** `sha256:` and the hash of the bytes. A spec names the blob by it. */
  readonly digest: string
  /** The size of the blob. */
  readonly sizeBytes: number
  /** What this call had to send. */
  readonly sentBytes: number
}

/** `cluster.blobs`: stores bytes under their digest, so that nodes can fetch them. */
export interface Blobs {
  /**
   * Stores a file, given by its path, or bytes. Resolves when two nodes hold them, if there are two. A blob that no service uses
   * is collected after an hour.
   * @throws ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA, ERR_SKEIN_STORAGE (a full disk), ERR_SKEIN_PRECONDITION (the file changed
   *   meanwhile), ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_ABORTED
   */
  put(source: string | Uint8Array, o?: PutBlobOptions): Promise<SentBlob>
  /** Those of the digests that `put` would have to send. */
  missing(digests: readonly string[], o?: Call): Promise<readonly string[]>
}

/** What a node needs to read a blob. @internal */
export interface BlobLocation {
  readonly digest: string
  readonly sizeBytes: number
  readonly key: Uint8Array
  readonly file: string
  readonly holders: readonly (BulkOffer & { readonly name: string })[]
  readonly image?: ImageFacts | undefined
}

/**
 * What depends on blobs that have no replica (`lost`) or only one (`single`). Each list has only the first few names.
 * @internal
 */
export type BlobReport = Readonly<Record<'lost' | 'single', { readonly count: number; readonly first: readonly string[] }>>

/** An image has up to 127 layers. @internal */
export const digestsPerCallMax = 256
/**
 * The largest chunk of one `blobs.write`. More would delay other calls on a slow connection, and use more memory on each manager
 * that forwards it.
 * @internal
 */
export const writeBytesMax = 2 * 1024 * 1024

/** @internal */
export const blobDigest = v.pipe(v.string(), v.regex(blobDigestForm, `expected ${expectedBlobDigest}`))
const digests = v.pipe(v.array(blobDigest), v.maxLength(digestsPerCallMax))

/** @internal */
export const blobMethods = {
  'blobs.missing': defineMethod({
    params: v.strictObject({ digests }),
    result: returns<readonly string[]>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** For `doctor`. It covers all namespaces. */
  'blobs.check': defineMethod({
    result: returns<BlobReport>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
  /** Protects the blobs from garbage collection, and returns the digests that still have to be uploaded. */
  'blobs.reserve': defineMethod({
    params: v.strictObject({
      blobs: v.pipe(v.array(v.strictObject({ digest: blobDigest, sizeBytes: count })), v.maxLength(digestsPerCallMax)),
    }),
    result: returns<readonly string[]>(),
    target: { of: ({ blobs }) => blobs.map(({ digest }) => digest).sort() },
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Responds with the offset to go on from, or null once the blob is stored. Data at any other offset is ignored. */
  'blobs.write': defineMethod({
    params: v.strictObject({ digest: blobDigest, offset: count, data: v.pipe(bytes, v.maxLength(writeBytesMax)) }),
    result: returns<number | null>(),
    target: ['digest'],
    audit: 'refusals',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Waits a few seconds for each blob to get a second replica. `waiting` gives the reason why no replication is in progress. */
  'blobs.await': defineMethod({
    params: v.strictObject({ digests }),
    result: returns<{ readonly state: 'safe' | 'copying' | 'lost' } | { readonly state: 'waiting'; readonly why: string }>(),
    effect: 'read',
    access: 'operators',
    keyRole: 'deployer',
  }),
  /** Called by the node `ref`, for a blob of its own task. With `isDoubted`, the holders verify their copies. */
  'blobs.locate': defineMethod({
    params: v.strictObject({ ref: shortText, task: shortText, digest: blobDigest, isDoubted: v.boolean() }),
    result: returns<BlobLocation>(),
    effect: 'read',
    access: 'agents',
    keyRole: 'none',
  }),
}
