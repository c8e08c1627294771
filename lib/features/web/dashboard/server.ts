/**
 * Serves the dashboard. The page holds no data and is public; everything else needs a token in the Authorization header.
 * A cookie would not do: browsers send cookies to every port of a host, and tasks listen on this host too.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isOneOf } from '../../../base/errors.js'
import type { DashboardOptions } from '../../../model/dashboard-options.js'
import { addressMatcher } from '../../../model/traffic/address-ranges.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import { type HttpServer, sendJson, serveHttp } from '../http-server.js'
import { readPage } from '../read-page.js'
import { confinedTo } from './confine.js'
import type { SessionAccess, SessionResponse } from './protocol.js'
import { sendFile, serveSession } from './responses.js'
import { DashboardSessions, forbidden, type SessionsDeps } from './sessions.js'
import { type IsTrusted, isOwnOrigin, isPrivate } from './transport.js'

interface DashboardDeps extends SessionsDeps, DashboardOptions {
  /** The ports in the URLs of routes. Only a peer knows its own. Default 80 and 443. */
  readonly httpPorts?: HttpPorts
}

export interface DashboardServer extends HttpServer {
  /** The address of the page, at which an access key signs in. */
  readonly url: string
  link(access: SessionAccess): string
}

const rejectionCodes = ['ERR_SKEIN_BAD_ACCESS_KEY', 'ERR_SKEIN_FORBIDDEN', 'ERR_SKEIN_BUSY'] as const
const wrongKeyCodes = ['ERR_SKEIN_BAD_JOIN_STRING', 'ERR_SKEIN_OTHER_CLUSTER', 'ERR_SKEIN_BAD_CERTIFICATE'] as const

/** @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION */
export async function serveDashboard(deps: DashboardDeps): Promise<DashboardServer> {
  const page = await readPage('dashboard')
  const { namespace, cluster } = deps
  const sessions = new DashboardSessions(namespace === undefined ? deps : { ...deps, cluster: confinedTo(namespace, cluster) })
  const isTrusted = addressMatcher(deps.trustedProxies ?? [])
  const api = new Api(deps, sessions, isTrusted)
  const handle = async (request: IncomingMessage, response: ServerResponse, path: string): Promise<void> => {
    if (!(await sendFile(page, response, path))) await api.handle(request, response, path)
  }
  const server = await serveHttp('dashboard', deps.listen ?? '127.0.0.1:0', handle, {
    tls: deps.tls,
    async upgrade(request, socket, head) {
      if (!isOwnOrigin(request, isTrusted)) throw forbidden('a terminal opens only from the dashboard’s own page')
      const { openTerminal } = await import('./terminal.js')
      // The token is sent as a subprotocol, the only WebSocket header that a browser lets a page set.
      const token = request.headers['sec-websocket-protocol']?.split(',')[1]?.trim() ?? ''
      const session = isPrivate(request, isTrusted) ? sessions.find(token, true) : undefined
      if (session?.access !== 'operate') throw forbidden('a terminal requires an operator session, over TLS or on loopback')
      const stop = new AbortController()
      await sessions.whileOpen(session, stop, () =>
        openTerminal(session.viewer.cluster, deps.clock, { request, socket, head }, stop),
      )
    },
  })
  const url = `${deps.tls ? 'https' : 'http'}://${server.address.replace(/^(0\.0\.0\.0|\[::\]):/, '127.0.0.1:')}/`
  return {
    address: server.address,
    url,
    // The single-use key is in the fragment, so that no proxy logs it and no link preview uses it up.
    link: (access) => `${url}#key=${sessions.newLinkKey(access)}`,
    stop: async () => void (await Promise.all([server.stop(), sessions.stop()])),
  }
}

class Api {
  readonly #deps: DashboardDeps
  readonly #sessions: DashboardSessions
  readonly #isTrusted: IsTrusted

  constructor(deps: DashboardDeps, sessions: DashboardSessions, isTrusted: IsTrusted) {
    this.#deps = deps
    this.#sessions = sessions
    this.#isTrusted = isTrusted
  }

  async handle(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    const route = `${request.method} ${path}`
    const secret = request.headers.authorization?.replace(/^Bearer /, '') ?? ''
    const acceptsKeys = isPrivate(request, this.#isTrusted)
    if (route === 'POST /api/session') return await this.#signIn(secret, acceptsKeys, response)
    const session = this.#sessions.find(secret, acceptsKeys)
    if (route === 'GET /api/session') {
      const identity = session && (await this.#sessions.identityOf(session, acceptsKeys))
      return sendJson(response, 200, { acceptsKeys, identity } satisfies SessionResponse)
    }
    if (session === undefined) return sendJson(response, 401, { error: 'This session has ended.' })
    await serveSession({ ...this.#deps, sessions: this.#sessions }, session, request, response, path)
  }

  async #signIn(secret: string, acceptsKeys: boolean, response: ServerResponse): Promise<void> {
    try {
      const token = await this.#sessions.begin(secret, acceptsKeys)
      const session = token === undefined ? undefined : this.#sessions.find(token, acceptsKeys)
      const advice = this.#deps.onLinkSpent ? 'A new link waits in the terminal that runs skein dashboard.' : 'Ask for a new one.'
      if (session) sendJson(response, 200, { token, access: session.access })
      else sendJson(response, 401, { error: `This link was already used, or has expired. ${advice}` })
    } catch (error) {
      if (isOneOf(error, rejectionCodes)) throw error
      // Other errors name the managers' addresses, which a stranger must not learn.
      if (isOneOf(error, wrongKeyCodes))
        sendJson(response, 401, {
          error: 'This is not an access key for this cluster. Copy it again, or ask an admin for another.',
        })
      else sendJson(response, 503, { error: 'No manager could check the key. Try again.' })
    }
  }
}
