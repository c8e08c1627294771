/**
 * The last step of the HTTP proxy: forwards one request from the client (downstream) to a task (upstream), and streams the
 * response back with backpressure. It turns failures into 413, 502, 503 or 504 responses.
 *
 * It retries only where that is safe: if an HTTP/2 task refused the stream unread, if a pooled connection closed under a request
 * without side effects, or if an asset is missing in one version of the service while another version also runs.
 */
import type { Duplex, Readable } from 'node:stream'
import { messageOf } from '../../../../base/errors.js'
import { withoutPrefix } from '../../../../model/traffic/http-route.js'
import type { RouteOptions } from '../../../../model/traffic/route-options.js'
import type { ServiceDestination } from '../../destination.js'
import type { ProxiedConnection, ProxyContext } from '../context.js'
import type { DialedTask } from '../dialer.js'
import { splice } from '../splice.js'
import { afterReads } from './after-reads.js'
import { BodyCopy, type CopyBudget } from './body-copy.js'
import { smallBodyOf } from './downstream.js'
import type { IdlePool } from './idle-pool.js'
import {
  endToEndHeaders,
  expectsContinue,
  headerOf,
  headText,
  isEventStream,
  isSafe,
  type RequestTarget,
  requestTrailers,
  wantsUpgrade,
} from './messages.js'
import { setRequestHeaders } from './options/headers.js'
import { type RequestContext, setHeader } from './request-context.js'
import type { ResponseReceiver, UpstreamFailure, UpstreamRequest, UpstreamSender } from './upstream/sender.js'
import { sendWithH2c } from './upstream/with-h2c.js'
import { sendWithNode } from './upstream/with-node.js'
import { sendWithUndici } from './upstream/with-undici.js'
import { isAsset, taskOfOtherVersion, type Upstream } from './versions.js'

export interface ExchangeDeps extends Pick<ProxyContext, 'dialer' | 'balancer' | 'counters' | 'catalog' | 'passages'> {
  readonly pool: IdlePool
  /** The memory that all exchanges share for buffering request bodies for a retry. */
  readonly copies: CopyBudget
}

/** What the exchange needs of the request's route. */
export interface ExchangeRoute extends RouteOptions {
  readonly to: ServiceDestination
  readonly bodyBytesMax?: number
  /** The route's current settings for tasks. The request's path has already been rewritten for them. */
  readonly upstream: Upstream
  /** The settings for a task of this version. Undefined if the route has gained an access rule while the request waited. */
  upstreamFor(target: RequestTarget, version: number | undefined): Upstream | undefined
}

/** By status: the counter to increment, and the text for the client. */
const failures = {
  413: ['large_bodies', 'the request body is too large'],
  502: ['failed_requests', 'the service did not respond to the request'],
  503: ['unserved_requests', 'the service is not available'],
  504: ['timed_out_requests', 'the service did not respond in time'],
} as const

const senders = { undici: sendWithUndici, node: sendWithNode, h2c: sendWithH2c } satisfies Record<string, UpstreamSender>

/** A task that ignores `Expect` waits for the body. After this time the proxy asks the client for it, as curl would send it. */
const continueMs = 1_000
/** Interim responses have no backpressure. Without a bound they would pile up here for a client that does not read. */
const interimBytesMax = 256 * 1024
/**
 * Limits for HTTP/2 streams that a task refuses unread. A refusal usually concerns one connection, so the same task is tried
 * again, which preserves sticky sessions and a canary's share. After `ofTask` refusals the task is avoided for `avoidMs`, and
 * after `inAll` the request fails.
 */
const refusals = { ofTask: 3, inAll: 5, avoidMs: 100 }

