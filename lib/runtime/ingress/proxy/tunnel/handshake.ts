/**
 * The handshake of a tunnel, the connection between two nodes' proxies. The dialling proxy has a one-time ticket, fetched over
 * the peers' authenticated link. It connects to the other peer's port and sends the ticket's id. That peer hands the socket to
 * its proxy, which responds with one byte. If the ticket has a key, TLS 1.3 follows with it as the pre-shared key.
 */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { connect as connectTls, createServer } from 'node:tls'
import { parseHostPort } from '../../../../base/host-port.js'
import type { TunnelTicket } from '../../tickets.js'

const handshakeMs = 5_000
/** An external pre-shared key goes with SHA-256 (RFC 8446 §4.2.11). The empty `ca` saves parsing Node's bundled roots. */
const tlsOptions = { minVersion: 'TLSv1.3' as const, ciphers: 'TLS_AES_128_GCM_SHA256', ca: [] }

export async function dialTunnel(address: string, { id, key }: TunnelTicket): Promise<Socket> {
  const target = parseHostPort(address)
  if (target === undefined) throw new Error(`"${address}" is no address of a peer`)
  const socket = connect({ ...target, noDelay: true })
  return await withHandshakeTimeout(socket, async (signal) => {
    socket.write(id)
    while (socket.read(1) === null) await once(socket, 'readable', { signal })
    if (key === undefined) return socket
    // With no trusted root, a listener that shows a certificate instead of using the key is refused.
    const pskCallback = () => ({ psk: key, identity: 'skein' })
    const secure = connectTls({ ...tlsOptions, socket, pskCallback, checkServerIdentity: () => undefined })
    await once(secure.on('error', ignore), 'secureConnect', { signal })
    return secure
  })
}

export async function acceptTunnel(socket: Socket, { key }: TunnelTicket): Promise<Socket> {
  return await withHandshakeTimeout(socket, async (signal) => {
    socket.setNoDelay(true).write(Uint8Array.of(1))
    if (key === undefined) return socket
    const server = createServer({ ...tlsOptions, pskCallback: () => key })
    server.on('tlsClientError', () => socket.destroy())
    server.emit('connection', socket)
    const [secure] = await once(server, 'secureConnection', { signal })
    return secure as Socket
  })
}

/** Aborts the handshake if the socket closes or takes too long. */
async function withHandshakeTimeout(socket: Socket, shake: (signal: AbortSignal) => Promise<Socket>): Promise<Socket> {
  const over = new AbortController()
  const timer = setTimeout(() => over.abort(), handshakeMs)
  socket.on('error', ignore).once('close', () => over.abort())
  try {
    return await shake(over.signal)
  } catch (error) {
    socket.destroy()
    throw over.signal.aborted ? new Error('the other node did not complete the handshake') : error
  } finally {
    clearTimeout(timer)
  }
}

/** Every socket error is followed by `close`. */
function ignore(): void {}
