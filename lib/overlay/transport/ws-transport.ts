import { createServer as createHttpServer, type IncomingMessage } from 'node:http'
import { type AddressInfo, createServer, isIP, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { type ConnectionOptions, connect, TLSSocket } from 'node:tls'
import { WebSocket, WebSocketServer } from 'ws'
import type { Clock } from '../../base/clock.js'
import { abortedError, messageOf, SkeinError } from '../../base/errors.js'
import { formatHostPort } from '../../base/host-port.js'
import { checkWildcardBind } from '../../base/net/wildcard-bind.js'
import { frameMaxBytes } from '../../base/wire/frame.js'
import { type Credentials, strangersContext, tlsOptions } from '../../protocol/security/index.js'
import { nextAddressAfterMs, parseAddress, parseListen } from './addresses.js'
import { stalledAfterConnect, stallTolerantTimeout } from './lateness.js'
import { cannotDial, checkRuntime } from './runtime.js'
import { type Connection, type Diversion, foreignClusterError, type Listener, type Transport } from './transport.js'
import { WsConnection } from './ws-connection.js'
import { foreignZone } from './zones.js'

/** Sub-protocol both ends must name; what the frames inside mean is agreed by the handshake. */
export const subprotocol = 'skein.v1'

export interface WsTransportOptions {
  readonly clock: Clock
  /** Milliseconds a connected socket may take through TLS and the WebSocket upgrade. Default 5,000. */
  readonly upgradeTimeoutMs?: number
  /** Sockets that may await their upgrade at once. Beyond this limit the busiest address loses its oldest. Default 256. */
  readonly upgradesMax?: number
}

/**
 * The default transport between peers: WebSocket over mutual TLS 1.3. TLS proves only that each end holds its certificate's key.
 * skein's own handshake then checks trust, because it can explain a refusal. The connecting end must send a server name (SNI)
 * that only the cluster knows. Other clients get no certificate and learn only that the port speaks TLS.
 */
export class WsTransport implements Transport {
  readonly #options: Required<WsTransportOptions>

  constructor({ clock, upgradeTimeoutMs = 5000, upgradesMax = 256 }: WsTransportOptions) {
    checkRuntime()
    this.#options = { clock, upgradeTimeoutMs, upgradesMax }
  }

  /** @param over A stream that already leads to the address, in place of a new TCP connection. */
  async dial(address: string, credentials: Credentials, signal: AbortSignal, over?: Duplex): Promise<Connection> {
    const { host, port } = parseAddress(address)
    const target = formatHostPort({ host, port })
    const zone = foreignZone(host)
    if (zone !== undefined) throw unreachable(target, new Error(`this machine has no network ${zone}`))
    const lack = cannotDial()
    if (lack !== undefined) throw unreachable(target, new Error(lack))
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(aborted(target, signal))
      const options = {
        ...tlsOptions,
        host,
        port,
        autoSelectFamilyAttemptTimeout: nextAddressAfterMs,
        secureContext: credentials.context(),
        // The link handshake verifies the certificate. Node would refuse with a TLS alert that gives no reason.
        rejectUnauthorized: false,
      }
      const { serverName: servername } = credentials
      const tls = over === undefined ? connectNamed(options, servername) : connect({ ...options, socket: over, servername })
      // Compression is off: frames are small or already dense, and compression needs much memory per socket.
      // The URL is a placeholder, as the socket has the real address. Some addresses (IPv6 zones, numeric names) are invalid in
      // URLs and would throw here, leaving the socket without an error handler.
      const socket = new WebSocket('wss://skein', subprotocol, {
        perMessageDeflate: false,
        maxPayload: frameMaxBytes,
        // A mask keeps scripts in browsers from choosing the bytes that proxies see (RFC 6455 §10.3). No script chooses ours, and a
        // mask of zeros costs neither end a pass over every byte.
        generateMask: (mask) => void mask.fill(0),
        createConnection: () => tls,
      })
      const onAbort = (): void => {
        const error = aborted(target, signal)
        reject(tls.connecting || over !== undefined ? error : stalledAfterConnect(error))
        socket.terminate()
      }
      signal.addEventListener('abort', onAbort, { once: true })
      socket.once('open', () => {
        signal.removeEventListener('abort', onAbort)
        socket.off('error', onError)
        resolve(new WsConnection(socket, tls, target))
      })
      // This listener stays after an abort: terminating a socket that is still connecting reports an error once more.
      const onError = (cause: Error): void => {
        signal.removeEventListener('abort', onAbort)
        reject(isUnknownNameAlert(cause) ? foreignClusterError(target, credentials, cause) : unreachable(target, cause))
      }
      socket.on('error', onError)
    })
  }

  async listen(address: string, credentials: Credentials, accept: (connection: Connection) => void): Promise<Listener> {
    const { host, port } = parseListen(address)
    const listener = new WsListener(this.#options, credentials, accept)
    await listener.bind(host, port)
    return listener
  }
}

