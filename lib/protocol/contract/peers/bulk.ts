/**
 * The interface for streaming large data, such as blobs and volume contents, between any two nodes. One node registers a source
 * and gets an offer, with which another node reads or writes. The streams apply backpressure, and do not delay heartbeats.
 */
import * as v from 'valibot'

const short = v.pipe(v.string(), v.maxLength(255))

export const offerSchema = v.object({ node: short, address: short, ticket: short })

/** Identifies a source on a node. Anyone with the ticket can use the source, so pass it only to the node that needs it. */
export interface BulkOffer {
  readonly node: string
  /** '' if the node only dials out. */
  readonly address: string
  readonly ticket: string
}

/** Serves the reads and writes of an offer. The parameters come from another node, which may be a worker: validate them. */
export interface BulkSource {
  read?(params: unknown, signal: AbortSignal): AsyncIterable<Uint8Array>
  write?(params: unknown, chunks: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<unknown>
}

/** A broken stream throws ERR_SKEIN_PRECONDITION with `what: 'transfer'`. Resuming is up to the caller. */
export interface BulkTransport {
  /** @param ticket Default: a random one. */
  offer(served: BulkSource, ticket?: string): BulkOffer & Disposable
  read(offer: BulkOffer, params: unknown, signal: AbortSignal): AsyncIterable<Uint8Array>
  write(
    offer: BulkOffer,
    params: unknown,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<unknown>
}
