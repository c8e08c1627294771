/** The dashboard's responses once the visitor is known. Its own server and the handler for an app's server both send them. */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Clock } from '../../../base/clock.js'
import type { HttpPorts } from '../../../model/traffic/http-route.js'
import { queryOf, sendError, sendJson } from '../http-server.js'
import { readScript } from '../read-page.js'
import { executeAction, readAction } from './actions.js'
import { logRows } from './log-rows.js'
import { heartbeatMs } from './protocol.js'
import { readFailureText } from './read-failure.js'
import { readerOf } from './reads.js'
import { type DashboardSession, type DashboardSessions, forbidden } from './sessions.js'

interface ResponseDeps {
  readonly sessions: DashboardSessions
  readonly clock: Clock
  readonly httpPorts?: HttpPorts | undefined
  /** After this time a stream asks the page to open it again, so that the visitor is checked again. Default: never. */
  readonly streamMs?: number
}

/** Sends the page or one of its scripts. Resolves to false for any other path. */
export async function sendFile(
  { html, policy }: { readonly html: string; readonly policy: string },
  response: ServerResponse,
  path: string,
): Promise<boolean> {
  const script = /^\/(graphs|terminal)\.js$/.exec(path)?.[1]
  const headers = {
    'content-type': 'text/html; charset=utf-8',
    'content-security-policy': policy,
    'referrer-policy': 'no-referrer',
  }
  if (path === '/') response.writeHead(200, headers).end(html)
  else if (script) response.setHeader('content-type', 'text/javascript; charset=utf-8').end(await readScript('dashboard', script))
  else return false
  return true
}

/** @param body The request's body, if the app's framework has already read it. */
export async function serveSession(
  deps: ResponseDeps,
  session: DashboardSession,
  request: IncomingMessage,
  response: ServerResponse,
  path: string,
  body?: unknown,
): Promise<void> {
  const route = `${request.method} ${path}`
  const { viewer } = session
  const { cluster } = viewer
  const stop = new AbortController()
  const { signal } = stop
  response.once('close', () => stop.abort())
  const stream = (items: AsyncIterable<object>) =>
    deps.sessions.whileOpen(session, stop, () => sendStream(deps, response, stop, items))
  const [, name = '', ref = ''] = /^GET \/api\/(\w+)\/(.+)$/.exec(route) ?? []
  const query = queryOf(request)
  if (route === 'GET /api/state') return await stream(viewer.patches(signal))
  if (name === 'logs') return await stream(logRows(cluster, ref, query, signal))
  // A session without an access key uses the server's own credentials, so the cluster cannot enforce that it is read-only.
  if (['jobs', 'job', 'schedules'].includes(name) && session.signedIn === undefined && session.access === 'read')
    throw forbidden(
      session.token === '' ? 'Read-only access shows no jobs.' : 'A read-only link shows no jobs. Sign in with an access key.',
    )
  const read = readerOf(name)
  if (read)
    return await read({ cluster, ref, query, signal, httpPorts: deps.httpPorts }).then(
      (answer) => sendJson(response, 200, answer),
      (error: unknown) => sendError(response, error, readFailureText(error)),
    )
  if (route === 'DELETE /api/session' && session.token !== '') deps.sessions.end(session)
  else if (route !== 'POST /api/action') return sendJson(response, 404, { error: 'There is no such path.' })
  else if (session.access !== 'operate') throw forbidden('This session is read-only.')
  else await executeAction(cluster, await readAction(request, body))
  sendJson(response, 200, {})
}

/** An error of `items` becomes the stream's last line. */
async function sendStream(
  { clock, streamMs }: ResponseDeps,
  response: ServerResponse,
  stop: AbortController,
  items: AsyncIterable<object>,
): Promise<void> {
  const { signal } = stop
  const send = (item: object): boolean => response.write(`${JSON.stringify(item)}\n`)
  response.writeHead(200, { 'content-type': 'application/x-ndjson', 'x-accel-buffering': 'no' }).flushHeaders()
  const cancelHeartbeat = clock.every(heartbeatMs, () => response.writableNeedDrain || response.write('\n'))
  const cancelExpiry = streamMs === undefined ? undefined : clock.after(streamMs, () => stop.abort('expired'))
  try {
    for await (const item of items) if (!send(item)) await once(response, 'drain', { signal })
  } catch (error) {
    if (!signal.aborted) send({ error: readFailureText(error) })
  } finally {
    cancelHeartbeat()
    cancelExpiry?.()
    if (signal.reason === 'expired') send({ isExpired: true })
    response.end()
  }
}
