/** Passes one request to a task and its response back. Bodies are streamed with backpressure. */
import {
  type ClientRequest,
  type IncomingMessage,
  type InformationEvent,
  type OutgoingHttpHeaders,
  type ServerResponse,
  request as send,
} from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Destination } from '../../destination.js'
import type { Passage, ProxyContext } from '../context.js'
import type { Connected } from '../dialer.js'
import { reset, splice } from '../splice.js'
import { httpLimits, reply } from './front.js'
import type { IdlePool } from './idle-pool.js'
import {
  endToEndHeaders,
  expectsContinue,
  hasBody,
  headText,
  isEventStream,
  isSafe,
  pairsOf,
  requestTrailers,
  wantsUpgrade,
} from './messages.js'

export interface ExchangeWorld extends Pick<ProxyContext, 'dialer' | 'counters' | 'catalog' | 'passages'> {
  readonly pool: IdlePool
}

/** The request as the task will receive it. */
export interface Forwarded {
  readonly to: Destination
  readonly path: string
  readonly headers: readonly string[]
  readonly bodyBytesMax: number
}

const failures = {
  413: ['large_bodies', 'the request body is too large'],
  502: ['failed_requests', 'the service did not answer the request'],
  503: ['unserved_requests', 'the service is not available'],
  504: ['timed_out_requests', 'the service did not answer in time'],
} as const

/** A task that ignores `Expect` waits for the body. After this time the proxy asks the client for it, as curl would send it. */
const continueMs = 1_000

export class Exchange {
  readonly #world: ExchangeWorld
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #forwarded: Forwarded
  readonly #passage: Passage
  /** Runs while the client waits for status 100. */
  #continueTimer: NodeJS.Timeout | undefined
  /** Undefined once the pool or a splice owns the connection. */
  #upstream: Duplex | undefined
  #answer: IncomingMessage | undefined
  #isOver = false

  constructor(world: ExchangeWorld, request: IncomingMessage, response: ServerResponse, forwarded: Forwarded) {
    this.#world = world
    this.#request = request
    this.#response = response
    this.#forwarded = forwarded
    this.#passage = { socket: request.socket, carries: 'http', service: world.catalog.service(forwarded.to.service) }
  }

