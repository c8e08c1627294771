/**
 * The common interface of the proxy's three HTTP clients (undici, `node:http` and h2c), which send a request to a task. Each uses
 * a given connection for one request at a time, and stops when that connection is destroyed.
 */
import type { Duplex, Writable } from 'node:stream'
import type { RequestContext } from '../request-context.js'

/** `refused`: the task has certainly not handled the request. `closed`: the connection ended before a response. */
export type UpstreamFailure = 'refused' | 'closed' | 'broken'

/** Headers and trailers are names and values in turn. */
export interface ResponseReceiver {
  onInterim(status: number, message: string, headers: readonly string[]): void
  onHead(status: number, message: string | undefined, headers: readonly string[]): void
  /** False asks for a pause until `UpstreamRequest.resume`. */
  onData(chunk: Buffer): boolean
  onEnd(trailers: readonly string[]): void
  onUpgrade(message: string, headers: string[], rest: Buffer): void
  /** The connection can take another request. */
  onIdle(): void
  onError(error: Error, kind: UpstreamFailure): void
}

export interface UpstreamRequest {
  /** Takes the request's body, if it has one. */
  readonly body?: Writable
  endBody?(trailers: readonly string[]): void
  resume(): void
}

/** Returns undefined if the connection is closing, and nothing was sent. */
export type UpstreamSender = (
  connection: Duplex,
  request: RequestContext,
  receiver: ResponseReceiver,
) => UpstreamRequest | undefined
