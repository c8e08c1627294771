/**
 * Serves the dashboard. The page holds no data and is public; everything else needs a token in the Authorization header.
 * A cookie would not do: browsers send cookies to every port of a host, and tasks listen on this host too.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock } from '../../base/clock.js'
import type { Cluster } from '../../contract/cluster.js'
import { type HttpServer, sendJson, serveHttp } from '../http-server.js'
import { readPage } from '../read-page.js'
import { carryOut, readAction } from './actions.js'
import { Admission } from './admission.js'
import { Feed } from './feed.js'
import { type Access, heartbeatMs } from './protocol.js'
import { logRow } from './rows.js'

interface DashboardOptions {
  readonly cluster: Cluster
  readonly clock: Clock
  /** Default: a free port on loopback. */
  readonly listen?: string | undefined
  /** Called when a link was opened, in time or too late. */
  readonly onLinkSpent?: () => void
}

export interface DashboardServer extends HttpServer {
  link(access: Access): string
}

/** The earlier lines that a log begins with, shared among the replicas. */
const tailLines = 300
const logsRoute = 'GET /api/logs/'

/** @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION */
export async function serveDashboard(options: DashboardOptions): Promise<DashboardServer> {
  const { html, policy } = await readPage('dashboard')
  const admission = new Admission(options.clock)
  const api = new Api(options, admission)
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-security-policy': policy,
    'referrer-policy': 'no-referrer',
  }
  const server = await serveHttp('dashboard', options.listen ?? '127.0.0.1:0', async (request, response, path) => {
    if (path === '/') response.writeHead(200, headers).end(html)
    else await api.handle(request, response, `${request.method} ${path}`)
  })
  const host = server.address.replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:')
  // The key is in the fragment, so no proxy logs it and no link preview spends it.
  return { ...server, link: (access) => `http://${host}/#key=${admission.newKey(access)}` }
}

class Api {
  readonly #o: DashboardOptions
  readonly #admission: Admission
  #feed: Feed | undefined
  #viewers = 0

  constructor(options: DashboardOptions, admission: Admission) {
    this.#o = options
    this.#admission = admission
  }

  async handle(request: IncomingMessage, response: ServerResponse, route: string): Promise<void> {
    const secret = request.headers.authorization?.replace(/^Bearer /, '') ?? ''
    if (route === 'POST /api/session') return this.#admit(secret, response)
    const access = this.#admission.accessOf(secret)
    if (access === undefined) return sendJson(response, 401, { error: 'This session has ended.' })
    const closed = new AbortController()
    response.once('close', () => closed.abort())
    if (route === 'GET /api/state') return await this.#sendState(response, closed.signal)
    if (route.startsWith(logsRoute)) return await this.#sendLogs(route.slice(logsRoute.length), response, closed.signal)
    if (route !== 'POST /api/action') return sendJson(response, 404, { error: 'There is no such path.' })
    if (access !== 'operate') return sendJson(response, 403, { error: 'This session can only read.' })
    await carryOut(this.#o.cluster, await readAction(request))
    sendJson(response, 200, {})
  }

  #admit(key: string, response: ServerResponse): void {
    const outcome = this.#admission.redeem(key)
    if (typeof outcome === 'object') sendJson(response, 200, outcome)
    else sendJson(response, 401, { error: 'This link was already used, or has expired.' })
    if (outcome !== 'unknown') this.#o.onLinkSpent?.()
  }

  /** All pages share one feed. Without a page, the dashboard asks the cluster nothing. */
  async #sendState(response: ServerResponse, signal: AbortSignal): Promise<void> {
    const feed = this.#feed ?? new Feed(this.#o.cluster, this.#o.clock)
    this.#feed = feed
    if (this.#viewers++ === 0) feed.start()
    try {
      await this.#stream(response, feed.tables.patches(signal), signal)
    } finally {
      if (--this.#viewers === 0) {
        feed.stop()
        this.#feed = undefined
      }
    }
  }

  async #sendLogs(ref: string, response: ServerResponse, signal: AbortSignal): Promise<void> {
    const { services } = this.#o.cluster
    const { id, desired } = await services.get(ref, { signal })
    const tail = Math.ceil(tailLines / Math.max(1, desired))
    async function* rows() {
      for await (const line of services.logs(id, { follow: true, tail, signal })) yield logRow(line)
    }
    await this.#stream(response, rows(), signal)
  }

  async #stream(response: ServerResponse, items: AsyncIterable<object>, signal: AbortSignal): Promise<void> {
    response.writeHead(200, { 'content-type': 'application/x-ndjson', 'x-accel-buffering': 'no' }).flushHeaders()
    const cancel = this.#o.clock.every(heartbeatMs, () => response.writableNeedDrain || response.write('\n'))
    try {
      for await (const item of items) if (!response.write(`${JSON.stringify(item)}\n`)) await once(response, 'drain', { signal })
      response.end()
    } finally {
      cancel()
    }
  }
}
