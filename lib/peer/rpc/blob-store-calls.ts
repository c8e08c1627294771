/**
 * The caller and the handler of the `agent.shelf` RPC, by which the leader operates on any node's blob store. Blobs are image
 * layers and uploaded files, stored under their digest.
 */
import { type Clock, timerMaxMs } from '../../base/clock.js'
import type { BlobStore } from '../../features/blobs/blob-store.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import {
  type BlobStoreCaller,
  blobReadSchema,
  blobRequestSchema,
  blobResponseSchema,
  blobStoreTicket,
} from '../../protocol/contract/peers/blob-store.js'
import type { BulkTransport } from '../../protocol/contract/peers/bulk.js'
import { asTransferError } from './bulk.js'
import { waitForLink } from './manager-calls.js'
import { readParameters } from './read-parameters.js'

/** The timeout of requests that do not read a whole blob. It is generous, because a sync on a busy disk can be slow. */
const requestTimeoutMs = 120_000

export function blobStoreHandler(blobStore: () => BlobStore): RpcHandler {
  return (value, { signal }) => blobStore().handle(readParameters(blobRequestSchema, value), signal)
}

/** Lets other nodes download this node's blobs through the bulk transport. */
export function offerBlobStore(bulk: BulkTransport, blobStore: BlobStore): void {
  const readCopy = (params: unknown): AsyncIterable<Uint8Array> => {
    const { name, offset } = readParameters(blobReadSchema, params)
    return blobStore.read(name, offset)
  }
  bulk.offer({ read: readCopy }, blobStoreTicket)
}

export function blobStoreCaller(self: string, blobStore: BlobStore, pool: LinkPool, clock: Clock): BlobStoreCaller {
  return async (node, request, signal) => {
    if (node === self) return await blobStore.handle(request, signal)
    const deadlineMs = request.type === 'copy' || request.type === 'verify' ? timerMaxMs : requestTimeoutMs
    try {
      await waitForLink(pool, clock, node, signal)
      return readParameters(blobResponseSchema, await pool.call(node, 'agent.shelf', request, { signal, deadlineMs }))
    } catch (error) {
      throw asTransferError(error)
    }
  }
}
