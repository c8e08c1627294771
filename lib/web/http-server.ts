/** The HTTP plumbing of the dashboard and the monitoring endpoints. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { messageOf, SkeinError } from '../base/errors.js'
import { formatHostPort, parseHostPort } from '../base/host-port.js'

export interface HttpServer {
  /** host:port, with the port that was bound. */
  readonly address: string
  /** Also closes open connections. */
  stop(): Promise<void>
}

/** Keeps HTTP clients from using up the file descriptors of a peer. */
const connectionsMax = 256

const statusOfCode: Readonly<Record<string, number>> = {
  ERR_SKEIN_INVALID_OPTION: 400,
  ERR_SKEIN_INVALID_SPEC: 400,
  ERR_SKEIN_FORBIDDEN: 403,
  ERR_SKEIN_NOT_FOUND: 404,
  ERR_SKEIN_PRECONDITION: 409,
  ERR_SKEIN_TOO_LARGE: 413,
}

/**
 * Listens on `listen`. An error of `handle` becomes the response.
 * @param option The name of the setting, for errors.
 * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_INVALID_OPTION
 */
export async function serveHttp(
  option: string,
  listen: string,
  handle: (request: IncomingMessage, response: ServerResponse, path: string) => Promise<void>,
): Promise<HttpServer> {
  const server = createServer({ headersTimeout: 10_000, requestTimeout: 10_000 }, (request, response) => {
    response.setHeader('cache-control', 'no-store').setHeader('x-content-type-options', 'nosniff')
    const [path = ''] = (request.url ?? '').split('?')
    handle(request, response, path).catch((error: unknown) => {
      if (response.headersSent) response.destroy()
      else sendJson(response, error instanceof SkeinError ? (statusOfCode[error.code] ?? 503) : 500, { error: messageOf(error) })
    })
  })
  limitConnections(server)
  try {
    const at = parseHostPort(listen)
    if (at === undefined) throw new Error('expected host:port')
    await once(server.listen(at), 'listening')
  } catch (cause) {
    throw listenFailure(option, listen, cause)
  }
  server.on('error', () => undefined) // a failed accept loses one connection, and must not end the process
  const { address: host, port } = server.address() as AddressInfo
  return {
    address: formatHostPort({ host, port }),
    stop: () => new Promise((resolve) => server.close(() => resolve()).closeAllConnections()),
  }
}

/** At the limit, the connection that has been idle longest makes room. Otherwise idle clients could make every probe fail. */
function limitConnections(server: Server): void {
  /** The number of open requests of each connection, the least recently used first. */
  const open = new Map<Socket, number>()
  const count = (socket: Socket, by: number): void => {
    const requests = open.get(socket) ?? 0
    if (open.delete(socket)) open.set(socket, requests + by)
  }
  server.on('connection', (socket: Socket) => {
    open.set(
      socket.on('close', () => open.delete(socket)),
      0,
    )
    if (open.size <= connectionsMax) return
    const [idle = socket] = [...open].find(([, requests]) => requests === 0) ?? []
    open.delete(idle.destroy())
  })
  server.on('request', ({ socket }, response) => {
    count(socket, 1)
    response.on('close', () => count(socket, -1))
  })
}

export function sendJson(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
}

function listenFailure(option: string, address: string, cause: unknown): SkeinError {
  if ((cause as NodeJS.ErrnoException).code === 'EADDRINUSE') {
    const words = `${option}: ${address} is in use; choose another port, or port 0 for any free one`
    return new SkeinError('ERR_SKEIN_PORT_IN_USE', words, { address }, { cause })
  }
  const words = `${option}: cannot listen on ${address}: ${messageOf(cause)}`
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', words, { option, got: address }, { cause })
}
