/** The clients' side of the HTTP proxy: TLS, parsing, limits and the lifetime of connections. */
import { createServer, IncomingMessage, type Server, ServerResponse, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { createServer as createTlsServer, type SecureContext, type Server as TlsServer } from 'node:tls'
import type { Counters } from '../counters.js'
import { ignore } from '../splice.js'
import { type Downstream, Http1Downstream } from './downstream.js'
import { type Origin, wantsUpgrade } from './messages.js'

export interface FrontWorld {
  readonly counters: Counters
  certificateFor(host: string): SecureContext | undefined
  /** The PEM text for a client that sends no server name, and has reached this local address. */
  certificateAt(address: string): string | undefined
  serve(downstream: Downstream, origin: Origin): void
}

export const httpLimits = {
  requestHeadBytes: 16 * 1024,
  responseHeadBytes: 64 * 1024,
  /** Unanswered requests on one connection. */
  pipelined: 32,
  handshakeMs: 10_000,
  headMs: 30_000,
  /** Longer than the 60 s after which load balancers and most clients close an idle connection themselves. */
  keepAliveMs: 75_000,
  /** A request ends after this long without a byte in either direction. */
  silenceMs: 300_000,
  /** The same, once the client has closed its side. Such a client has usually gone, and would hold up a drain. */
  halfClosedMs: 2_000,
  /** How long a refused client may go on sending before its connection is reset. */
  lingerMs: 30_000,
}

const statusOfError: Readonly<Record<string, number>> = { HPE_HEADER_OVERFLOW: 431, ERR_HTTP_REQUEST_TIMEOUT: 408 }

/** Node stops parsing after any request that offers an upgrade, unless this property is false. */
class Request extends IncomingMessage {
  get upgrade(): boolean {
    return this.method === 'CONNECT' || wantsUpgrade(this)
  }

  set upgrade(_offered: boolean) {}
}

interface Client {
  readonly origin: Origin
  readonly open: Set<ServerResponse>
  latest?: IncomingMessage
}

export class Front {
  readonly #world: FrontWorld
  readonly #limits: typeof httpLimits
  readonly #http: Server
  /** By the certificate for clients without a server name, which Node takes from the server. */
  readonly #tls = new Map<string | undefined, TlsServer>()
  readonly #clients = new Map<Socket, Client>()
  #isFinishing = false

  constructor(world: FrontWorld, limits = httpLimits) {
    this.#world = world
    this.#limits = limits
    this.#http = this.#httpServer()
  }

  accept(socket: Socket, scheme: Origin['scheme']): void {
    if (scheme === 'https') this.#tlsServerFor(socket).emit('connection', socket)
    else this.#parse(socket, scheme)
  }

  /** Call when the routes have changed. */
  forgetCertificates(): void {
    this.#tls.clear()
  }

  /** Closes idle connections now, and the others after their response. */
  finish(): void {
    this.#isFinishing = true
    for (const [socket, { open }] of this.#clients) {
      if (open.size === 0) socket.destroySoon()
      for (const response of open) response.shouldKeepAlive = false
    }
  }

  #httpServer(): Server {
    const { requestHeadBytes, headMs, keepAliveMs, silenceMs } = this.#limits
    const server = createServer({
      IncomingMessage: Request,
      maxHeaderSize: requestHeadBytes,
      keepAliveTimeout: keepAliveMs,
      requestTimeout: 0,
      connectionsCheckingInterval: Math.ceil(headMs / 6),
    })
    // Past `maxHeadersCount` Node would drop headers silently, also those that delimit the body.
    Object.assign(server, { headersTimeout: headMs, timeout: silenceMs, httpAllowHalfOpen: true, maxHeadersCount: 0 })
    server.on('request', (request, response) => this.#begin(request, response))
    // Without this listener Node would ask for the body itself, before the route or the task could refuse it.
    server.on('checkContinue', (request, response) => this.#begin(request, response))
    server.on('upgrade', (request, _socket, rest) => this.#upgrade(request, rest))
    server.on('connect', ({ socket }) => this.#refuse(socket, 405))
    server.on('clientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
      if (code.startsWith('HPE_') || code in statusOfError) this.#refuse(socket as Socket, statusOfError[code] ?? 400)
      else socket.destroy()
    })
    server.emit('listening') // starts Node's checks of `headersTimeout`
    return server as Server
  }

  #tlsServerFor({ localAddress = '' }: Socket): TlsServer {
    const pem = this.#world.certificateAt(plainAddress(localAddress))
    const server = this.#tls.get(pem) ?? this.#tlsServer(pem)
    this.#tls.set(pem, server)
    return server
  }

  #tlsServer(pem: string | undefined): TlsServer {
    const server = createTlsServer({
      handshakeTimeout: this.#limits.handshakeMs,
      ALPNProtocols: ['http/1.1', 'http/1.0'],
      ...(pem !== undefined && { cert: pem, key: pem }),
      SNICallback: (host, done) => {
        const context = this.#world.certificateFor(host)
        // Without a context Node uses the server's certificate, which is not for this name.
        done(context === undefined && pem !== undefined ? new Error(`no certificate for ${host}`) : null, context)
      },
    })
    server.on('secureConnection', (socket) => this.#parse(socket.on('error', ignore), 'https'))
    return server.on('tlsClientError', (_error, socket) => {
      this.#world.counters.add('failed_handshakes')
      socket.destroy()
    })
  }

  #parse(socket: Socket, scheme: Origin['scheme']): void {
    const { remoteAddress = '', localPort = 0 } = socket
    const client: Client = { origin: { scheme, address: plainAddress(remoteAddress), localPort }, open: new Set() }
    this.#clients.set(socket, client)
    // Node calls this after the last response.
    const close = socket.destroySoon.bind(socket)
    socket.destroySoon = () => (client.latest?.complete === false ? this.#linger(socket) : close())
    socket.on('close', () => this.#clients.delete(socket))
    socket.on('end', () => socket.setTimeout(this.#limits.halfClosedMs))
    this.#http.emit('connection', socket)
    socket.resume()
  }

  #begin(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request
    const client = this.#clients.get(socket)
    if (client === undefined || client.open.size >= this.#limits.pipelined) {
      this.#refuse(socket, 429)
      return
    }
    if (socket.writableEnded) {
      socket.destroy() // the request follows the last response, so it must have no effect
      return
    }
    client.latest = request
    client.open.add(response)
    response.on('close', () => {
      client.open.delete(response)
      // A task may answer before it has read the body. The rest is discarded, so that the client's next request can be read.
      if (!request.complete || request.readableLength > 0) request.unpipe().resume()
      if (this.#isFinishing && client.open.size === 0) socket.destroySoon()
    })
    const serve = (): void => this.#world.serve(new Http1Downstream(request, response), client.origin)
    // A pipelined request waits for its turn, so one client occupies one connection to a task.
    if (response.socket === null) response.once('socket', () => process.nextTick(serve))
    else serve()
  }

  #upgrade(request: IncomingMessage, rest: Buffer): void {
    const { socket } = request
    const response = new ServerResponse(request)
    response.shouldKeepAlive = false
    try {
      response.assignSocket(socket)
    } catch {
      this.#refuse(socket, 400) // an earlier response is still being written
      return
    }
    if (rest.length > 0) socket.unshift(rest)
    // The server has let go of the socket, but the task may still answer with an ordinary response.
    socket.on('timeout', () => socket.destroy()).on('drain', () => response.emit('drain'))
    socket.setTimeout(this.#limits.silenceMs)
    this.#begin(
      request,
      response.on('finish', () => socket.destroySoon()),
    )
  }

  #refuse(socket: Socket, status: number): void {
    if (socket.destroyed || socket.writableEnded) return
    this.#world.counters.add(status === 408 ? 'slow_requests' : 'malformed_requests')
    const [current] = this.#clients.get(socket)?.open ?? []
    if (socket.writable && current?.headersSent !== true)
      socket.write(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
    if (current === undefined && (status === 400 || status === 431)) this.#linger(socket)
    else socket.destroy()
  }

  /** Closes in stages (RFC 9112 §9.6). Closing with unread input sends a reset, which can destroy the response on its way. */
  #linger(socket: Socket): void {
    if (socket.destroyed || socket.writableEnded) return
    const timer = setTimeout(() => socket.destroy(), this.#limits.lingerMs).unref()
    socket.on('close', () => clearTimeout(timer))
    socket.end().setTimeout(this.#limits.halfClosedMs)
  }
}

/** A listener on all addresses sees IPv4 addresses in their IPv6 form. */
function plainAddress(address: string): string {
  return address.replace(/^::ffff:/, '')
}