export class HttpExchange implements ResponseReceiver {
  readonly #deps: ExchangeDeps
  readonly #request: RequestContext
  readonly #route: ExchangeRoute
  /** This request's entry in `passages`, the list of open requests for which a stopping node waits. */
  readonly #proxiedConnection: ProxiedConnection
  /** The request headers after the route's options were applied. */
  readonly #headers: string[]
  /** The version of the chosen task, and its settings. */
  #version: number | undefined
  #upstream: Upstream | undefined
  /** The exchange that has replaced this one, to request a missing asset from another version. */
  #retry: HttpExchange | undefined
  /** Runs while the client waits for status 100. */
  #continueTimer: NodeJS.Timeout | undefined
  #responseTimer: NodeJS.Timeout | undefined
  /** Undefined once the connection has returned to the pool, or is piped to the client after an upgrade. */
  #connected: DialedTask | undefined
  /** The pool key for connections with this HTTP client and port. */
  #poolKey = ''
  #sending: UpstreamRequest | undefined
  /** The body sent so far, for a retry. It is kept only for HTTP/2, which alone can refuse a request unread. */
  #copy: BodyCopy | undefined
  /** The task of each refusal. */
  readonly #refusedBy: string[] = []
  /**
   * Set while a request to a canary (a task that tries a new version) awaits its response. Calling it stops counting the request
   * as pending.
   */
  #uncount: (() => void) | undefined
  #hasSent = false
  #interimBytes = 0
  #isReused = false
  #isPaused = false
  #hasData = false
  /** The task's response has ended or failed, or the client has gone. */
  #isOver = false

