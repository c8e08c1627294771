/**
 * The HTTP layer of the Docker API server. It dispatches each request to its route, and sends a buffered response, a stream, or
 * raw bytes over an upgraded (hijacked) connection.
 */
import { once } from 'node:events'
import { type IncomingMessage, type Server, ServerResponse } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
import { messageOf } from '../../../base/errors.js'
import { forEngineOnly } from '../../../base/own-socket.js'
import { releaseVersion } from '../../../base/version.js'
import { DockerError, dockerErrorOf } from '../errors.js'
import { apiMinor } from '../meta.js'
import { withoutValues } from '../rights.js'
import type { ApiResponse, ApiRoute, DockerApiDeps } from '../route.js'
import { BodyReader } from './body.js'
import { routerOf } from './router.js'

/** A client that reads none of a response for this long is disconnected. Streams are exempt, because they buffer no backlog. */
const stalledMs = 60_000

const ownHeaders = new Map([
  ['Api-Version', `1.${apiMinor}`],
  ['Docker-Experimental', 'false'],
  ['Ostype', 'linux'],
  ['Server', `skein/${releaseVersion}`],
])

export function serveRequests(server: Server, deps: DockerApiDeps, routes: readonly ApiRoute[]): void {
  const find = routerOf(routes)
  const bodies = new BodyReader()

  async function exchange(request: IncomingMessage, response: ServerResponse, upgraded?: Duplex): Promise<void> {
    // The body of a request for an upgrade arrives as that of any other.
    const bodySource = upgraded && request.complete && request.readableLength === 0 ? upgraded : request
    const over = new AbortController()
    const { signal } = over
    // A reason of our own spares each request the stack trace of a DOMException.
    response.setHeaders(ownHeaders).on('close', () => over.abort(ended))
    try {
      // skein sends this header to real engines only. Refusing it keeps a node from mistaking this socket for its Docker engine.
      if (forEngineOnly.header in request.headers)
        throw new DockerError(forEngineOnly.status, 'this is the socket of `skein docker-socket`, not of a Docker engine')
      const { route, ...parts } = find(request.method ?? '', request.url ?? '')
      const reply = await route.handle({
        ...parts,
        signal,
        call: { signal },
        header: (name) => request.headers[name]?.toString(),
        body: async (reader) => reader(await bodies.json(request, bodySource), ''),
      })
      if (reply.type === 'whole') {
        // If the server's access key is a viewer's, redact the values of variables and other sensitive fields.
        const hides = reply.json !== undefined && !(await deps.rights()).seesValues
        sendBuffered(response, reply, hides)
      } else if (reply.type === 'hijack' && upgraded) await sendRaw(request, upgraded, reply)
      else await sendStream(response, reply, signal)
    } catch (error) {
      if (signal.aborted) return
      const { status, message } = dockerErrorOf(error)
      if (!response.headersSent) return sendBuffered(response, { type: 'whole', status, json: { message } }, false)
      deps.logger.warn({}, `${request.method} ${request.url?.split('?')[0]} broke off: ${messageOf(error)}`)
      response.destroy()
    } finally {
      // The rest of a refused body is dropped as it arrives, so that the client gets to read the rejection.
      request.resume()
    }
  }

  async function sendRaw(
    request: IncomingMessage,
    socket: Duplex,
    { contentType, run }: ApiResponse & { type: 'hijack' },
  ): Promise<void> {
    request.socket.setTimeout(0)
    socket.write(`HTTP/1.1 101 UPGRADED\r\nContent-Type: ${contentType}\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n`)
    try {
      await run(socket, socket)
    } catch (error) {
      if (!socket.destroyed) deps.logger.warn({}, `a raw stream broke off: ${messageOf(error)}`)
    }
    finish(request, socket)
  }

  server.on('request', (request, response) => void exchange(request, response))
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // While the body is arriving, Node 26 passes a plain stream in place of the request's socket.
    socket.allowHalfOpen = true
    socket.on('error', () => socket.destroy()).unshift(head)
    request.socket.setTimeout(stalledMs).on('timeout', () => socket.destroy())
    const response = new ServerResponse(request)
    response.shouldKeepAlive = false
    response.assignSocket(request.socket)
    response.on('finish', () => finish(request, socket))
    void exchange(request, response, socket)
  })
}

const ended = new Error('the request has ended')

/** Closing with unread input would reset the connection, and the client could lose the end of the output. */
function finish(request: IncomingMessage, socket: Duplex): void {
  request.socket.setTimeout(stalledMs)
  socket.end().resume()
}

function sendBuffered(response: ServerResponse, reply: ApiResponse & { type: 'whole' }, hidesValues: boolean): void {
  const { status, json, text, headers } = reply
  const body = json === undefined ? text : `${JSON.stringify(json, hidesValues ? withoutValues : undefined)}\n`
  const type = json === undefined ? 'text/plain; charset=utf-8' : 'application/json'
  response.statusCode = status
  for (const [name, value] of Object.entries({ ...(body !== undefined && { 'Content-Type': type }), ...headers }))
    response.setHeader(name, value)
  response.setTimeout(stalledMs).end(body)
}

async function sendStream(
  response: ServerResponse,
  reply: Exclude<ApiResponse, { type: 'whole' }>,
  signal: AbortSignal,
): Promise<void> {
  response.setTimeout(0).writeHead(200, { 'Content-Type': reply.contentType }).flushHeaders()
  if (reply.type === 'hijack') await reply.run(Readable.from([]), response)
  else for await (const chunk of reply.chunks) if (!response.write(chunk)) await once(response, 'drain', { signal })
  response.end()
}
