/**
 * The state of one request in the HTTP proxy, from the choice of its route to the last byte of the response. A route's options
 * are middleware that act on this object. `downstream` is the client's side.
 */
import { STATUS_CODES } from 'node:http'
import type { Transform } from 'node:stream'
import type { Balance } from '../../../../model/traffic/port.js'
import type { Downstream } from './downstream.js'
import { grpcErrorMessage, grpcFailure, isGrpc } from './grpc.js'
import { headerOf, type RequestOrigin, type RequestTarget, requestIdOf } from './messages.js'

export { headerOf }

/** An option of a route. Steps run in order before the request goes to a task, until one responds. A step that throws gives 500. */
export type RouteStep = (request: RequestContext) => void | Promise<void>

/** A response before its head is sent. */
export interface PendingResponse {
  readonly status: number
  /** Names and values in turn. */
  readonly headers: string[]
  /** Undefined if the proxy responds by itself. */
  readonly task: string | undefined
  /** The body passes through this stream. The hook that sets it corrects `Content-Length` and `Content-Encoding`. */
  through?: Transform
}

/** How a request has ended. */
interface Outcome {
  /** Service id. Undefined if no route took the request. */
  readonly service: string | undefined
  /** The task that the request was sent to last. */
  readonly task: string | undefined
  /** 499 if the client left before the response began. */
  readonly status: number
  readonly durationMs: number
  /** Why the proxy answered by itself, or broke the task's response off. */
  readonly cause: string | undefined
}

export interface LocalResponse {
  /** For the service's log. The client does not see it. */
  readonly cause: string
  readonly body?: string | Buffer
  /** Names and values in turn. The default `Content-Type` is plain text. */
  readonly headers?: readonly string[]
}

export class RequestContext implements Outcome {
  readonly downstream: Downstream
  /** The task and the client get it as `X-Request-Id`. */
  readonly id: string
  readonly isGrpc: boolean
  readonly target: RequestTarget
  /** The client's address and scheme. Behind a trusted proxy, they are what that proxy reports. */
  readonly client: RequestOrigin
  /** The request's headers as the task will get them, names and values in turn. */
  headers: string[] = []
  /** The path and query that the task will get. */
  path = ''
  /** The id of the task that gets the request if it is ready. */
  preferredTask: string | undefined
  /** Without a preferred task, the tasks on this node come first. */
  prefersLocal = false
  /** Replaces the port's policy for a request without a preferred task. */
  balance: Balance | undefined
  /** The time from the end of the request to the head of the response, after which the client gets 504. Default: no limit. */
  responseMs: number | undefined
  /** Overrides the default idle timeout, for both directions. 0 disables it. */
  silenceMs: number | undefined
  service: string | undefined
  task: string | undefined
  status = 499
  durationMs = 0
  cause: string | undefined
  /** Of the response's body, before any `through`. */
  sentBytes = 0
  /** The status with which a gRPC call has ended. */
  grpcStatus: number | undefined
  /** The proxy has begun to look for a task. */
  isDialled = false
  /** One version of the service returned 404 for an asset, so the request was retried on another. */
  isOnOtherVersion = false
  /** The last task that got the request has refused it unread. */
  isRefused = false
  /** The request became a long-lived stream, and was counted when its response began. */
  isCounted = false
  hasResponse = false
  /** The task has failed after the head of its response. */
  isBrokenOff = false
  /** The response is complete, or the client has gone. */
  isClosed = false
  #hooks: ((response: PendingResponse) => void)[] | undefined
  #through: Transform | undefined

  constructor(downstream: Downstream, target: RequestTarget, client: RequestOrigin, ended: (request: RequestContext) => void) {
    this.downstream = downstream
    this.id = requestIdOf(downstream.head)
    this.isGrpc = downstream.head.httpVersion === '2' && isGrpc(downstream.head.headers['content-type'])
    this.target = target
    this.client = client
    const beganMs = performance.now()
    downstream.sink.on('close', () => {
      this.isClosed = true
      this.durationMs = performance.now() - beganMs
      this.#through?.destroy()
      ended(this)
    })
  }

