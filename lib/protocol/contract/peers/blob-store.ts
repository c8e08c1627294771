/**
 * The leader's requests to a node's blob store, the directory in which the node keeps encrypted blobs (image layers and uploaded
 * files).
 */
import * as v from 'valibot'
import type { Validated } from '../define.js'
import { bytes, count } from '../schemas.js'
import { type BulkOffer, offerSchema } from './bulk.js'

/** A complete file is named by the SHA-256 of its bytes. */
const file = v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/))
/** An unfinished upload or copy. */
const part = v.pipe(v.string(), v.regex(/^[0-9a-z]{1,64}\.part$/))
const name = v.union([file, part])

export const blobRequestSchema = v.variant('type', [
  v.object({ type: v.literal('list') }),
  /** Rejects unless the disk has space for this much more. */
  v.object({ type: v.literal('room'), sizeBytes: count, part: v.exactOptional(part) }),
  /** Writes `data` at `offset`, dropping whatever the partial file had from there on. */
  v.object({ type: v.literal('append'), part, offset: count, data: bytes }),
  v.object({ type: v.literal('finish'), part, file }),
  v.object({ type: v.literal('copy'), file, sizeBytes: count, from: v.array(offerSchema) }),
  /** Removes the copy if it is damaged. */
  v.object({ type: v.literal('verify'), file }),
  v.object({ type: v.literal('remove'), names: v.array(name) }),
])

export type BlobStoreRequest = Validated<v.InferOutput<typeof blobRequestSchema>>

/** The names for `list`, and none for the other requests. */
export const blobResponseSchema = v.array(name)

export type BlobStoreCaller = (node: string, request: BlobStoreRequest, signal: AbortSignal) => Promise<readonly string[]>

/** The parameters for reading from a blob store. */
export const blobReadSchema = v.object({ name, offset: count })

/**
 * A ticket names a source of data that a node offers to others through the bulk transport. This one is fixed, so that every node
 * can read every blob store. The bytes are encrypted, and the file names cannot be guessed.
 */
export const blobStoreTicket = 'shelf'

export function blobStoreOf({ id, address }: { readonly id: string; readonly address: string }): BulkOffer {
  return { node: id, address, ticket: blobStoreTicket }
}
