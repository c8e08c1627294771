/** Starts and stops the server that offers Docker's Engine API for a skein cluster. */
import { setMaxListeners } from 'node:events'
import type { Server } from 'node:http'
import { resolve } from 'node:path'
import { copyInput } from '../../base/copy.js'
import type { Logger } from '../../base/logger.js'
import { invalidLoggerMessage, isLogger, safeLogger, stderrLogger } from '../../base/loggers.js'
import { systemClock } from '../../base/system.js'
import { invalidOption, rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { serveRequests } from './http/exchange.js'
import { type ApiListener, type DockerApiTls, listenOnPort, listenOnSocket } from './http/listen.js'
import { rightsOf } from './rights.js'
import type { DockerApiDeps } from './route.js'
import { allRoutes } from './routes.js'
import { TaskAddressLookup } from './services/task-addresses.js'
import { SharedReads } from './shared-reads.js'

/** Where the API is served: on `path`, or on `listen` with `tls`. */
export interface DockerApiOptions {
  /** The path of a Unix socket, which gets the mode 0660. A socket that a killed server has left there is replaced. */
  readonly path?: string | undefined
  /** `host:port`. Port 0 is any free port. */
  readonly listen?: string | undefined
  /** Required with `listen`, because a client's certificate is the only login. */
  readonly tls?: DockerApiTls | undefined
  /** The id of the node that runs on this host, which gives tasks their addresses. Null: none. Default: `cluster`, if it is a peer. */
  readonly node?: string | null | undefined
  /** Default: warnings go to stderr. */
  readonly logger?: Logger | undefined
}

/** A running server of Docker's API. */
export interface DockerApi extends AsyncDisposable {
  /** The value for DOCKER_HOST: `unix:///path`, or `tcp://host:port` with the port that was bound. */
  readonly host: string
  /** Closes all connections and removes the socket. The peer or client stays. Idempotent. */
  stop(): Promise<void>
}

/**
 * Serves Docker's Engine API. Every request acts with the rights and in the namespace of `cluster`.
 *
 * Preview: this API is less proven than the stable ones. See docs/reference/stability.md.
 * @param cluster A peer, a client, or the result of their `namespace()`.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PORT_IN_USE
 * @example
 * import { serveDockerApi } from 'skein/docker-api'
 *
 * const api = await serveDockerApi(cluster, { path: '/run/skein/docker.sock' })
 * console.log(`DOCKER_HOST=${api.host}`)
 * await api.stop()
 */
export async function serveDockerApi(cluster: Cluster, inputOptions: DockerApiOptions): Promise<DockerApi> {
  const o = copyInput(inputOptions, ['logger'])
  if (typeof cluster?.clusterStatus !== 'function')
    throw invalidOption('cluster', 'serveDockerApi: expected a peer or a client as the first argument', undefined)
  rejectUnknownOptions('serveDockerApi', o, ['path', 'listen', 'tls', 'node', 'logger'])
  if (o?.logger !== undefined && !isLogger(o.logger))
    throw invalidOption('logger', `serveDockerApi: logger: ${invalidLoggerMessage}`, undefined)
  const over = new AbortController()
  setMaxListeners(0, over.signal)
  const deps = dockerApiDeps({
    node: o?.node === null ? undefined : (o?.node ?? (cluster as { readonly id?: string }).id),
    cluster,
    clock: systemClock,
    logger: o?.logger === undefined ? stderrLogger() : safeLogger(o.logger),
    stopping: over.signal,
  })
  try {
    const listener = await listenAt(o ?? {}, (server) => serveRequests(server, deps, allRoutes(deps)))
    let stopped: Promise<void> | undefined
    const stop = (): Promise<void> => {
      over.abort()
      stopped ??= listener.stop()
      return stopped
    }
    return { host: listener.host, stop, [Symbol.asyncDispose]: stop }
  } catch (error) {
    over.abort()
    throw error
  }
}

/** @internal */
export function dockerApiDeps(input: Pick<DockerApiDeps, 'cluster' | 'node' | 'clock' | 'logger' | 'stopping'>): DockerApiDeps {
  const { cluster, clock, stopping } = input
  return { ...input, reads: new SharedReads(clock, stopping), rights: rightsOf(cluster), addresses: new TaskAddressLookup(input) }
}

function listenAt({ path, listen, tls }: DockerApiOptions, serve: (server: Server) => void): Promise<ApiListener> {
  if (typeof path === 'string' && path !== '' && listen === undefined && tls === undefined)
    return listenOnSocket(resolve(path), serve)
  if (typeof listen === 'string' && path === undefined && tls !== undefined) return listenOnPort(listen, tls, serve)
  const message = 'serveDockerApi: expected either path, or listen with tls; TCP is served only to clients with a certificate'
  throw invalidOption(listen === undefined ? 'path' : 'tls', message, undefined)
}