  start(): void {
    if (this.#request.socket.destroyed) return
    this.#world.passages.add(this.#response, this.#passage)
    this.#response.on('timeout', () => this.#fail(504)).on('close', () => this.#end())
    if (Number(this.#request.headers['content-length']) > this.#forwarded.bodyBytesMax) this.#fail(413)
    else void this.#attempt('pooled')
  }

  async #attempt(connection: 'pooled' | 'new'): Promise<void> {
    const { dialer, pool } = this.#world
    const { to } = this.#forwarded
    const port = `${to.port.name}/${to.port.target}`
    let reused: Duplex | undefined
    const reuse = (task: string): Duplex | undefined => {
      if (connection === 'pooled') reused = pool.take(task, port)
      return reused
    }
    try {
      const connected = await dialer.dial({ ...to, reuse, carries: 'http' }, this.#request.socket)
      if (this.#isOver) return pool.keep(connected, port)
      this.#send(connected, port).on('error', ({ code }: NodeJS.ErrnoException) => {
        // The task may have closed the kept connection just now. Only a request without effects can be sent again.
        const isStale = reused !== undefined && !this.#response.headersSent && !code?.startsWith('HPE_')
        if (isStale && !this.#isOver && isSafe(this.#request) && !hasBody(this.#request)) void this.#attempt('new')
        else if (this.#answer?.complete !== true) this.#fail(502)
      })
    } catch {
      this.#fail(503) // the reason is for operators, who get it from `skein why`
    }
  }

  #send(connected: Connected, port: string): ClientRequest {
    const { path, headers } = this.#forwarded
    this.#upstream = connected.stream.once('free', () => {
      this.#upstream = undefined
      this.#world.pool.keep(connected, port)
    })
    const isExpecting = expectsContinue(this.#request)
    // Node sends a head with `Expect` at once and names no encoding. UTF-8 would change the bytes of the headers.
    if (isExpecting) connected.stream.setDefaultEncoding('latin1')
    const outgoing = send({
      method: this.#request.method,
      path,
      headers: (isExpecting ? [...headers, 'Expect', '100-continue'] : headers) as unknown as OutgoingHttpHeaders, // Node also takes a raw list
      maxHeaderSize: httpLimits.responseHeadBytes,
      createConnection: () => connected.stream as Socket,
    })
    outgoing.shouldKeepAlive = true // without an agent, Node would close the connection instead of emitting `free`
    outgoing.maxHeadersCount = 0 // Node would drop further headers silently
    outgoing.on('information', (interim) => this.#inform(interim))
    outgoing.on('response', (answer) => this.#respond(answer, connected.task))
    outgoing.on('upgrade', (answer, _stream, rest) => this.#switchProtocols(answer, connected, rest))
    if (isExpecting) this.#continueTimer = setTimeout(() => this.#continue(), continueMs)
    if (hasBody(this.#request)) this.#sendBody(outgoing)
    else outgoing.end()
    return outgoing
  }

  #sendBody(outgoing: ClientRequest): void {
    let sizeBytes = 0
    if (this.#request.readableLength === 0) outgoing.write('', 'latin1')
    this.#request.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length
      if (sizeBytes > this.#forwarded.bodyBytesMax) this.#fail(413)
    })
    this.#request.on('end', () => outgoing.addTrailers(requestTrailers(this.#request))).pipe(outgoing)
  }

  /** Passes a 1xx response on, except to a client of HTTP/1.0 (RFC 9110 §15.2). */
  #inform(interim: InformationEvent): void {
    const { socket, httpVersion } = this.#request
    if (httpVersion !== '1.1' || this.#isOver) return
    if (interim.statusCode === 100) this.#continue()
    // Interim responses have no backpressure. They would pile up here for a client that does not read.
    else if (socket.writableLength > httpLimits.responseHeadBytes) this.#fail(502)
    else socket.write(headText(interim.statusCode, interim.statusMessage, endToEndHeaders(interim)), 'latin1')
  }

  #continue(): void {
    if (this.#continueTimer === undefined) return
    clearTimeout(this.#continueTimer)
    this.#continueTimer = undefined
    if (!this.#response.headersSent) this.#response.writeContinue()
  }

  #respond(answer: IncomingMessage, task: string): void {
    const response = this.#response
    this.#answer = answer.on('error', () => this.#fail(502))
    // The proxy offered no other transfer coding. Without its header, the client would take the coded bytes for the content.
    if (!/^(?:chunked|identity)?$/i.test(answer.headers['transfer-encoding'] ?? '')) {
      this.#fail(502)
      return
    }
    if (isEventStream(answer)) this.#markAsStream(task)
    try {
      response.writeHead(answer.statusCode ?? 502, answer.statusMessage, endToEndHeaders(answer))
    } catch {
      this.#fail(502) // Node parses some status lines that it refuses to write
      return
    }
    answer.on('end', () => response.addTrailers(pairsOf(answer.rawTrailers))).pipe(response)
    // The head of a stream must not wait for the first event. `flushHeaders` would encode the header bytes as UTF-8.
    process.nextTick(() => answer.complete || answer.readableDidRead || response.write('', 'latin1'))
  }

  #switchProtocols(answer: IncomingMessage, { task, stream }: Connected, rest: Buffer): void {
    if (!wantsUpgrade(this.#request)) {
      this.#fail(502)
      return
    }
    const { socket } = this.#request
    socket.setTimeout(0).write(headText(101, answer.statusMessage ?? '', answer.rawHeaders), 'latin1')
    socket.write(rest)
    this.#upstream = undefined
    this.#markAsStream(task)
    splice(socket, stream)
  }

  /** A drain breaks the connection off. An orderly end would make a cut stream look complete. */
  #markAsStream(task: string): void {
    this.#passage.stream = { task, close: () => this.#request.socket.destroy() }
  }

  #fail(status: keyof typeof failures): void {
    const [counter, words] = failures[status]
    if (this.#isOver && status !== 504) return
    this.#isOver = true
    this.#world.counters.add(counter)
    this.#upstream?.destroy()
    // After the head, only a broken connection tells the client that the body is incomplete.
    if (this.#response.headersSent) reset(this.#request.socket)
    else reply(this.#response, status, `${words}\n`, { Connection: 'close' })
  }

  #end(): void {
    clearTimeout(this.#continueTimer)
    this.#isOver = true
    // A task may answer before it has read the body. The rest is discarded, so that the client's next request can be read.
    if (!this.#request.complete || this.#request.readableLength > 0) this.#request.unpipe().resume()
    // Node frees a reusable connection a few ticks after the end of the response.
    if (this.#upstream !== undefined) setImmediate(() => this.#upstream?.destroy())
  }
}