  constructor(deps: ExchangeDeps, request: RequestContext, route: ExchangeRoute, passage?: ProxiedConnection) {
    this.#deps = deps
    this.#request = request
    this.#route = route
    this.#headers = request.headers
    this.#proxiedConnection = passage ?? {
      socket: request.downstream.carrier,
      carries: 'http',
      service: deps.catalog.service(route.to.service),
    }
  }

  start(): void {
    const { downstream, silenceMs } = this.#request
    // `sink` takes the response's body. `carrier` is the client's socket, or its HTTP/2 stream.
    const { head, sink } = downstream
    const { bodyBytesMax = Number.POSITIVE_INFINITY } = this.#route
    if (downstream.carrier.destroyed) return
    this.#deps.passages.add(sink, this.#proxiedConnection)
    if (silenceMs !== undefined) downstream.limitSilence(silenceMs)
    sink
      .on('timeout', () => (this.#retry ?? this).#fail(504, 'no byte passed for too long'))
      .on('close', () => (this.#retry ?? this).#end())
    // A short body that is still `coming` gets until the end of this event loop turn to arrive, because only a complete request
    // can use the faster undici client.
    if (Number(head.headers['content-length']) > bodyBytesMax) this.#fail(413, `the body exceeds ${bodyBytesMax} bytes`)
    else if (smallBodyOf(downstream) === 'coming') afterReads(() => void this.#attempt('pooled'))
    else void this.#attempt('pooled')
  }

  onInterim(status: number, message: string, headers: readonly string[]): void {
    const { downstream } = this.#request
    if (this.#isOver) return
    this.#interimBytes += 32 + message.length + headers.join().length
    if (this.#interimBytes > interimBytesMax) this.#fail(502, 'the task sent too many interim responses')
    else if (status === 100) this.#continue()
    else downstream.inform(status, message, endToEndHeaders(headers))
  }

  onHead(status: number, message: string | undefined, headers: readonly string[]): void {
    const request = this.#request
    this.#endWait()
    this.#copy?.drop()
    if (this.#isOver || (status === 404 && this.#retryAssetOnOtherVersion())) return
    // The proxy offered no other transfer coding. Without its header, the client would take the coded bytes for the content.
    if (!/^(?:chunked|identity)?$/i.test(headerOf(headers, 'transfer-encoding') ?? '')) {
      this.#fail(502, 'the response has an unknown transfer coding')
      return
    }
    if (request.isGrpc || isEventStream(headers)) this.#markAsStream()
    if (this.#proxiedConnection.stream !== undefined && !request.isGrpc) this.#countEarly(status)
    try {
      request.begin({ status, headers: endToEndHeaders(headers), task: request.task }, message)
    } catch (error) {
      this.#fail(502, messageOf(error)) // Node parses some status lines that it refuses to write
      return
    }
    // The head of a stream must not wait for the first event.
    process.nextTick(() => this.#isOver || this.#hasData || request.downstream.flush())
  }

  onData(chunk: Buffer): boolean {
    this.#hasData = true
    if (this.#isOver || this.#request.write(chunk)) return true
    if (!this.#isPaused) this.#request.onDrain(() => this.#resume())
    this.#isPaused = true
    return false
  }

  onEnd(trailers: readonly string[]): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#request.end(trailers)
  }

  onUpgrade(message: string, rawHeaders: string[], rest: Buffer): void {
    const request = this.#request
    const { head, carrier } = request.downstream
    const { stream } = this.#connected as DialedTask
    this.#endWait()
    if (!wantsUpgrade(head)) {
      this.#fail(502, 'the task switched protocols without being asked')
      return
    }
    const { headers } = request.amend({ status: 101, headers: rawHeaders, task: request.task })
    request.status = 101
    request.hasResponse = true
    request.downstream.limitSilence(0)
    carrier.write(headText(101, message, headers), 'latin1')
    carrier.write(rest)
    this.#countEarly(101)
    this.#connected = undefined
    this.#markAsStream()
    splice(carrier, stream)
  }

  onIdle(): void {
    if (this.#connected !== undefined) this.#deps.pool.keep(this.#connected, this.#poolKey)
    this.#connected = undefined
    this.#sending = undefined
  }

  onError(error: Error, kind: UpstreamFailure): void {
    const { hasResponse, isGrpc, downstream } = this.#request
    const h2c = this.#upstream?.h2c
    if (this.#isOver) return
    const hint = h2c ? (hasResponse ? '' : '; does the task speak h2c?') : isGrpc ? '; gRPC needs a route with h2c' : ''
    // The task may have just closed the pooled connection. Only a request without side effects can be sent again.
    const isRepeatable = !hasResponse && isSafe(downstream.head) && downstream.body === undefined
    if (kind === 'refused') this.#onRefusal()
    else if (isRepeatable && kind === 'closed' && this.#isReused) {
      this.#connected?.stream.destroy()
      void this.#attempt('new')
    } else this.#fail(502, messageOf(error) + hint)
  }

  #onRefusal(): void {
    const { balancer, dialer, counters } = this.#deps
    const request = this.#request
    const { task, stream } = this.#connected as DialedTask
    const attempts = this.#refusedBy.push(task)
    request.isRefused = true
    counters.add('refused_streams')
    // Repeated refusals count like a refused connection. A canary that refuses everything would otherwise look like one without
    // traffic.
    if (this.#refusedBy.filter((each) => each === task).length === refusals.ofTask) {
      balancer.avoid(task, performance.now() + refusals.avoidMs)
      dialer.canaries.refused(task)
    }
    if (attempts >= refusals.inAll) this.#fail(502, `the request was refused unread ${attempts} times`)
    else {
      request.downstream.body?.unpipe().pause()
      this.#sending = undefined
      stream.destroy()
      void this.#attempt('new')
    }
  }

  /**
   * After a 404 for an asset, retries on a task of another version, and returns whether it did. During a rollout, a page from one
   * version may refer to files that the other lacks.
   */
  #retryAssetOnOtherVersion(): boolean {
    const request = this.#request
    const { service } = this.#route.to
    const { method, target, downstream } = request
    const isRead = (method === 'GET' || method === 'HEAD') && downstream.body === undefined && !wantsUpgrade(downstream.head)
    if (!isRead || request.isOnOtherVersion || !isAsset(this.#route, target)) return false
    // The current version is undefined, and `versions` is set only while several may serve. Without either, there is no other
    // version.
    if ((this.#version ?? this.#deps.catalog.service(service)?.versions) === undefined) return false
    // The file may exist in a moment, so no cache may remember that it is missing.
    request.onResponse(({ status, headers }) => status === 404 && setHeader(headers, 'Cache-Control', 'no-store'))
    const other = taskOfOtherVersion(this.#deps, { service, version: this.#version }, performance.now())
    if (other === undefined) return false
    this.#end()
    request.isOnOtherVersion = true
    request.preferredTask = other
    request.headers = this.#headers
    // The first task's response is still arriving, so the retry needs a receiver of its own.
    this.#retry = new HttpExchange(this.#deps, request, this.#route, this.#proxiedConnection)
    void this.#retry.#attempt('pooled')
    return true
  }

  /** Gives the request the path and the headers that the chosen task expects. */
  #rewriteForTask({ prefix, requestHeaders }: Upstream): void {
    const [request, rawPrefix] = [this.#request, this.#route.upstream.prefix]
    request.path = withoutPrefix(request.target.path, prefix) + request.target.query
    request.headers = prefix === rawPrefix && requestHeaders === undefined ? this.#headers : [...this.#headers]
    if (prefix !== rawPrefix) {
      const all = headerOf(request.headers, 'x-forwarded-prefix') ?? ''
      setHeader(request.headers, 'X-Forwarded-Prefix', all.slice(0, all.length - rawPrefix.length) + prefix || undefined)
    }
    if (requestHeaders !== undefined) setRequestHeaders(request.headers, requestHeaders, this.#route)
  }

  async #attempt(connection: 'pooled' | 'new'): Promise<void> {
    const { dialer, pool, catalog, copies } = this.#deps
    const { service, port } = this.#route.to
    const request = this.#request
    const { head, body, carrier } = request.downstream
    // undici would drop the `Content-Length: 0` of a DELETE.
    const isComplete = body === undefined ? isSafe(head) : smallBodyOf(request.downstream) === 'arrived'
    const plain = connection === 'pooled' && isComplete ? 'undici' : 'node'
    const sender = (): keyof typeof senders => (wantsUpgrade(head) ? 'node' : this.#upstream?.h2c ? 'h2c' : plain)
    const chosenPort = () => this.#upstream?.port ?? port
    this.#isReused = false
    // The dialer calls this with the task that it has picked. It records the settings of that task's version, and returns an idle
    // connection to it, if there is one.
    const reuse = (task: string): Duplex | undefined => {
      this.#version = catalog.task(task)?.version
      this.#upstream = this.#route.upstreamFor(request.target, this.#version)
      this.#poolKey = `${sender()} ${chosenPort().name}/${chosenPort().target}`
      const stream = connection === 'pooled' ? pool.take(task, this.#poolKey) : undefined
      request.task = task
      this.#isReused = stream !== undefined
      return stream
    }
    try {
      const { client, preferredTask, prefersLocal, balance = this.#route.to.balance } = request
      const source = client.address
      const prefer = this.#refusedBy.at(-1) ?? preferredTask
      const isRepeat = request.isDialled
      request.isDialled = true
      this.#connected = await dialer.dial(
        { service, port, chosenPort, balance, source, prefer, prefersLocal, reuse, isRepeat, carries: 'http' },
        carrier,
      )
    } catch (error) {
      return this.#fail(503, messageOf(error))
    }
    if (this.#isOver) return void this.#connected.stream.destroy()
    if (this.#hasSent && body !== undefined && this.#copy?.bytes === undefined)
      return this.#fail(502, 'the task refused the request, whose body is too large to send again')
    if (this.#upstream === undefined) return this.#fail(503, 'the route has gained an access rule while the request waited')
    if (this.#upstream.h2c) this.#copy ??= new BodyCopy(copies)
    this.#rewriteForTask(this.#upstream)
    request.isRefused = false
    try {
      this.#sending = senders[sender()](this.#connected.stream, request, this)
    } catch (error) {
      return this.onError(error as Error, 'closed')
    }
    if (this.#sending === undefined) return this.#onRefusal()
    if (expectsContinue(head) && !this.#hasSent) this.#continueTimer = setTimeout(() => this.#continue(), continueMs)
    if (body === undefined || sender() === 'undici') this.#awaitResponse()
    else this.#sendBody(body, this.#sending)
    this.#hasSent = true
  }

  #sendBody(body: Readable, sending: UpstreamRequest): void {
    if (!this.#hasSent) this.#watchBody(body)
    else if (this.#copy?.bytes?.length) sending.body?.write(this.#copy.bytes)
    // An empty body of HTTP/2 ends without a reader, perhaps while the connection to the task was made.
    if (body.readableEnded) this.#endBody()
    else if (sending.body !== undefined) body.pipe(sending.body, { end: false })
  }

  #watchBody(body: Readable): void {
    const { bodyBytesMax = Number.POSITIVE_INFINITY } = this.#route
    let sizeBytes = 0
    body.on('end', () => this.#endBody())
    body.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length
      this.#copy?.add(chunk)
      if (sizeBytes > bodyBytesMax) this.#fail(413, `the body exceeds ${bodyBytesMax} bytes`)
    })
  }

  #endBody(): void {
    const { downstream } = this.#request
    // Node also ends the body of a stream that was reset. The task must not take that body for complete.
    if (downstream.carrier.destroyed || this.#isOver) return
    try {
      this.#sending?.endBody?.(requestTrailers(downstream.trailers()))
    } catch (error) {
      this.#fail(502, messageOf(error)) // HTTP/2 allows trailers that Node refuses to write
    }
    this.#awaitResponse()
  }

  /**
   * Counts a stream's response at its head rather than its end. A stream may last for days, and neither a canary's result nor the
   * resolution of an alert can wait for that.
   */
  #countEarly(status: number): void {
    this.#request.isCounted = true
    if (status < 500) this.#deps.dialer.traffic.served(this.#route.to.service)
    this.#deps.dialer.canaries.countResponse(this.#connected?.task ?? '', { status })
  }

  #endWait(): void {
    clearTimeout(this.#responseTimer)
    this.#uncount?.()
    this.#uncount = undefined
  }

  #awaitResponse(): void {
    const { responseMs, hasResponse } = this.#request
    if (hasResponse || this.#isOver) return
    this.#uncount ??= this.#deps.dialer.canaries.sent(this.#connected?.task ?? '')
    if (!responseMs) return
    this.#responseTimer ??= setTimeout(() => this.#fail(504, `the task sent no response within ${responseMs} ms`), responseMs)
  }

  #continue(): void {
    if (this.#continueTimer === undefined) return
    clearTimeout(this.#continueTimer)
    this.#continueTimer = undefined
    if (!this.#request.hasResponse) this.#request.downstream.inform(100, 'Continue', [])
  }

  #resume(): void {
    this.#isPaused = false
    this.#sending?.resume()
  }

  /**
   * Marks the response as a long-lived stream, which a drain may close. It is then aborted, because a regular end would make it
   * look complete.
   */
  #markAsStream(): void {
    const close = (): void => {
      this.#isOver = true
      this.#connected?.stream.destroy()
      this.#request.breakOff(503, 'the task is stopping')
    }
    this.#proxiedConnection.stream = { task: this.#request.task ?? '', close }
  }

  #fail(status: keyof typeof failures, cause: string): void {
    const [counter, message] = failures[status]
    const request = this.#request
    if (this.#isOver && status !== 504) return
    this.#isOver = true
    this.#connected?.stream.destroy()
    if (request.downstream.carrier.destroyed) return // the client has left, which is no failure of the service
    this.#deps.counters.add(counter)
    request.cause ??= cause
    request.isBrokenOff = request.hasResponse
    if (request.hasResponse) request.breakOff(status, message)
    else request.respond(status, { cause, body: `${message}\n`, headers: ['Connection', 'close'] })
  }

  #end(): void {
    this.#copy?.drop()
    clearTimeout(this.#continueTimer)
    this.#endWait()
    this.#isOver = true
    // Node frees a reusable connection a few ticks after the end of the response.
    if (this.#connected !== undefined) setImmediate(() => this.#connected?.stream.destroy())
  }
}
