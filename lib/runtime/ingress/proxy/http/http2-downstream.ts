/**
 * Adapts one stream of an HTTP/2 client to `Downstream`, the proxy's version-independent interface for reading a request and
 * writing its response.
 */
import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { Readable } from 'node:stream'
import type { Downstream } from './downstream.js'
import { isGrpc } from './grpc.js'
import { fieldsOf, listOf } from './http2-fields.js'
import type { RequestHead } from './messages.js'

export class Http2Downstream implements Downstream {
  readonly head: RequestHead
  readonly body: Readable | undefined
  readonly carrier: ServerHttp2Stream
  readonly sink: ServerHttp2Stream
  /** The proxy has reset the stream, not the client. */
  isBrokenOff = false
  /** The bytes that waited to be sent after the latest write. */
  queuedBytes = 0
  #requestTrailers: readonly string[] = []
  #responseTrailers: readonly string[] = []

  constructor(stream: ServerHttp2Stream, fields: IncomingHttpHeaders) {
    const rawHeaders = listOf(fields)
    const authority = fields[':authority']
    // A `Host` that differs is now a second one, so the request is refused (RFC 9113 §8.3.1).
    if (authority !== undefined && authority !== fields.host) rawHeaders.push('host', authority)
    fields.host ??= authority
    this.carrier = stream
    this.sink = stream
    this.head = { method: fields[':method'], url: fields[':path'], httpVersion: '2', headers: fields, rawHeaders }
    if (stream.endAfterHeaders) return
    // The framing that this body needs in HTTP/1.1.
    if (fields['content-length'] === undefined) fields['transfer-encoding'] = 'chunked'
    if (Number(fields['content-length']) === 0) stream.resume()
    else this.body = stream.on('trailers', (trailers) => (this.#requestTrailers = listOf(trailers)))
  }

  trailers(): readonly string[] {
    return this.#requestTrailers
  }

  inform(status: number, _message: string, headers: readonly string[]): void {
    if (!this.sink.closed && !this.sink.headersSent) this.sink.additionalHeaders({ ...fieldsOf(headers), ':status': status })
  }

  writeHead(status: number, _message: string | undefined, headers: string[]): void {
    const fields = fieldsOf(headers)
    const isCall = isGrpc(fields['content-type']?.toString())
    fields[':status'] = status
    // gRPC wants a status without messages in the frame that ends the stream.
    const endStream = isCall && fields['grpc-status'] !== undefined
    // Waiting for trailers costs a frame. As in HTTP/1.1, a body with a length has none.
    const waitForTrailers = !endStream && (isCall || fields['content-length'] === undefined)
    this.sink.respond(fields, { endStream, waitForTrailers })
    if (waitForTrailers) this.sink.once('wantTrailers', () => this.#sendTrailers())
    else if (!this.sink.endAfterHeaders) this.sink.once('finish', () => this.#refuseRest())
  }

  /** Node sends the head by itself. */
  flush(): void {}

  /** Discards the chunk if Node has already ended the response, as it does for one that must have no body. */
  write(chunk: Buffer): boolean {
    if (!this.sink.writable) return true
    this.queuedBytes = this.sink.writableLength + chunk.length
    return this.sink.write(chunk)
  }

  end(trailers: readonly string[]): void {
    this.#responseTrailers = trailers
    if (this.sink.writable) this.sink.end()
    else if (!this.sink.endAfterHeaders) this.#refuseRest()
  }

  breakOff(): void {
    this.isBrokenOff = true
    this.sink.destroy(new Error('the response was broken off'))
  }

  limitSilence(ms: number): void {
    this.sink.setTimeout(ms)
  }

  #sendTrailers(): void {
    try {
      this.sink.sendTrailers(fieldsOf(this.#responseTrailers))
    } catch {
      this.breakOff() // the client has just reset the stream, or Node refuses a name
    }
    if (!this.sink.endAfterHeaders) this.#refuseRest()
  }

  /** After a complete response, tells a client that still sends to stop (RFC 9113 §8.1). Node needs two turns to send trailers. */
  #refuseRest(): void {
    if (this.sink.readableEnded) return
    this.sink.unpipe().resume()
    setImmediate(() => setImmediate(() => this.sink.destroyed || this.sink.close(constants.NGHTTP2_NO_ERROR)))
  }
}
