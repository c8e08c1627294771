/**
 * The client-facing side of a node's HTTP proxy. For each accepted socket, it reads an optional PROXY protocol header, terminates
 * TLS, chooses HTTP/1 or HTTP/2, and passes each request to `serve`. It enforces the size and time limits, and closes connections
 * gracefully when the proxy stops or is replaced.
 *
 * The Node servers in here never listen: they are handed sockets that were accepted elsewhere.
 */
import { createServer, IncomingMessage, type Server, ServerResponse, STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { createServer as createTlsServer, type SecureContext, type TLSSocket, type Server as TlsServer } from 'node:tls'
import type { IngressCounters } from '../counters.js'
import { beginsWith, peek } from '../peek.js'
import { parseProxyHeader, plainAddress } from '../proxy-protocol.js'
import { ignoreError } from '../splice.js'
import { type Downstream, Http1Downstream } from './downstream.js'
import { Http2Client } from './http2-client.js'
import { httpLimits } from './limits.js'
import { type RequestOrigin, wantsUpgrade } from './messages.js'

export interface FrontDeps {
  readonly counters: IngressCounters
  certificateFor(host: string): SecureContext | undefined
  /** The PEM text for a client that sends no server name, and has reached this local address. */
  certificateAt(address: string): string | undefined
  /** @param host The client's server name, or else the local address that it has reached. */
  offersHttp2(host: string): boolean
  isTrusted(address: string): boolean
  serve(downstream: Downstream, origin: RequestOrigin): void
}

/** How a client with prior knowledge begins HTTP/2 without TLS (RFC 9113 §3.4). */
const preface = Buffer.from('PRI * HTTP/2.0')

const http1 = ['http/1.1', 'http/1.0']

const statusOfError: Readonly<Record<string, number>> = { HPE_HEADER_OVERFLOW: 431, ERR_HTTP_REQUEST_TIMEOUT: 408 }

/** Node stops parsing after any request that offers an upgrade, unless this property is false. */
class Request extends IncomingMessage {
  get upgrade(): boolean {
    return this.method === 'CONNECT' || wantsUpgrade(this)
  }

  set upgrade(_offered: boolean) {}
}

interface Client {
  readonly origin: RequestOrigin
  readonly open: Set<ServerResponse>
  latest?: IncomingMessage
}

export class HttpFrontend {
  readonly #deps: FrontDeps
  readonly #limits: typeof httpLimits
  readonly #http: Server
  /**
   * One TLS server for each local address, because the address selects the certificate for clients without SNI, and Node takes
   * that certificate from the server.
   */
  readonly #tls = new Map<string, TlsServer>()
  readonly #clients = new Map<Socket, Client>()
  readonly #http2Clients = new Set<Http2Client>()
  /** Clients whose protocol is not known yet. */
  readonly #awaitingFirstBytes = new Set<Socket>()
  /** The origins from the PROXY headers of clients that go on to a TLS handshake, by `keyOf`. */
  readonly #proxied = new Map<string, RequestOrigin>()
  #isFinishing = false
  #isRetired = false

  constructor(deps: FrontDeps, limits = httpLimits) {
    this.#deps = deps
    this.#limits = limits
    this.#http = this.#httpServer()
  }

  async accept(socket: Socket, scheme: RequestOrigin['scheme']): Promise<void> {
    // A client that has reset its connection has no address. HAProxy's health check does so, right after its PROXY header.
    if (socket.remoteAddress === undefined) return void socket.destroy()
    const direct = this.#originOf(socket, scheme)
    const origin = direct.isTrusted ? await this.#readProxyHeader(socket, direct) : direct
    if (origin === undefined) return
    if (scheme === 'https') {
      if (origin !== direct) {
        const key = keyOf(socket)
        this.#proxied.set(key, origin)
        socket.on('close', () => this.#proxied.get(key) === origin && this.#proxied.delete(key))
      }
      socket.allowHalfOpen = false // a client that ends during its handshake has left
      this.#tlsServerFor(socket).emit('connection', socket)
      return
    }
    const isHttp2 = await this.#peek(socket, (bytes) => beginsWith(bytes, preface))
    if (isHttp2 === true) this.#serveHttp2(socket, origin)
    else if (isHttp2 === false) this.#serveHttp1(socket, origin)
  }

  /** Call when the routes have changed. */
  forgetCertificates(): void {
    this.#tls.clear()
  }

  /** Closes idle connections now, and the others after their response. */
  finish(): void {
    this.#isFinishing = true
    this.retire()
    for (const socket of this.#awaitingFirstBytes) socket.destroy()
    for (const [socket, { open }] of this.#clients) if (open.size === 0) socket.destroySoon()
  }

  /** Called when another proxy has taken over. From now on, no connection is kept alive after its response. */
  retire(): void {
    this.#isRetired = true
    this.dismissClients()
  }

  /** Makes each client reconnect without aborting a request: by `Connection: close` on its open response, or by GOAWAY. */
  dismissClients(): void {
    for (const client of this.#http2Clients) client.finish()
    for (const { open } of this.#clients.values()) for (const response of open) response.shouldKeepAlive = false
  }

  #originOf({ remoteAddress = '', localPort = 0 }: Socket, scheme: RequestOrigin['scheme']): RequestOrigin {
    const address = plainAddress(remoteAddress)
    return { scheme, address, localPort, isTrusted: this.#deps.isTrusted(address) }
  }

  /** The header is optional. Undefined if the client was dropped. */
  async #readProxyHeader(socket: Socket, direct: RequestOrigin): Promise<RequestOrigin | undefined> {
    const header = await this.#peek(socket, parseProxyHeader)
    if (header === 'absent') return direct
    if (header === 'malformed') this.#deps.counters.add('malformed_proxy_headers')
    if (header === 'malformed' || header === undefined) return void socket.destroy()
    socket.read(header.sizeBytes)
    if (header.ends === undefined) return direct
    const { source, destination } = header.ends
    const scheme = header.isSecure ? 'https' : direct.scheme
    return { scheme, address: source.host, localPort: destination.port, isTrusted: this.#deps.isTrusted(source.host) }
  }

  /** Evaluates a client's first bytes without consuming them. Drops the client if they give no result in time. */
  async #peek<T>(socket: Socket, evaluate: (bytes: Buffer) => T | undefined): Promise<T | undefined> {
    this.#awaitingFirstBytes.add(socket)
    const result = await peek(socket, this.#limits.headMs, evaluate)
    this.#awaitingFirstBytes.delete(socket)
    if (result !== undefined) return result
    if (socket.readable) this.#reject(socket, 408)
    return void socket.destroy()
  }

  #serveHttp2(socket: Socket, origin: RequestOrigin): void {
    const { counters } = this.#deps
    const serve = (downstream: Downstream): void => {
      this.#deps.serve(downstream, origin)
      // This client was still connecting when the proxy was retired. Its first requests are served before the GOAWAY.
      if (this.#isRetired) setImmediate(() => client.finish())
    }
    const client = new Http2Client(socket, { counters, limits: this.#limits, serve })
    this.#http2Clients.add(client)
    socket.on('close', () => this.#http2Clients.delete(client))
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
    server.on('connect', ({ socket }) => this.#reject(socket, 405))
    server.on('clientError', ({ code = '' }: NodeJS.ErrnoException, socket) => {
      if (code.startsWith('HPE_') || code in statusOfError) this.#reject(socket as Socket, statusOfError[code] ?? 400)
      else socket.destroy()
    })
    server.emit('listening') // starts Node's checks of `headersTimeout`
    return server as Server
  }

  #tlsServerFor({ localAddress = '' }: Socket): TlsServer {
    const address = plainAddress(localAddress)
    const server = this.#tls.get(address) ?? this.#tlsServer(address, this.#deps.certificateAt(address))
    this.#tls.set(address, server)
    return server
  }

  #tlsServer(address: string, pem: string | undefined): TlsServer {
    const server = createTlsServer({
      handshakeTimeout: this.#limits.handshakeMs,
      ALPNCallback: ({ servername, protocols }) =>
        (this.#deps.offersHttp2(servername || address) ? ['h2', ...http1] : http1).find((name) => protocols.includes(name)),
      ...(pem !== undefined && { cert: pem, key: pem }),
      SNICallback: (host, done) => {
        const context = this.#deps.certificateFor(host)
        // Without a context Node uses the server's certificate, which is not for this name.
        done(context === undefined && pem !== undefined ? new Error(`no certificate for ${host}`) : null, context)
      },
    })
    server.on('secureConnection', (socket) => this.#onSecureConnection(socket.on('error', ignoreError)))
    return server.on('tlsClientError', ({ code }: NodeJS.ErrnoException, socket) => {
      // A balancer's health check connects, and leaves without a handshake.
      const isCheck = code === 'ECONNRESET' && !(socket as { servername?: unknown }).servername
      if (!isCheck) this.#deps.counters.add('failed_handshakes')
      socket.destroy()
    })
  }

  #onSecureConnection(socket: TLSSocket): void {
    socket.allowHalfOpen = true
    const { servername } = socket as { servername?: unknown }
    const origin = this.#proxied.get(keyOf(socket)) ?? this.#originOf(socket, 'https')
    if (socket.alpnProtocol !== 'h2') this.#serveHttp1(socket, origin)
    else this.#serveHttp2(socket, { ...origin, ...(typeof servername === 'string' && { serverName: servername.toLowerCase() }) })
  }

  #serveHttp1(socket: Socket, origin: RequestOrigin): void {
    const client: Client = { origin, open: new Set() }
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
      this.#reject(socket, 429)
      return
    }
    if (socket.writableEnded) {
      socket.destroy() // the request follows the last response, so it must have no effect
      return
    }
    if (this.#isRetired) response.shouldKeepAlive = false
    client.latest = request
    client.open.add(response)
    response.on('close', () => {
      client.open.delete(response)
      // A task may answer before it has read the body. The rest is discarded, so that the client's next request can be read.
      if (!request.complete || request.readableLength > 0) request.unpipe().resume()
      if (this.#isFinishing && client.open.size === 0) socket.destroySoon()
    })
    const serve = (): void => this.#deps.serve(new Http1Downstream(request, response), client.origin)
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
      this.#reject(socket, 400) // an earlier response is still being written
      return
    }
    if (rest.length > 0) socket.unshift(rest)
    // The server has let go of the socket, but the task may still respond with an ordinary response.
    socket.on('timeout', () => socket.destroy()).on('drain', () => response.emit('drain'))
    socket.setTimeout(this.#limits.silenceMs)
    this.#begin(
      request,
      response.on('finish', () => socket.destroySoon()),
    )
  }

  #reject(socket: Socket, status: number): void {
    if (socket.destroyed || socket.writableEnded) return
    this.#deps.counters.add(status === 408 ? 'slow_requests' : 'malformed_requests')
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

/** The same for a TCP socket and the TLS socket on it. */
function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
