/** `dashboardHandler`: adapts the requests of Express, Fastify and `node:http` to the dashboard, which it loads on first use. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { systemClock } from '../base/system.js'
import type { MountedDashboard, MountedRequest } from '../features/web/dashboard/mounted.js'
import { allNamespaces } from '../model/tenants/namespace.js'
import { invalidOption, rejectUnknownOptions } from '../protocol/contract/call-options.js'
import type { Cluster } from '../protocol/contract/cluster.js'
import { connect } from './client/connect.js'
import { namespaceOfApi } from './client/namespace-apis.js'

/** What a visitor may do: `read` shows everything but jobs, and `operate` also shows jobs and makes changes. */
export type DashboardAccess = 'read' | 'operate' | false | null | undefined

/** The app's own check of the dashboard's visitors. */
export interface DashboardHandlerOptions<Request> {
  /** Called for every request, with the request object of your framework. `false`, `null` and `undefined` refuse it. */
  authorize(request: Request): DashboardAccess | PromiseLike<DashboardAccess>
}

/** A request handler for Express, Fastify or `node:http`. */
export interface DashboardHandler<Request> extends Disposable {
  /** Serves one request. An error of `authorize` goes to the error handler of your framework. */
  (request: Request, response: object, next?: (error: unknown) => void): Promise<void>
  /** Ends the streams of open pages, which would keep your server from closing. Later requests get status 503. */
  close(): void
}

interface NodeRequest extends IncomingMessage {
  /** Express removes the mount path from `url`, and keeps the original here. */
  readonly originalUrl?: string
  readonly body?: unknown
}

interface FastifyRequest {
  readonly raw: IncomingMessage
  readonly routeOptions: { readonly url?: string }
  readonly body?: unknown
}

interface FastifyReply {
  readonly raw: ServerResponse
  hijack(): unknown
}

/**
 * Makes a request handler that serves the dashboard under a path of your own server, behind your own login. Visitors see and do
 * at most what `cluster` may. The handler refuses requests from other sites, and opens no terminals.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 * @example
 * import express, { type Request } from 'express'
 * import { dashboardHandler } from 'skein'
 *
 * const authorize = (request: Request) => request.res?.locals.user?.isAdmin === true && 'operate'
 * express().use('/admin/cluster', dashboardHandler(cluster, { authorize }))
 */
export function dashboardHandler<Request extends object = IncomingMessage>(
  cluster: Cluster,
  o: DashboardHandlerOptions<Request>,
): DashboardHandler<Request> {
  if (typeof cluster?.namespace !== 'function')
    throw invalidOption(
      'cluster',
      'dashboardHandler: expected a peer or a client as the first argument; await it first',
      undefined,
    )
  rejectUnknownOptions('dashboardHandler', o, ['authorize'])
  if (typeof o?.authorize !== 'function')
    throw invalidOption('authorize', `dashboardHandler: authorize: expected a function that returns ${results}`, o?.authorize)
  const name = namespaceOfApi(cluster)
  const deps = { cluster, namespace: name === allNamespaces ? undefined : name, clock: systemClock, connect }
  let loading: Promise<MountedDashboard> | undefined
  let isClosed = false

  async function handle(request: Request, response: object, next?: (error: unknown) => void): Promise<void> {
    const reply = 'hijack' in response ? (response as FastifyReply) : undefined
    try {
      const access = checked(await o.authorize(request))
      loading ??= import('../features/web/dashboard/mounted.js').then(({ mountDashboard }) => mountDashboard(deps))
      const dashboard = await loading
      if (isClosed) dashboard.close()
      const parts = reply
        ? ofFastify(request as FastifyRequest, reply)
        : ofNode(request as NodeRequest, response as ServerResponse)
      await dashboard.serve({ ...parts, access })
    } catch (error) {
      // The framework logs the error, and decides what a stranger may learn of it.
      if (reply) throw error
      if (next) return next(error)
      process.emitWarning(error instanceof Error ? error : String(error))
      ;(response as ServerResponse).writeHead(500).end()
    }
  }

  function close(): void {
    isClosed = true
    // A failure to load has been reported with its request.
    loading?.then((dashboard) => dashboard.close()).catch(() => undefined)
  }

  return Object.assign(handle, { close, [Symbol.dispose]: close })
}

const results = "'read', 'operate' or false"

/** `true` or a user object does not say how much the visitor may do. */
function checked(access: unknown): MountedRequest['access'] {
  if (access === 'read' || access === 'operate') return access
  if (!access) return undefined
  throw invalidOption('authorize', `dashboardHandler: authorize must return ${results}`, typeof access)
}

function ofNode(request: NodeRequest, response: ServerResponse): Omit<MountedRequest, 'access'> {
  const [fullPath, path] = [pathOf(request.originalUrl ?? request.url), pathOf(request.url)]
  const lacksSlash = path === '/' && !fullPath.endsWith('/')
  return { request, response, fullPath, path: lacksSlash ? '' : path, body: request.readableEnded ? request.body : undefined }
}

/** The route's pattern gives the length of the mount path. Fastify's own wildcard parameter is already decoded. */
function ofFastify({ raw, routeOptions, body }: FastifyRequest, reply: FastifyReply): Omit<MountedRequest, 'access'> {
  const fullPath = pathOf(raw.url)
  const depth = (routeOptions.url ?? '').replace(/\/?\*?$/, '').split('/').length
  const path = ['', ...fullPath.split('/').slice(depth)].join('/')
  reply.hijack()
  return { request: raw, response: reply.raw, fullPath, path, body }
}

function pathOf(url = '/'): string {
  return url.split('?', 1)[0] as string
}