  get method(): string {
    return this.downstream.head.method ?? 'GET'
  }

  /** A header as the client sent it, by its name in lower case. Repeated headers and the cookies of HTTP/2 are joined. */
  header(name: string): string | undefined {
    return this.downstream.head.headers[name]?.toString()
  }

  /** Calls `hook` before the head of the response is sent, also for a response of the proxy's own. */
  onResponse(hook: (response: PendingResponse) => void): void {
    this.#hooks ??= []
    this.#hooks.push(hook)
  }

  /** Sends a response from the proxy itself. Does nothing if the request already has a response, or the client has gone. */
  respond(status: number, { cause, body = '', headers = [] }: LocalResponse): void {
    if (this.hasResponse || this.isClosed) return
    const isCall = this.isGrpc && status >= 300
    const bytes = Buffer.from(isCall ? '' : body)
    const message = isCall ? grpcErrorMessage(body, headerOf(headers, 'location')) : ''
    const all = isCall ? ['Content-Type', 'application/grpc', ...grpcFailure(status, message)] : [...headers]
    if (headerOf(all, 'content-type') === undefined) all.push('Content-Type', 'text/plain; charset=utf-8')
    if (!isCall) setHeader(all, 'Content-Length', String(bytes.length))
    this.cause = cause
    try {
      this.begin({ status: isCall ? 200 : status, headers: all, task: undefined }, STATUS_CODES[status])
      this.write(bytes)
      this.end([])
    } catch {
      this.downstream.breakOff() // an option has set a header that cannot be written
    }
    this.status = status
  }

  /** Ends a response that has begun, so that the client sees a failure. A gRPC client gets the status and the message. */
  breakOff(status: number, message: string): void {
    const { downstream } = this
    this.cause ??= message
    if (this.isGrpc && downstream.sink.writable && this.#through === undefined) this.end(grpcFailure(status, message))
    else downstream.breakOff()
  }

  /** Runs the hooks on a response. */
  amend(response: PendingResponse): PendingResponse {
    if (headerOf(response.headers, 'x-request-id') === undefined) response.headers.push('X-Request-Id', this.id)
    if (this.#hooks !== undefined) for (const hook of this.#hooks) hook(response)
    return response
  }

  /** Sends the head of the response. @throws {Error} if it cannot be written */
  begin(response: PendingResponse, message: string | undefined): void {
    const { status, headers, through } = this.amend(response)
    this.downstream.writeHead(status, message, headers)
    this.status = status
    this.hasResponse = true
    this.#recordGrpcStatus(headers)
    this.#through = through
    if (this.downstream.sink.writableEnded) this.#through = undefined // the response may have no body
    this.#through?.on('error', () => this.downstream.breakOff()).pipe(this.downstream.sink, { end: false })
  }

  /** Returns false if the writer should wait for `onDrain`. */
  write(chunk: Buffer): boolean {
    this.sentBytes += chunk.length
    return (this.#through ?? this.downstream).write(chunk)
  }

  onDrain(resume: () => void): void {
    ;(this.#through ?? this.downstream.sink).once('drain', resume)
  }

  end(trailers: readonly string[]): void {
    this.#recordGrpcStatus(trailers)
    if (this.#through === undefined) this.downstream.end(trailers)
    else this.#through.on('end', () => this.downstream.end(trailers)).end()
  }

  #recordGrpcStatus(fields: readonly string[]): void {
    const text = this.isGrpc ? headerOf(fields, 'grpc-status') : undefined
    if (text !== undefined && /^\d{1,2}$/.test(text)) this.grpcStatus = Number(text)
  }
}

/** Replaces all values of a header in a list of names and values. Undefined removes the header. */
export function setHeader(headers: string[], name: string, value: string | undefined): void {
  const key = name.toLowerCase()
  for (let index = headers.length - 2; index >= 0; index -= 2) if (headers[index]?.toLowerCase() === key) headers.splice(index, 2)
  if (value !== undefined) headers.push(name, value)
}
