/** Passes one request to a task and its response back. Bodies are streamed with backpressure. */
import {
  type ClientRequest,
  type IncomingMessage,
  type InformationEvent,
  type OutgoingHttpHeaders,
  request as send,
} from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex, Readable } from 'node:stream'
import { messageOf } from '../../../base/errors.js'
import type { Destination } from '../../destination.js'
import type { Passage, ProxyContext } from '../context.js'
import type { Connected } from '../dialer.js'
import { splice } from '../splice.js'
import { httpLimits } from './front.js'
import type { IdlePool } from './idle-pool.js'
import { endToEndHeaders, expectsContinue, headText, isEventStream, isSafe, requestTrailers, wantsUpgrade } from './messages.js'
import type { Visit } from './visit.js'

export interface ExchangeWorld extends Pick<ProxyContext, 'dialer' | 'counters' | 'catalog' | 'passages'> {
  readonly pool: IdlePool
}

export interface Forwarded {
  readonly to: Destination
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
  readonly #visit: Visit
  readonly #forwarded: Forwarded
  readonly #passage: Passage
  /** Runs while the client waits for status 100. */
  #continueTimer: NodeJS.Timeout | undefined
  #responseTimer: NodeJS.Timeout | undefined
  /** Undefined once the pool or a splice owns the connection. */
  #upstream: Duplex | undefined
  #answer: IncomingMessage | undefined
  #isOver = false

  constructor(world: ExchangeWorld, visit: Visit, forwarded: Forwarded) {
    this.#world = world
    this.#visit = visit
    this.#forwarded = forwarded
    this.#passage = { socket: visit.downstream.carrier, carries: 'http', service: world.catalog.service(forwarded.to.service) }
  }

