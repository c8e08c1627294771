/**
 * A minimal client for the Kubernetes API. It works in one Kubernetes namespace, and authenticates with the service account of
 * the peer's pod.
 */
import { once, setMaxListeners } from 'node:events'
import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { Agent, request } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { whenAborted } from '../../../base/async/abort.js'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { readStreamAtMost } from '../../../base/async/read-stream.js'
import { backoffMs } from '../../../base/backoff.js'
import { messageOf } from '../../../base/errors.js'
import type { KubernetesSettings } from './options.js'
import { explainDenial } from './rejections.js'

export interface KubernetesRequest {
  readonly query?: Readonly<Record<string, string>> | [string, string][]
  readonly body?: unknown
  /** Default: JSON. A patch names its kind here. */
  readonly contentType?: string
  /** The path of the API group. Default: the core group. */
  readonly group?: string
  readonly signal?: AbortSignal | undefined
}

/** A rejection by the API server, or with status 0 the lack of a response. */
export class KubernetesApiError extends Error {
  readonly status: number
  readonly retryAfterMs: number

  constructor(status: number, message: string, retryAfterMs = 0) {
    super(message)
    this.status = status
    this.retryAfterMs = retryAfterMs
  }
}

export function statusOf(error: unknown): number | undefined {
  return error instanceof KubernetesApiError ? error.status : undefined
}

/** Whether the same request may succeed later. That includes 401, because the kubelet renews the token's file. */
export function isTransientApiError(error: unknown): boolean {
  // Pods that are created together conflict over the counters of a quota, with 409.
  return [0, 401, 409, 429, 500, 502, 503, 504].includes(statusOf(error) ?? -1) && !isDuplicate(error)
}

export function isDuplicate(error: unknown): boolean {
  return statusOf(error) === 409 && messageOf(error).endsWith('already exists')
}

/** The delay before a retry. Its maximum bounds how late the driver notices that an outage has ended. */
export function retryMs(attempt: number, error: unknown): number {
  const requestedMs = error instanceof KubernetesApiError ? Math.min(error.retryAfterMs, 60_000) : 0
  return requestedMs + backoffMs(attempt, { firstMs: 200, maxMs: 5_000 }, Math.random)
}

/** Admission webhooks may take 30 s. */
const responseTimeoutMs = 35_000
/** More requests at once each cost a TLS handshake, and only queue in the API server. */
const callsAtOnceMax = 8
/**
 * An API server that has just started denies everything until it has read the Roles. For this long after an outage, a 403 counts
 * as transient.
 */
const startingMs = 30_000

export class KubernetesApi {
  readonly #settings: KubernetesSettings
  readonly #agent = new Agent({ keepAlive: true })
  readonly #closing = new AbortController()
  readonly #limit = limitConcurrency(callsAtOnceMax)
  readonly closed: AbortSignal = this.#closing.signal
  #lastUnreachableAtMs = Number.NEGATIVE_INFINITY

  constructor(settings: KubernetesSettings) {
    this.#settings = settings
    setMaxListeners(0, this.closed)
  }

