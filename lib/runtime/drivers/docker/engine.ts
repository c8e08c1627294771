/**
 * An HTTP client for the API of one Docker engine, over its local socket. It negotiates the API version, applies timeouts and
 * turns failures into readable errors.
 */

import { setMaxListeners } from 'node:events'
import { Agent, type ClientRequest, request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http'
import type { Duplex, Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { abortable } from '../../../base/async/abort.js'
import { isSkeinError, messageOf, SkeinError } from '../../../base/errors.js'
import { forEngineOnly } from '../../../base/own-socket.js'
import { legacySocketDenied } from '../../../model/legacy-text/host.js'
import { driverPhrases } from '../../../model/legacy-text/tasks.js'

export { findEngineSocket } from './socket.js'

export interface EngineVersion {
  readonly Version: string
  readonly ApiVersion: string
  readonly Os?: string
  readonly Arch?: string
  readonly MinAPIVersion?: string
  readonly Components?: readonly { readonly Name: string }[] | null
}

/** How the engine stores and fetches images. */
export interface EngineSetup {
  readonly DriverStatus?: readonly (readonly string[])[] | null
  readonly HttpProxy?: string
  readonly HttpsProxy?: string
  readonly RegistryConfig?: {
    readonly IndexConfigs?: Readonly<Record<string, { readonly Secure: boolean }>> | null
    readonly InsecureRegistryCIDRs?: readonly string[] | null
    readonly Mirrors?: readonly string[] | null
  } | null
}

type Method = 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE'

export interface EngineRequest {
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>
  readonly body?: object
  /** A tar archive that `stream` sends instead of `body`. */
  readonly file?: Readable
  readonly headers?: Readonly<OutgoingHttpHeaders>
  readonly signal?: AbortSignal | undefined
  /** For a stream, the deadline covers only its opening. Default two minutes; Infinity for none. */
  readonly timeoutMs?: number
}

/** API 1.41 (Docker 20.10) is the first that creates a container for a given platform. */
const oldestMinor = 41
/** The newest API that the requests were written for. */
const newestMinor = 47
/** A busy engine can take a minute to create a container. A longer deadline only delays the report of a hung engine. */
const requestTimeoutMs = 120_000
const successes = [200, 201, 204, 304]

/** Picks the API version. An engine that has dropped all known versions gets its oldest. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function negotiateApiVersion({ Version, ApiVersion, MinAPIVersion = '1.0' }: EngineVersion): string {
  if (minorOf(ApiVersion) >= oldestMinor)
    return `1.${Math.max(minorOf(MinAPIVersion), Math.min(minorOf(ApiVersion), newestMinor))}`
  const message = `the ${driverPhrases.engineTooOld}: ${Version} has API ${ApiVersion}, and skein needs 1.${oldestMinor}; install Docker 20.10 or later`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'engine version', reason: 'unsupported' })
}

export function minorOf(api: string): number {
  return Number(/^1\.(\d+)$/.exec(api)?.[1] ?? 0)
}

export function isPodman({ Components }: EngineVersion): boolean {
  return (Components ?? []).some(({ Name }) => Name.startsWith('Podman'))
}

/** The HTTP status with which the engine refused a request. Undefined if it did not respond. */
export function statusOf(error: unknown): number | undefined {
  return (error as { statusCode?: number } | undefined)?.statusCode
}

/** For `catch`: treats the given rejections as success. */
export function ignoreStatuses(...statuses: readonly number[]): (error: unknown) => undefined {
  return (error) => {
    if (!statuses.includes(statusOf(error) ?? 0)) throw error
    return undefined
  }
}

export class Engine {
  readonly socket: string
  /** Connections are not reused: an engine that shuts down refuses new ones, but still responds on old ones. */
  readonly #agent = new Agent({ keepAlive: false })
  #api: string | undefined
  #version: EngineVersion | undefined
  #isClosed = false

  constructor(socket: string) {
    this.socket = socket
  }

  /** Asks for the engine's version and negotiates again, because the engine may have been upgraded. */
  async greet(timeoutMs: number): Promise<string> {
    const version = await this.read<EngineVersion>('/version', { timeoutMs })
    this.#api = negotiateApiVersion(version)
    this.#version = version
    return `${isPodman(version) ? 'Podman' : 'Docker'} ${version.Version}, API ${this.#api}`
  }

  /** The version that `greet` last read. It is cached, because the engine spawns processes for each `/version` request. */
  async version(signal: AbortSignal): Promise<EngineVersion> {
    return this.#version ?? (await this.read<EngineVersion>('/version', { signal }))
  }

  read<T>(path: string, request: EngineRequest = {}): Promise<T> {
    return this.call('GET', path, request)
  }

  /** Sends a request, and resolves with the parsed JSON response. */
  call<T = unknown>(method: Method, path: string, request: EngineRequest = {}): Promise<T> {
    return this.#withTimeout(request, async (signal) => {
      const response = await responseTo(this.#send(method, this.#versioned(path), request, signal))
      const responseText = await text(response)
      const body = jsonIn(responseText)
      if (isSuccess(response) && (body !== undefined || method !== 'GET')) return body as T
      throw rejectionOf(response, responseText)
    })
  }

  /** Opens a response as a stream. The caller destroys it. */
  async stream(method: 'GET' | 'HEAD' | 'POST', path: string, request: EngineRequest = {}): Promise<IncomingMessage> {
    if (this.#api === undefined) await this.greet(requestTimeoutMs)
    return await this.#withTimeout(request, async (signal) => {
      const response = await responseTo(this.#send(method, this.#versioned(path), request, signal))
      if (isSuccess(response)) return response
      throw rejectionOf(response, await text(response))
    })
  }

  /** Upgrades a request to a two-way connection of raw bytes. The caller destroys it. */
  async hijack(path: string, request: EngineRequest): Promise<Duplex> {
    if (this.#api === undefined) await this.greet(requestTimeoutMs)
    return await this.#upgrade(this.#versioned(path), 'tcp', request)
  }

  /** Turns a request without a body into a connection of another protocol. The caller destroys it. */
  upgrade(path: string, protocol: string, headers: OutgoingHttpHeaders, signal: AbortSignal): Promise<Duplex> {
    return this.#upgrade(path, protocol, { headers, signal })
  }

  /**
   * Whether a request failed because the engine is shutting down. Requests in flight then fail in many ways, so this tests
   * whether a new request still connects.
   */
  async isGone(error: unknown): Promise<boolean> {
    const isUnreachable = (cause: unknown): boolean => isSkeinError(cause, 'ERR_SKEIN_UNREACHABLE')
    const query = { limit: 1 }
    return (
      isUnreachable(error) || (await this.read('/containers/json', { query, timeoutMs: 2_000 }).then(() => false, isUnreachable))
    )
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Aborts all requests and refuses new ones. */
  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }

  #versioned(path: string): string {
    return path === '/version' || this.#api === undefined ? path : `/v${this.#api}${path}`
  }

  #send(method: Method, path: string, { query, body, file, headers }: EngineRequest, signal: AbortSignal): ClientRequest {
    const request = httpRequest({
      method,
      socketPath: this.socket,
      path: query === undefined ? path : `${path}?${new URLSearchParams(definedIn(query))}`,
      headers: {
        'Content-Type': file === undefined ? 'application/json' : 'application/tar',
        [forEngineOnly.header]: '1',
        ...headers,
      },
      agent: this.#agent,
      signal,
    })
    if (file === undefined) return request.end(JSON.stringify(body))
    return file.on('error', (error) => request.destroy(error)).pipe(request)
  }

  #upgrade(path: string, protocol: string, request: EngineRequest): Promise<Duplex> {
    const headers = { ...request.headers, Connection: 'Upgrade', Upgrade: protocol }
    return this.#withTimeout(request, (signal) => {
      const sent = this.#send('POST', path, { ...request, headers }, signal)
      return new Promise((resolve, reject) => {
        sent.on('upgrade', (_response, socket, head) => {
          socket.unshift(head)
          resolve(socket)
        })
        responseTo(sent)
          .then(async (response) => rejectionOf(response, await text(response)))
          .then(reject, reject)
      })
    })
  }

  async #withTimeout<T>(
    { signal, timeoutMs = requestTimeoutMs }: EngineRequest,
    send: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    if (this.#isClosed) throw new SkeinError('ERR_SKEIN_STOPPED', 'the docker driver is closed', { what: 'driver' })
    signal?.throwIfAborted()
    const cancellation = new AbortController()
    const abort = (): void => cancellation.abort()
    const timer = Number.isFinite(timeoutMs) ? setTimeout(abort, timeoutMs).unref() : undefined
    if (signal !== undefined) setMaxListeners(0, signal) // one signal may cover a request for each volume
    signal?.addEventListener('abort', abort)
    try {
      return await abortable(send(cancellation.signal), cancellation.signal, 'engine request')
    } catch (error) {
      if (signal?.aborted) throw error
      if (!cancellation.signal.aborted) throw this.#toReadableError(error)
      const message = `the Docker engine at ${this.socket} ${driverPhrases.engineSlow}: no response within ${timeoutMs / 1000} s`
      throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'engine', timeoutMs })
    } finally {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
    }
  }

  #toReadableError(cause: unknown): Error {
    const statusCode = statusOf(cause)
    // Each request has the `forEngineOnly` header, which skein's own Docker-compatible socket rejects with this status.
    if (statusCode === forEngineOnly.status) {
      const message = `${this.socket} is the socket of \`skein docker-socket\`, not of a Docker engine; name the engine's with --docker`
      return new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address: this.socket }, { cause })
    }
    if (statusCode !== undefined) return Object.assign(new Error(messageOf(cause).trim()), { statusCode })
    const { code } = cause as NodeJS.ErrnoException
    const problem = code === 'EACCES' ? legacySocketDenied : `${driverPhrases.engineDown}; start it`
    const message = `the Docker engine at ${this.socket} ${problem}`
    return new SkeinError('ERR_SKEIN_UNREACHABLE', message, { address: this.socket }, { cause })
  }
}

function definedIn(query: EngineRequest['query'] = {}): Record<string, string> {
  return Object.fromEntries(Object.entries(query).flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)]])))
}

/** The listener for errors stays, because a request can fail after its response has begun. */
function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => request.on('response', resolve).on('error', reject))
}

function isSuccess({ statusCode = 0 }: IncomingMessage): boolean {
  return successes.includes(statusCode)
}

function jsonIn(body: string): unknown {
  try {
    return /^(?:[[{]|null)/.test(body) ? JSON.parse(body) : undefined
  } catch {
    return undefined // the caller reports the text
  }
}

function rejectionOf({ statusCode = 0 }: IncomingMessage, body: string): Error {
  const { message, error } = (jsonIn(body) ?? {}) as { readonly message?: string; readonly error?: string }
  return Object.assign(new Error(message || error || body || `the engine answers with HTTP ${statusCode}`), { statusCode })
}
