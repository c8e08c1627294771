/** Binds the TCP and UDP ports that a node publishes, and explains why a port cannot be bound. */
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, isIPv4, type Server } from 'node:net'
import { messageOf } from '../../base/errors.js'
import { checkWildcardBind } from '../../base/net/wildcard-bind.js'
import { driverPhrases } from '../../model/legacy-text/tasks.js'
import { formatClaim, type PortClaim } from '../../model/traffic/port.js'
import type { SocketHandle } from './handles.js'

/** Connections start paused and may be half open. @param inherited A socket that is bound already. */
export async function bindTcp({ port, address }: PortClaim, inherited?: SocketHandle): Promise<Server> {
  if (inherited === undefined) await checkWildcardBind(port, address)
  const keepAlive = { keepAlive: true, keepAliveInitialDelay: 60_000 }
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true, noDelay: true, ...keepAlive })
  await once(server.listen(inherited ?? { port, host: address, exclusive: true }, 4_096), 'listening')
  return server
}

export async function bindUdp(claim: PortClaim, inherited?: SocketHandle): Promise<UdpSocket> {
  const { port, address = '::' } = claim
  const own: { family?: string } = {}
  inherited?.getsockname?.(own)
  const socket = createSocket(isIPv4(address) || own.family === 'IPv4' ? 'udp4' : 'udp6')
  try {
    const bound = once(socket, 'listening')
    socket.bind(inherited ?? { port, address, exclusive: true })
    await bound
    return socket
  } catch (error) {
    socket.close()
    if (claim.address !== undefined || isTaken(error)) throw error
    return await bindUdp({ ...claim, address: '0.0.0.0' }) // this host may have no IPv6
  }
}

export function isTaken(error: unknown): boolean {
  return (error as NodeJS.ErrnoException | undefined)?.code === 'EADDRINUSE'
}

const routePortHints: Readonly<Record<number, string>> = {
  80: ' (for routes, restart with skein up --http-port 8080)',
  443: ' (for routes, restart with skein up --https-port 8443)',
}

export function describeBindError(claim: PortClaim, nodeName: string, error: unknown): string {
  const port = `port ${formatClaim(claim)}`
  switch ((error as NodeJS.ErrnoException).code) {
    case 'EADDRINUSE':
      return `${port} ${driverPhrases.portTaken(nodeName)}: it is in use by another process; stop that process, or choose another port`
    case 'EACCES':
      return `${port} ${driverPhrases.portPrivileged(nodeName)}; give the peer CAP_NET_BIND_SERVICE, or choose a port from 1024${routePortHints[claim.port] ?? ''}`
    case 'EADDRNOTAVAIL':
      return `${port} on node ${nodeName} cannot be opened: the node has no such address`
    default:
      return `${port} on node ${nodeName} cannot be opened: ${messageOf(error)}`
  }
}
