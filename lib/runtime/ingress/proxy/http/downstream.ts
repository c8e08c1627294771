/** The client's side ("downstream") of a proxied request: one interface for HTTP/1 and HTTP/2, and its HTTP/1 implementation. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex, Readable, Writable } from 'node:stream'
import { resetConnection } from '../splice.js'
import { afterReads } from './after-reads.js'
import { hasBody, headText, pairsOf, type RequestHead } from './messages.js'

/** Headers and trailers are flat lists of alternating names and values, like Node's `rawHeaders`. */
export interface Downstream {
  readonly head: RequestHead
  readonly body: Readable | undefined
  /** The socket, or the stream of HTTP/2. Destroying it affects no other request that is being served. */
  readonly carrier: Duplex
  /** Receives the response body. Emits `timeout` when it has been idle too long, and `close` at the end of the request. */
  readonly sink: Writable
  /** Complete once the body has ended. */
  trailers(): readonly string[]
  /** Sends a 1xx response. */
  inform(status: number, message: string, headers: readonly string[]): void
  /** @throws {Error} if the status line or a header cannot be written */
  writeHead(status: number, message: string | undefined, headers: string[]): void
  /** Sends the head without waiting for the body. */
  flush(): void
  /** False if the writer should wait for the sink's `drain`. */
  write(chunk: Buffer): boolean
  end(trailers: readonly string[]): void
  /** Ends a response so that the client sees that it is incomplete. */
  breakOff(): void
  /** Sets the idle timeout. 0 disables it. */
  limitSilence(ms: number): void
}

/** Node reads this much from a socket at once. */
const smallBodyBytes = 64 * 1024

/** The state of a short body of known length, which mostly arrives with its head. Undefined for any other request. */
export function smallBodyOf({ head, body }: Downstream): 'arrived' | 'coming' | undefined {
  if (body === undefined) return undefined
  const length = Number(head.headers['content-length'])
  if (!(length <= smallBodyBytes) || head.headers.expect !== undefined) return undefined
  return body.readableLength === length ? 'arrived' : 'coming'
}

export class Http1Downstream implements Downstream {
  readonly head: IncomingMessage
  readonly body: Readable | undefined
  readonly carrier: Duplex
  readonly sink: ServerResponse
  /**
   * The first chunk is delayed, to be written together with the other responses of this event loop turn. Later chunks are not, so
   * backpressure applies to them.
   */
  #buffered: Buffer | undefined
  #hasWritten = false
  #isEnded = false

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.head = request
    this.body = hasBody(request) ? request : undefined
    this.carrier = request.socket
    this.sink = response
  }

  trailers(): readonly string[] {
    return this.head.rawTrailers
  }

  /** A client of HTTP/1.0 gets no interim response (RFC 9110 §15.2). */
  inform(status: number, message: string, headers: readonly string[]): void {
    if (this.head.httpVersion !== '1.1') return
    if (status === 100) this.sink.writeContinue()
    else this.carrier.write(headText(status, message, headers), 'latin1')
  }

  writeHead(status: number, message: string | undefined, headers: string[]): void {
    this.sink.writeHead(status, message, headers)
  }

  /** `flushHeaders` would encode the header bytes as UTF-8. */
  flush(): void {
    this.sink.write('', 'latin1')
  }

  write(chunk: Buffer): boolean {
    if (this.#hasWritten) {
      this.#release()
      return this.sink.write(chunk)
    }
    this.#hasWritten = true
    this.#buffered = chunk
    afterReads(() => this.#release())
    return true
  }

  end(trailers: readonly string[]): void {
    try {
      if (trailers.length > 0) this.sink.addTrailers(pairsOf(trailers))
      this.#isEnded = true
      if (this.#buffered === undefined) this.sink.end()
    } catch {
      this.breakOff() // HTTP/2 allows trailers that Node refuses to write
    }
  }

  breakOff(): void {
    this.carrier.cork() // Node would otherwise delay the write beyond the reset
    this.#release()
    this.carrier.uncork()
    resetConnection(this.carrier)
  }

  limitSilence(ms: number): void {
    this.sink.setTimeout(ms)
  }

  #release(): void {
    const buffered = this.#buffered
    if (buffered === undefined) return
    this.#buffered = undefined
    if (this.#isEnded) this.sink.end(buffered)
    else this.sink.write(buffered)
  }
}
