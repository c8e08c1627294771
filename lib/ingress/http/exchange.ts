/** Passes one request to a task and its response back. Bodies are streamed with backpressure. */
import {
  type ClientRequest,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type ServerResponse,
  request as send,
} from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { ProxyContext } from '../proxy/context.js'
import type { Connected, Destination } from '../proxy/dialer.js'
import { reset, splice } from '../proxy/splice.js'
import { httpLimits, reply } from './front.js'
import type { IdlePool } from './idle-pool.js'
import { endToEndHeaders, hasBody, isSafe, pairsOf, wantsUpgrade } from './messages.js'

export interface ExchangeWorld extends Pick<ProxyContext, 'dialer' | 'counters'> {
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

export class Exchange {
  readonly #world: ExchangeWorld
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #forwarded: Forwarded
  /** Undefined once the pool or a splice owns the connection. */
  #upstream: Duplex | undefined
  #answer: IncomingMessage | undefined
  #isOver = false

  constructor(world: ExchangeWorld, request: IncomingMessage, response: ServerResponse, forwarded: Forwarded) {
    this.#world = world
    this.#request = request
    this.#response = response
    this.#forwarded = forwarded
  }

  start(): void {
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
      const connected = await dialer.dial({ ...to, reuse }, this.#request.socket)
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
    const outgoing = send({
      method: this.#request.method,
      path,
      headers: headers as unknown as OutgoingHttpHeaders, // Node also takes a raw list
      maxHeaderSize: httpLimits.responseHeadBytes,
      createConnection: () => connected.stream as Socket,
    })
    outgoing.shouldKeepAlive = true // without an agent, Node would close the connection instead of emitting `free`
    outgoing.on('response', (answer) => this.#respond(answer))
    outgoing.on('upgrade', (answer, stream, rest) => this.#switchProtocols(answer, stream, rest))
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
    this.#request.pipe(outgoing)
  }

  #respond(answer: IncomingMessage): void {
    const response = this.#response
    this.#answer = answer.on('error', () => this.#fail(502))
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

  #switchProtocols(answer: IncomingMessage, stream: Duplex, rest: Buffer): void {
    if (!wantsUpgrade(this.#request)) {
      this.#fail(502)
      return
    }
    const { socket } = this.#request
    const lines = pairsOf(answer.rawHeaders).map(([name, value]) => `${name}: ${value}\r\n`)
    socket.setTimeout(0).write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`, 'latin1')
    socket.write(rest)
    this.#upstream = undefined
    splice(socket, stream)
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
    this.#isOver = true
    // A task may answer before it has read the body. The rest is discarded, so that the client's next request can be read.
    if (!this.#request.complete || this.#request.readableLength > 0) this.#request.unpipe().resume()
    // Node frees a reusable connection a few ticks after the end of the response.
    if (this.#upstream !== undefined) setImmediate(() => this.#upstream?.destroy())
  }
}