  start(): void {
    const { downstream, silenceMs } = this.#visit
    const { bodyBytesMax } = this.#forwarded
    if (downstream.carrier.destroyed) return
    this.#world.passages.add(downstream.sink, this.#passage)
    if (silenceMs !== undefined) downstream.limitSilence(silenceMs)
    downstream.sink.on('timeout', () => this.#fail(504, 'no byte passed for too long')).on('close', () => this.#end())
    if (Number(downstream.head.headers['content-length']) > bodyBytesMax)
      this.#fail(413, `the body exceeds ${bodyBytesMax} bytes`)
    else void this.#attempt('pooled')
  }

  async #attempt(connection: 'pooled' | 'new'): Promise<void> {
    const { dialer, pool } = this.#world
    const { to } = this.#forwarded
    const visit = this.#visit
    const { head, body, carrier } = visit.downstream
    const port = `${to.port.name}/${to.port.target}`
    let reused: Duplex | undefined
    const reuse = (task: string): Duplex | undefined => {
      if (connection === 'pooled') reused = pool.take(task, port)
      return reused
    }
    try {
      const connected = await dialer.dial({ ...to, reuse, carries: 'http', prefer: visit.preferredTask }, carrier)
      if (this.#isOver) return pool.keep(connected, port)
      visit.task = connected.task
      this.#send(connected, port).on('error', ({ code, message }: NodeJS.ErrnoException) => {
        // The task may have closed the kept connection just now. Only a request without effects can be sent again.
        const isStale = reused !== undefined && !visit.isAnswered && !code?.startsWith('HPE_')
        if (isStale && !this.#isOver && isSafe(head) && body === undefined) void this.#attempt('new')
        else if (this.#answer?.complete !== true) this.#fail(502, message)
      })
    } catch (error) {
      this.#fail(503, messageOf(error))
    }
  }

  #send(connected: Connected, port: string): ClientRequest {
    const { path, headers, method, downstream } = this.#visit
    this.#upstream = connected.stream.once('free', () => {
      this.#upstream = undefined
      this.#world.pool.keep(connected, port)
    })
    const isExpecting = expectsContinue(downstream.head)
    // Node sends a head with `Expect` at once and names no encoding. UTF-8 would change the bytes of the headers.
    if (isExpecting) connected.stream.setDefaultEncoding('latin1')
    const outgoing = send({
      method,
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
    if (downstream.body !== undefined) this.#sendBody(downstream.body, outgoing)
    else {
      outgoing.end()
      this.#awaitResponse()
    }
    return outgoing
  }

  #sendBody(body: Readable, outgoing: ClientRequest): void {
    const { downstream } = this.#visit
    const { bodyBytesMax } = this.#forwarded
    let sizeBytes = 0
    if (body.readableLength === 0) outgoing.write('', 'latin1')
    body.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length
      if (sizeBytes > bodyBytesMax) this.#fail(413, `the body exceeds ${bodyBytesMax} bytes`)
    })
    body.on('end', () => {
      outgoing.addTrailers(requestTrailers(downstream.head, downstream.trailers()))
      this.#awaitResponse()
    })
    body.pipe(outgoing)
  }

  #awaitResponse(): void {
    const { responseMs, isAnswered } = this.#visit
    if (!responseMs || isAnswered || this.#isOver) return
    this.#responseTimer ??= setTimeout(() => this.#fail(504, `the task sent no response within ${responseMs} ms`), responseMs)
  }

  #inform(interim: InformationEvent): void {
    const { downstream } = this.#visit
    if (this.#isOver) return
    if (interim.statusCode === 100) this.#continue()
    // Interim responses have no backpressure. They would pile up here for a client that does not read.
    else if (downstream.carrier.writableLength > httpLimits.responseHeadBytes) this.#fail(502, 'too many interim responses')
    else downstream.inform(interim.statusCode, interim.statusMessage, endToEndHeaders(interim))
  }

  #continue(): void {
    if (this.#continueTimer === undefined) return
    clearTimeout(this.#continueTimer)
    this.#continueTimer = undefined
    if (!this.#visit.isAnswered) this.#visit.downstream.inform(100, 'Continue', [])
  }

  #respond(answer: IncomingMessage, task: string): void {
    const visit = this.#visit
    clearTimeout(this.#responseTimer)
    this.#answer = answer.on('error', ({ message }) => this.#fail(502, message))
    // The proxy offered no other transfer coding. Without its header, the client would take the coded bytes for the content.
    if (!/^(?:chunked|identity)?$/i.test(answer.headers['transfer-encoding'] ?? '')) {
      this.#fail(502, 'the response has an unknown transfer coding')
      return
    }
    if (isEventStream(answer)) this.#markAsStream(task)
    try {
      visit.begin({ status: answer.statusCode ?? 502, headers: endToEndHeaders(answer), task }, answer.statusMessage)
    } catch (error) {
      this.#fail(502, messageOf(error)) // Node parses some status lines that it refuses to write
      return
    }
    answer.on('data', (chunk: Buffer) => {
      if (visit.write(chunk)) return
      answer.pause()
      visit.onDrain(() => answer.resume())
    })
    answer.on('end', () => visit.end(answer.rawTrailers))
    // The head of a stream must not wait for the first event.
    process.nextTick(() => answer.complete || answer.readableDidRead || visit.downstream.flush())
  }

  #switchProtocols(answer: IncomingMessage, { task, stream }: Connected, rest: Buffer): void {
    const visit = this.#visit
    const { head, carrier } = visit.downstream
    clearTimeout(this.#responseTimer)
    if (!wantsUpgrade(head)) {
      this.#fail(502, 'the task switched protocols without being asked')
      return
    }
    const { headers } = visit.amend({ status: 101, headers: answer.rawHeaders, task })
    visit.status = 101
    visit.isAnswered = true
    visit.downstream.limitSilence(0)
    carrier.write(headText(101, answer.statusMessage ?? '', headers), 'latin1')
    carrier.write(rest)
    this.#upstream = undefined
    this.#markAsStream(task)
    splice(carrier, stream)
  }

  /** A drain breaks the connection off. An orderly end would make a cut stream look complete. */
  #markAsStream(task: string): void {
    this.#passage.stream = { task, close: () => this.#visit.downstream.carrier.destroy() }
  }

  #fail(status: keyof typeof failures, cause: string): void {
    const [counter, words] = failures[status]
    const visit = this.#visit
    if (this.#isOver && status !== 504) return
    this.#isOver = true
    this.#world.counters.add(counter)
    this.#upstream?.destroy()
    visit.cause ??= cause
    // After the head, only a broken connection tells the client that the body is incomplete.
    if (visit.isAnswered) visit.downstream.breakOff()
    else visit.answer(status, { cause, body: `${words}\n`, headers: ['Connection', 'close'] })
  }

  #end(): void {
    clearTimeout(this.#continueTimer)
    clearTimeout(this.#responseTimer)
    this.#isOver = true
    // Node frees a reusable connection a few ticks after the end of the response.
    if (this.#upstream !== undefined) setImmediate(() => this.#upstream?.destroy())
  }
}
