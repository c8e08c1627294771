/** The connection to one Docker engine: version negotiation, deadlines and readable errors. */

import { Agent, request as httpRequest, type IncomingMessage, type OutgoingHttpHeaders } from 'node:http'
import type { Duplex, Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { inspect } from 'node:util'
import type Dockerode from 'dockerode'
import { abortable } from '../../base/abort.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'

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

export interface EngineRequest {
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>
  readonly body?: object
  /** A tar archive that `stream` sends instead of `body`. */
  readonly file?: Readable
  readonly headers?: Readonly<Record<string, string>>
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
/** dockerode formats each request for its debug log, even if that is off. The agent would bring in every open socket. */
const opaque = { [inspect.custom]: () => 'Agent' }
/** A computed name keeps an app's bundler from requiring the optional package. */
const clientName = ['docker', 'ode'].join('')
const successes = { 101: true, 200: true, 201: true, 204: true, 304: true }

/** Picks the API version. An engine that has dropped all known versions gets its oldest. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function negotiate({ Version, ApiVersion, MinAPIVersion = '1.0' }: EngineVersion): string {
  if (minorOf(ApiVersion) >= oldestMinor)
    return `1.${Math.max(minorOf(MinAPIVersion), Math.min(minorOf(ApiVersion), newestMinor))}`
  const words = `the Docker engine is too old: ${Version} has API ${ApiVersion}, and skein needs 1.${oldestMinor}; install Docker 20.10 or later`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'engine version' })
}

export function minorOf(api: string): number {
  return Number(/^1\.(\d+)$/.exec(api)?.[1] ?? 0)
}

export function isPodman({ Components }: EngineVersion): boolean {
  return (Components ?? []).some(({ Name }) => Name.startsWith('Podman'))
}

/** The HTTP status with which the engine refused a request. Undefined if it did not answer. */
export function statusOf(error: unknown): number | undefined {
  return (error as { statusCode?: number } | undefined)?.statusCode
}

/** For `catch`: treats the given refusals as success. */
export function ignoring(...statuses: readonly number[]): (error: unknown) => undefined {
  return (error) => {
    if (!statuses.includes(statusOf(error) ?? 0)) throw error
    return undefined
  }
}

export class Engine {
  readonly socket: string
  /** Connections are not reused: an engine that shuts down refuses new ones, but still answers on old ones. */
  readonly #agent = Object.assign(new Agent({ keepAlive: false }), opaque)
  #api: string | undefined
  #client: { readonly api: string; readonly docker: Dockerode } | undefined
  #clientUrl: string | undefined
  #version: EngineVersion | undefined
  #isClosed = false

  constructor(socket: string) {
    this.socket = socket
  }

  /** Asks for the engine's version and negotiates again, because the engine may have been upgraded. */
  async greet(timeoutMs: number): Promise<string> {
    const version = await this.read<EngineVersion>('/version', { timeoutMs })
    this.#api = negotiate(version)
    this.#version = version
    return `${isPodman(version) ? 'Podman' : 'Docker'} ${version.Version}, API ${this.#api}`
  }

  /** The answer to the last greeting. Asking again is costly, because the engine spawns processes for it. */
  async version(signal: AbortSignal): Promise<EngineVersion> {
    return this.#version ?? (await this.read<EngineVersion>('/version', { signal }))
  }

  /** A client for the negotiated version. @throws {SkeinError} ERR_SKEIN_NO_DRIVER if dockerode is not installed */
  async client(): Promise<Dockerode> {
    const Client = await loadDockerode()
    if (this.#api === undefined) await this.greet(requestTimeoutMs)
    const api = this.#api as string
    if (this.#client?.api !== api) {
      // The undefined keys override what dockerode takes from DOCKER_HOST and its relatives.
      const local = { host: undefined, timeout: undefined, protocol: 'http', agent: this.#agent } as const
      this.#client = { api, docker: new Client({ ...local, socketPath: this.socket, version: `v${api}` }) }
    }
    return this.#client.docker
  }

  /** Checks for dockerode without loading it, if possible. @throws {SkeinError} ERR_SKEIN_NO_DRIVER */
  async requireClient(): Promise<void> {
    try {
      this.#clientUrl ??= import.meta.resolve(clientName)
    } catch {
      await this.client() // the package is missing, or a bundle has no `import.meta`
    }
  }

  read<T>(path: string, request: EngineRequest = {}): Promise<T> {
    return this.call('GET', path, request)
  }

  /** Exchanges JSON without dockerode, whose loading would delay a node's first container by a quarter of a second. */
  call<T = unknown>(method: 'GET' | 'POST' | 'DELETE', path: string, request: EngineRequest = {}): Promise<T> {
    const prefix = path === '/version' || this.#api === undefined ? '' : `/v${this.#api}`
    return this.#within(request, async (signal) => {
      const options = {
        method,
        socketPath: this.socket,
        path: prefix + withQuery(path, request),
        headers: { 'Content-Type': 'application/json', ...request.headers },
        agent: this.#agent,
        signal,
      }
      const response = await new Promise<IncomingMessage>((resolve, reject) =>
        httpRequest(options, resolve).on('error', reject).end(JSON.stringify(request.body)),
      )
      const { statusCode = 0 } = response
      const answer = await text(response)
      const body = /^(?:[[{]|null)/.test(answer) ? JSON.parse(answer) : undefined
      if (statusCode in successes && (body !== undefined || method !== 'GET')) return body as T
      throw Object.assign(new Error(body?.message ?? answer), { statusCode })
    })
  }

  /** Opens a response as a stream. The caller destroys it. */
  stream(method: 'GET' | 'POST', path: string, request: EngineRequest = {}): Promise<IncomingMessage> {
    return this.#dial({ method, isStream: true }, path, request)
  }

  /** Upgrades a request to a two-way connection. The caller destroys it. */
  hijack(path: string, request: EngineRequest): Promise<Duplex> {
    return this.#dial({ method: 'POST', isStream: true, hijack: true }, path, request)
  }

  /** Turns a request without a body into a connection of another protocol. The caller destroys it. */
  upgrade(path: string, protocol: string, headers: OutgoingHttpHeaders, signal: AbortSignal): Promise<Duplex> {
    const options = {
      method: 'POST',
      socketPath: this.socket,
      path,
      headers: { ...headers, Connection: 'Upgrade', Upgrade: protocol },
    }
    return this.#within({ signal }, (overdue) => {
      return new Promise((resolve, reject) => {
        const request = httpRequest({ ...options, agent: this.#agent, signal: overdue }, (response) => {
          const { statusCode } = response.resume()
          reject(Object.assign(new Error(`the engine answers ${path} with HTTP ${statusCode}`), { statusCode }))
        })
        request.on('error', reject).end()
        request.on('upgrade', (_response, socket, head) => {
          socket.unshift(head)
          resolve(socket)
        })
      })
    })
  }

  /** Whether a request failed because the engine stops. An engine that shuts down fails the requests under way in many ways. */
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

  /** Breaks off all requests and refuses new ones. */
  close(): void {
    this.#isClosed = true
    this.#agent.destroy()
  }

  /** Uses dockerode's modem directly: its helper methods repeat a body in the URL, with all variables of a task. */
  async #dial<T>(how: object, path: string, request: EngineRequest): Promise<T> {
    const { modem } = await this.client()
    const options = { _query: definedIn(request.query), _body: request.body ?? {} }
    return await this.#within(request, (abortSignal) => {
      const dial = {
        ...how,
        path: `${path}?`,
        options,
        file: request.file,
        headers: { ...request.headers },
        abortSignal,
        statusCodes: successes,
      }
      return new Promise<T>((resolve, reject) => modem.dial(dial, (error, data) => (error ? reject(error) : resolve(data as T))))
    })
  }

  async #within<T>(
    { signal, timeoutMs = requestTimeoutMs }: EngineRequest,
    send: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    if (this.#isClosed) throw new SkeinError('ERR_SKEIN_STOPPED', 'the docker driver is closed', { what: 'driver' })
    signal?.throwIfAborted()
    const over = new AbortController()
    const abort = (): void => over.abort()
    const timer = Number.isFinite(timeoutMs) ? setTimeout(abort, timeoutMs).unref() : undefined
    signal?.addEventListener('abort', abort)
    try {
      return await abortable(send(over.signal), over.signal, 'engine request')
    } catch (error) {
      if (signal?.aborted) throw error
      if (!over.signal.aborted) throw this.#explained(error)
      const words = `the Docker engine at ${this.socket} is slow: no answer within ${timeoutMs / 1000} s`
      throw new SkeinError('ERR_SKEIN_TIMEOUT', words, { what: 'engine', timeoutMs })
    } finally {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
    }
  }

  #explained(cause: unknown): Error {
    const statusCode = statusOf(cause)
    const said = messageOf(cause).replace(/^\(HTTP code \d+\) unexpected - /, '')
    if (statusCode !== undefined) return Object.assign(new Error(said.trim()), { statusCode })
    const { code } = cause as NodeJS.ErrnoException
    const problem = code === 'EACCES' ? 'refuses this user; add the user to the group docker' : 'is down; start it'
    const words = `the Docker engine at ${this.socket} ${problem}`
    return new SkeinError('ERR_SKEIN_UNREACHABLE', words, { address: this.socket }, { cause })
  }
}

function definedIn(query: EngineRequest['query'] = {}): Record<string, string> {
  return Object.fromEntries(Object.entries(query).flatMap(([key, value]) => (value === undefined ? [] : [[key, String(value)]])))
}

function withQuery(path: string, { query }: EngineRequest): string {
  return query === undefined ? path : `${path}?${new URLSearchParams(definedIn(query))}`
}

async function loadDockerode(): Promise<typeof Dockerode> {
  try {
    return ((await import(clientName)) as { default: typeof Dockerode }).default
  } catch (cause) {
    if (!String((cause as NodeJS.ErrnoException).code).endsWith('MODULE_NOT_FOUND')) throw cause
    const words =
      'containers need the package dockerode; run `npm install dockerode` where skein is installed (with -g for a global skein), then restart the peer'
    throw new SkeinError('ERR_SKEIN_NO_DRIVER', words, { driver: 'docker', available: [] }, { cause })
  }
}