class WsListener implements Listener {
  readonly #clock: Clock
  readonly #upgradeTimeoutMs: number
  readonly #upgradesMax: number
  readonly #credentials: Credentials
  readonly #accept: (connection: Connection) => void
  readonly #upgrader = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxPayload: frameMaxBytes,
    handleProtocols: (offered) => (offered.has(subprotocol) ? subprotocol : false),
  })
  // Node checks its request timeouts only every 30 s, so `#watchUpgrade` enforces the deadline instead.
  readonly #http = createHttpServer({ headersTimeout: 0, requestTimeout: 0, maxHeaderSize: 8192 }, (_request, response) => {
    response.writeHead(426, { connection: 'close' }).end()
  })
  readonly #server = createServer({ noDelay: true })
  /** Sockets awaiting their upgrade, oldest first, each with its remote address and a function that cancels its deadline. */
  readonly #upgrading = new Map<Duplex, { readonly from: string | undefined; readonly end: () => void }>()
  #closing: Promise<void> | undefined
  #diversion: Diversion | undefined
  turnedAway = 0
  address = ''

  constructor(
    { clock, upgradeTimeoutMs, upgradesMax }: Required<WsTransportOptions>,
    credentials: Credentials,
    accept: (connection: Connection) => void,
  ) {
    this.#clock = clock
    this.#upgradeTimeoutMs = upgradeTimeoutMs
    this.#upgradesMax = upgradesMax
    this.#credentials = credentials
    this.#accept = accept
  }

  async bind(host: string, port: number): Promise<void> {
    const requested = formatHostPort({ host, port })
    await checkWildcardBind(port, host).catch((error: Error) => {
      throw listenError(requested, error)
    })
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', (error) => reject(listenError(requested, error)))
      // Without `exclusive`, workers of node:cluster (and pm2) share one socket, and a link could reach any of them.
      this.#server.listen({ host, port, exclusive: true }, resolve)
    })
    this.#server.removeAllListeners('error')
    // An accept that fails (no file descriptors) costs that connection, not the listener.
    this.#server.on('error', () => this.turnedAway++)
    this.#server.on('connection', (socket) => (this.#diversion === undefined ? this.#secure(socket) : this.#peek(socket)))
    this.#http.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head))
    this.address = formatHostPort({ host, port: (this.#server.address() as AddressInfo).port })
  }

  close(): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      this.#server.close(() => resolve())
      // Cancel the deadlines now, because the server may report its close before these sockets do.
      for (const socket of [...this.#upgrading.keys()]) {
        this.#stopWatching(socket)
        socket.destroy()
      }
    })
    return this.#closing
  }

  /** Sets a callback that sees the first bytes of each new socket, and may take the socket over before TLS begins. */
  divert(diversion: Diversion | undefined): void {
    this.#diversion = diversion
  }

  #peek(raw: Socket): void {
    raw.on('error', () => undefined) // the close event handles cleanup
    this.#watchUpgrade(raw, raw.remoteAddress)
    raw.once('data', (first: Buffer) => {
      this.#stopWatching(raw.pause())
      if (this.#diversion?.(first, raw) === true) return
      raw.unshift(first)
      this.#secure(raw)
    })
  }

  #secure(raw: Socket): void {
    raw.on('error', () => undefined) // the close event handles cleanup
    if (this.#credentials.certificate === undefined || this.#closing !== undefined) {
      this.turnedAway++
      raw.destroy()
      return
    }
    // `strangersContext` has no certificate, so the handshake fails unless the client sends a server name of our cluster.
    const tls = new TLSSocket(raw, {
      isServer: true,
      secureContext: strangersContext,
      SNICallback: (name, respond) => {
        if (this.#credentials.knows(name)) respond(null, this.#credentials.context())
        // A manager that is starting or stopping cannot recognise the server names of access keys. An error closes the socket
        // without the alert that means "another cluster".
        else if (this.#credentials.lacksRecords()) respond(new Error('this manager is not ready'))
        else respond(null, strangersContext)
      },
      requestCert: true,
      rejectUnauthorized: false,
    })
    this.#watchUpgrade(tls, raw.remoteAddress)
    // The alert, if there is one, is written before this.
    tls.on('error', () => tls.destroy())
    tls.once('secure', () => this.#http.emit('connection', tls))
  }

  #watchUpgrade(socket: Duplex, from: string | undefined): void {
    if (this.#upgrading.size >= this.#upgradesMax) this.#socketToEvict()?.destroy()
    const cancel = stallTolerantTimeout(this.#clock, this.#upgradeTimeoutMs, () => socket.destroy())
    const gone = (): void => {
      if (this.#stopWatching(socket)) this.turnedAway++
    }
    const end = (): void => {
      cancel()
      socket.off('close', gone)
    }
    this.#upgrading.set(socket, { from, end })
    socket.once('close', gone)
  }

  /**
   * Picks the socket to evict: the oldest from the address with the most sockets. Honest peers have only one or two, for a few
   * round trips. The oldest socket overall may just belong to a distant peer.
   */
  #socketToEvict(): Duplex | undefined {
    const counts = new Map<string | undefined, number>()
    for (const { from } of this.#upgrading.values()) counts.set(from, (counts.get(from) ?? 0) + 1)
    const most = Math.max(...counts.values())
    return [...this.#upgrading].find(([, { from }]) => counts.get(from) === most)?.[0]
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    // No handshake has a body. For one that does, Node 26 passes a plain stream, which knows nothing of TLS.
    if (socket !== request.socket) {
      socket.destroy()
      return
    }
    const offered = (request.headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim())
    if (!offered.includes(subprotocol)) {
      socket.end('HTTP/1.1 426 Upgrade Required\r\nConnection: close\r\nContent-Length: 0\r\n\r\n')
      return
    }
    this.#upgrader.handleUpgrade(request, socket, head, (ws) => {
      this.#stopWatching(socket)
      const { remoteAddress = 'unknown', remotePort = 0 } = request.socket
      this.#accept(new WsConnection(ws, socket as TLSSocket, formatHostPort({ host: remoteAddress, port: remotePort })))
    })
  }

  #stopWatching(socket: Duplex): boolean {
    this.#upgrading.get(socket)?.end()
    return this.#upgrading.delete(socket)
  }
}

/**
 * Connects with a server name, avoiding the `servername` option for IP addresses. Node tests that option against an IPv6 regex
 * whose first use costs 10 ms, a twentieth of a member's start. Host names need the option, because only it reaches the sockets
 * that Node creates for further addresses.
 */
function connectNamed(options: ConnectionOptions & { readonly host: string }, servername: string): TLSSocket {
  if (isIP(options.host) === 0 || !('setServername' in TLSSocket.prototype)) return connect({ ...options, servername })
  const socket = connect(options) as TLSSocket & { setServername(name: string): void }
  socket.setServername(servername)
  return socket
}

function unreachable(address: string, cause: Error): SkeinError {
  const message = cause instanceof AggregateError ? messageOf(cause.errors.at(-1)) : messageOf(cause)
  // OpenSSL reports a reply that is not TLS with this message.
  const reason = message.includes('wrong version number') ? 'another program listens there: it speaks no TLS' : message
  return new SkeinError('ERR_SKEIN_UNREACHABLE', `${address} cannot be reached: ${reason}`, { address }, { cause })
}

/** The alert of a TLS server that has no certificate for the name we asked for. */
function isUnknownNameAlert(error: Error): boolean {
  // Match the message (RFC 8446 §6.2), because the code varies: it is EPROTO if the request was already being written.
  return error.message.includes('SSL alert number 40')
}

function aborted(address: string, signal: AbortSignal): SkeinError {
  return abortedError('dial', `dial ${address}: aborted`, signal.reason)
}

function listenError(address: string, cause: NodeJS.ErrnoException): SkeinError {
  if (cause.code === 'EADDRINUSE') {
    return new SkeinError(
      'ERR_SKEIN_PORT_IN_USE',
      `listen: ${address} is taken by another process; choose another port, or port 0 for any free one`,
      { address, reason: 'address-taken' },
      { cause },
    )
  }
  return new SkeinError(
    'ERR_SKEIN_INVALID_OPTION',
    `listen: cannot listen on ${address}: ${messageOf(cause)}`,
    { option: 'listen', got: address },
    { cause },
  )
}
