/**
 * Serves the dashboard inside an app's HTTP server. The app's login replaces links and access keys. There is no terminal, because
 * frameworks run no middleware for a WebSocket, so the app could not check it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { sendError, sendJson } from '../http-server.js'
import { readPage } from '../read-page.js'
import { confinedTo } from './confine.js'
import type { SessionAccess, SessionResponse } from './protocol.js'
import { sendFile, serveSession } from './responses.js'
import { DashboardSessions, forbidden, type SessionsDeps } from './sessions.js'
import { isFromOwnPage } from './transport.js'

export interface MountedRequest {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** The request's whole path. */
  readonly fullPath: string
  /** The part of it below the mount path. Empty if the trailing slash is missing. */
  readonly path: string
  /** Set if the framework has read the body. */
  readonly body: unknown
  /** Undefined if the app has refused the visitor. */
  readonly access: SessionAccess | undefined
}

export interface MountedDashboard {
  /** Never rejects. */
  serve(request: MountedRequest): Promise<void>
  close(): void
}

/** How long a visitor who has logged out of the app can still read an open stream. */
export const streamMs = 5 * 60_000

export async function mountDashboard(deps: SessionsDeps): Promise<MountedDashboard> {
  const { html, policy } = await readPage('dashboard')
  const page = { html: html.replace('<html', '<html data-mounted'), policy }
  const { namespace, cluster, clock } = deps
  const sessions = new DashboardSessions(namespace === undefined ? deps : { ...deps, cluster: confinedTo(namespace, cluster) })
  let isClosed = false

  async function serve({ request, response, fullPath, path, body, access }: MountedRequest): Promise<void> {
    // The client has left while the app was checking it, so no event would end a stream.
    if (response.destroyed) return
    // With `no-transform`, an app's compression does not hold back the lines of a stream.
    response.setHeader('cache-control', 'no-store, no-transform').setHeader('x-content-type-options', 'nosniff')
    if (isClosed) return sendJson(response.setHeader('connection', 'close'), 503, { error: 'The dashboard has closed.' })
    if (access === undefined) return sendJson(response, 401, { error: 'Log in to the app as a user who may see this page.' })
    // The page's URLs are relative. So is the redirect, which therefore works behind a proxy and cannot name another host.
    if (path === '') return void response.writeHead(302, { location: `./${fullPath.split('/').at(-1)}/` }).end()
    if (!path.startsWith('/api/') && (await sendFile(page, response, path))) return
    if (!isFromOwnPage(request)) throw forbidden('the dashboard accepts requests only from its own page')
    const session = sessions.ofApp(access)
    if (`${request.method} ${path}` !== 'GET /api/session')
      return await serveSession({ sessions, clock, streamMs }, session, request, response, path, body)
    sendJson(response, 200, { acceptsKeys: false, identity: await sessions.identityOf(session, false) } satisfies SessionResponse)
  }

  return {
    serve: (mounted) => serve(mounted).catch((error: unknown) => sendError(mounted.response, error)),
    close() {
      isClosed = true
      sessions.end(sessions.ofApp('read'))
    },
  }
}