  /** One attempt. @throws {KubernetesApiError} */
  call<T>(method: string, path: string, call: KubernetesRequest = {}): Promise<T> {
    return this.#limit(async () => {
      const response = await this.open(method, path, call)
      const timer = setTimeout(() => response.destroy(), responseTimeoutMs)
      try {
        return (await json(response)) as T
      } catch (error) {
        throw this.unreachable(error)
      } finally {
        clearTimeout(timer)
      }
    })
  }

  /**
   * Retries a call while its failures are transient. After an abort it throws the last failure, but first awaits a call in
   * flight.
   */
  async insist<T>(
    method: string,
    path: string,
    { signal, ...call }: KubernetesRequest,
    onRetry: (reason: string) => void,
  ): Promise<T> {
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.call<T>(method, path, call)
      } catch (error) {
        if (!isTransientApiError(error)) throw error
        onRetry(messageOf(error))
        if (!(await this.pause(retryMs(attempt, error), signal))) throw error
      }
    }
  }

  /** Resolves with the body of a successful response. @throws {KubernetesApiError} */
  async open(method: string, path: string, call: KubernetesRequest): Promise<IncomingMessage> {
    if (this.closed.aborted) throw this.unreachable('the driver is closed')
    const { url, options } = this.#target(path, call)
    const sent = request(url, { ...options, method, agent: this.#agent })
    sent.on('error', () => {}) // the reader of the response sees later errors
    for (const signal of [this.closed, call.signal])
      sent.once(
        'close',
        whenAborted(signal, () => sent.destroy()),
      )
    const body = JSON.stringify(call.body) ?? ''
    const timer = setTimeout(
      () => sent.destroy(new Error(`no response within ${responseTimeoutMs / 1_000} s`)),
      responseTimeoutMs,
    )
    try {
      // Node announces no length for the body of a DELETE.
      sent.setHeader('content-length', Buffer.byteLength(body)).end(body)
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      if ((response.statusCode ?? 0) < 300) return response
      throw await this.rejectionOf(response)
    } catch (error) {
      if (error instanceof KubernetesApiError) throw error
      this.#lastUnreachableAtMs = performance.now()
      throw this.unreachable(error)
    } finally {
      clearTimeout(timer)
    }
  }

  /** A WebSocket that is still connecting. */
  socket(path: string, protocols: string[], call: KubernetesRequest): WebSocket {
    const { url, options } = this.#target(path, call)
    return new WebSocket(url, protocols, { ...options, handshakeTimeout: responseTimeoutMs })
  }

  /** Resolves with false if the signal or `close` ends the pause. */
  async pause(ms: number, signal?: AbortSignal): Promise<boolean> {
    const over = new AbortController()
    const releases = [this.closed, signal].map((each) => whenAborted(each, () => over.abort()))
    const isComplete = await sleep(ms, true, { signal: over.signal }).catch(() => false)
    for (const release of releases) release()
    return isComplete
  }

  async rejectionOf(response: IncomingMessage): Promise<KubernetesApiError> {
    const { statusCode: status = 0, headers } = response
    const body = (await readStreamAtMost(response, 16 * 1024).catch(() => '')).toString()
    let reason = body.trim()
    try {
      reason = String(JSON.parse(body).message ?? reason)
    } catch {
      // A proxy, or the API server's limit on requests, responds in plain text.
    }
    if (status === 403 && performance.now() - this.#lastUnreachableAtMs < startingMs)
      return new KubernetesApiError(503, `Kubernetes returned 403, just after an outage: ${reason}`)
    if (status === 401)
      reason = "the token of the peer's account has expired or was revoked; restart the peer's pod if this lasts"
    if (status === 403) reason = explainDenial(reason)
    return new KubernetesApiError(status, `Kubernetes returned ${status}: ${reason}`, Number(headers['retry-after']) * 1_000 || 0)
  }

  unreachable(error: unknown): KubernetesApiError {
    return new KubernetesApiError(
      0,
      `the Kubernetes API server at ${this.#settings.server} does not respond: ${messageOf(error)}`,
    )
  }

  close(): void {
    this.#closing.abort()
    this.#agent.destroy()
  }

  /** Reads the account's files for every request, because the kubelet replaces the token before it expires. */
  #target(path: string, { query, group = 'api/v1', contentType = 'application/json' }: KubernetesRequest) {
    const { server, namespace = this.#read('namespace') } = this.#settings
    const headers = { authorization: `Bearer ${this.#read('token')}`, 'content-type': contentType, 'user-agent': 'skein' }
    const url = `${server}/${group}/namespaces/${namespace}/${path}?${new URLSearchParams(query).toString()}`
    return { url, options: { ca: this.#read('ca.crt'), headers } }
  }

  #read(file: string): string {
    try {
      return readFileSync(join(this.#settings.accountDir, file), 'utf8').trim()
    } catch (error) {
      throw new KubernetesApiError(
        401,
        `the peer's pod has no account; set automountServiceAccountToken: true (${messageOf(error)})`,
      )
    }
  }
}
