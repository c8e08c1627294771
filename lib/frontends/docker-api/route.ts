/** The types and helpers with which Docker API routes are written: shared dependencies, the request, and the kinds of response. */
import type { Readable, Writable } from 'node:stream'
import type { Clock } from '../../base/clock.js'
import type { Logger } from '../../base/logger.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import type { Reader } from './decode.js'
import type { QueryParams } from './query.js'
import type { CallerPermissions } from './rights.js'
import type { TaskAddressLookup } from './services/task-addresses.js'
import type { SharedReads } from './shared-reads.js'

/** What all routes of one server share. */
export interface DockerApiDeps {
  /** Has the rights and the namespace of the server. The object stays the same across restarts of peers. */
  readonly cluster: Cluster
  /** The id of the node on whose host the server runs. Undefined on a laptop. */
  readonly node: string | undefined
  readonly clock: Clock
  readonly logger: Logger
  /** Aborts when the server stops. */
  readonly stopping: AbortSignal
  /** Lets concurrent requests share one identical read of the cluster. */
  readonly reads: SharedReads
  /** The IP addresses to report for tasks and services. */
  readonly addresses: TaskAddressLookup
  /** What the server's credential may read. */
  rights(): Promise<CallerPermissions>
}

export interface ApiRequest {
  /** The decoded part of the path that stands for `{id}` or `{name}`. Empty if the route has none. */
  readonly ref: string
  readonly query: QueryParams
  /** The minor number of the API version in the path: 41 for `/v1.41/`. Without a prefix, that of the advertised version. */
  readonly minor: number
  /** Aborts when the client has gone, the response has ended, or the server stops. */
  readonly signal: AbortSignal
  /** The options for a call of the cluster. */
  readonly call: { readonly signal: AbortSignal }
  /** @param name in lower case */
  header(name: string): string | undefined
  /** Reads the JSON body. An empty body counts as `{}`. @throws {DockerError} 400, 413 */
  body<T>(reader: Reader<T>): Promise<T>
}

export type ApiResponse =
  | {
      readonly type: 'whole'
      readonly status: number
      readonly json?: unknown
      readonly text?: string
      readonly headers?: Readonly<Record<string, string>>
    }
  | { readonly type: 'stream'; readonly contentType: string; readonly chunks: AsyncIterable<Uint8Array | string> }
  | { readonly type: 'hijack'; readonly contentType: string; run(input: Readable, output: Writable): Promise<void> }

export interface ApiRoute {
  /** A method and a path without a version, such as `GET /nodes/{id}`. `{name}` may contain slashes, and `*` is any method. */
  readonly pattern: string
  handle(request: ApiRequest): Promise<ApiResponse>
}

export function route(pattern: string, handle: ApiRoute['handle']): ApiRoute {
  return { pattern, handle }
}

/** A JSON response. If the server's key has the viewer role, sensitive values are redacted when it is sent. */
export function json(value: unknown, status = 200): ApiResponse {
  return { type: 'whole', status, json: value }
}

export function empty(status = 200): ApiResponse {
  return { type: 'whole', status }
}

/**
 * A streamed response. Headers are sent at once, and each chunk is pulled only when the client has read the previous one.
 * Validate the request first, because an error from `chunks` can only break the connection. `chunks` must end when the request's
 * signal aborts.
 */
export function stream(contentType: string, chunks: AsyncIterable<Uint8Array | string>): ApiResponse {
  return { type: 'stream', contentType, chunks }
}

/**
 * Takes over the connection for raw bytes, until `run` resolves. `input` ends when the client closes its half. It is empty for
 * a client that asked for no upgrade.
 */
export function hijack(contentType: string, run: (input: Readable, output: Writable) => Promise<void>): ApiResponse {
  return { type: 'hijack', contentType, run }
}
