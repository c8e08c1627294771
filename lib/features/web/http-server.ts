/** The HTTP plumbing of the dashboard and the monitoring endpoints. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { messageOf, SkeinError } from '../../base/errors.js'
import { formatHostPort, parseHostPort } from '../../base/host-port.js'
import { checkWildcardBind } from '../../base/net/wildcard-bind.js'

export interface HttpServer {
  /** host:port, with the port that was bound. */
  readonly address: string
  /** Also closes open connections. */
  stop(): Promise<void>
}

interface HttpExtras {
  readonly tls?: { readonly cert: string | Uint8Array; readonly key: string | Uint8Array } | undefined
  /** Takes over the connection of a WebSocket. An error becomes the response, so throw only before the handshake. */
  readonly upgrade?: (request: IncomingMessage, socket: Duplex, head: Buffer) => Promise<void>
}

/** Keeps HTTP clients from using up the file descriptors of a peer. */
const connectionsMax = 256
const timeouts = { headersTimeout: 10_000, requestTimeout: 10_000 }

const statusOfCode: Readonly<Record<string, number>> = {
  ERR_SKEIN_INVALID_OPTION: 400,
  ERR_SKEIN_INVALID_SPEC: 400,
  ERR_SKEIN_BAD_ACCESS_KEY: 401,
  ERR_SKEIN_FORBIDDEN: 403,
  ERR_SKEIN_NOT_FOUND: 404,
  ERR_SKEIN_PRECONDITION: 409,
  ERR_SKEIN_VERSION_CONFLICT: 409,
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
  { tls, upgrade }: HttpExtras = {},
): Promise<HttpServer> {
  const server = tls ? await createTlsServer(option, tls) : createServer(timeouts)
  const connections = limitConnections(server)
  server.on('request', (request, response) => {
    connections.count(request.socket, 1)
    response.on('close', () => connections.count(request.socket, -1))
    response.setHeader('cache-control', 'no-store').setHeader('x-content-type-options', 'nosniff')
    const [path = ''] = (request.url ?? '').split('?')
    handle(request, response, path).catch((error: unknown) => sendError(response, error))
  })
  if (upgrade)
    server.on('upgrade', (request, socket, head) => {
      connections.count(request.socket, 1)
      socket.on('error', () => socket.destroy())
      upgrade(request, socket, head).catch((error: unknown) => {
        const status = statusOf(error)
        const response = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nconnection: close\r\ncontent-type: text/plain; charset=utf-8`
        socket.end(`${response}\r\n\r\n${messageOf(error)}\n`, () => socket.destroy())
      })
    })
  try {
    const at = parseHostPort(listen)
    if (at === undefined) throw new Error('expected host:port')
    await checkWildcardBind(at.port, at.host)
    await once(server.listen(at), 'listening')
  } catch (cause) {
    throw listenFailure(option, listen, cause)
  }
  server.on('error', () => undefined) // a failed accept loses one connection, and must not end the process
  const { address: host, port } = server.address() as AddressInfo
  return {
    address: formatHostPort({ host, port }),
    stop: () =>
      new Promise((resolve) => {
        server.close(() => resolve())
        connections.closeAll()
      }),
  }
}

async function createTlsServer(option: string, { cert, key }: NonNullable<HttpExtras['tls']>): Promise<Server> {
  const https = await import('node:https')
  try {
    return https.createServer({ ...timeouts, handshakeTimeout: 10_000, cert: Buffer.from(cert), key: Buffer.from(key) })
  } catch (cause) {
    const message = `${option}.tls: expected a certificate and its private key, both as PEM: ${messageOf(cause)}`
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option: `${option}.tls` }, { cause })
  }
}

function statusOf(error: unknown): number {
  return error instanceof SkeinError ? (statusOfCode[error.code] ?? 503) : 500
}

/** At the limit, closes the connection that has been idle longest. Otherwise idle clients could make every health probe fail. */
function limitConnections(server: Server) {
  /**
   * The least recently used first. Keyed by address, because with TLS a request's socket is a different object from the
   * connection's.
   */
  const open = new Map<string, { readonly socket: Socket; requests: number }>()
  const keyOf = ({ remoteAddress, remotePort, localAddress }: Socket): string => `${remoteAddress} ${remotePort} ${localAddress}`
  server.on('connection', (socket: Socket) => {
    const key = keyOf(socket)
    open.set(key, { socket, requests: 0 })
    socket.on('close', () => open.get(key)?.socket === socket && open.delete(key))
    if (open.size <= connectionsMax) return
    const [idle = key] = [...open].find(([, { requests }]) => requests === 0) ?? []
    open.get(idle)?.socket.destroy()
    open.delete(idle)
  })
  return {
    count(socket: Socket, by: number): void {
      const key = keyOf(socket)
      const connection = open.get(key)
      if (connection === undefined) return
      connection.requests += by
      open.delete(key)
      open.set(key, connection)
    },
    closeAll(): void {
      for (const { socket } of open.values()) socket.destroy()
    },
  }
}

export function queryOf({ url = '' }: IncomingMessage): URLSearchParams {
  return new URLSearchParams(/\?.*/.exec(url)?.[0])
}

export function sendJson(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(`${JSON.stringify(body)}\n`)
}

export function sendError(response: ServerResponse, error: unknown, message = messageOf(error)): void {
  if (response.headersSent) response.destroy()
  else sendJson(response, statusOf(error), { error: message })
}

function listenFailure(option: string, address: string, cause: unknown): SkeinError {
  if ((cause as NodeJS.ErrnoException).code === 'EADDRINUSE') {
    const message = `${option}: ${address} is in use; choose another port, or port 0 for any free one`
    return new SkeinError('ERR_SKEIN_PORT_IN_USE', message, { address, reason: 'address-taken' }, { cause })
  }
  const message = `${option}: cannot listen on ${address}: ${messageOf(cause)}`
  return new SkeinError('ERR_SKEIN_INVALID_OPTION', message, { option, got: address }, { cause })
}
