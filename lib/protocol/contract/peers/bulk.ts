/** Streams of bulk bytes between any two nodes. They apply back-pressure, and heartbeats do not wait for them. */
import * as v from 'valibot'

const short = v.pipe(v.string(), v.maxLength(255))

export const offerSchema = v.object({ node: short, address: short, ticket: short })

/** Leads to bytes on a node. The ticket is the only proof of the right to them, so pass it only to the node that needs it. */
export interface BulkOffer {
  readonly node: string
  /** '' if the node only dials out. */
  readonly address: string
  readonly ticket: string
}

/** What stands behind an offer. The parameters come from another node, which may be a worker: validate them. */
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
