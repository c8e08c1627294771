/** Forwards a TCP connection that the node's proxy has accepted to a task, optionally with a PROXY protocol header. */
import type { Socket } from 'node:net'
import type { Port } from '../../../model/traffic/port.js'
import type { ServiceDestination } from '../destination.js'
import type { ProxyContext } from './context.js'
import { peek } from './peek.js'
import { type ConnectionAddresses, parseProxyHeader, plainAddress, proxyHeader } from './proxy-protocol.js'
import { resetConnection, splice } from './splice.js'

/**
 * How long to wait for a trusted load balancer's PROXY header, which it sends at once. Without one, a protocol in which the
 * server speaks first begins this much later.
 */
const headerMs = 1_000

/** Passes a client to a task. The client is reset if no task accepts. @param first Bytes that the task gets before the client's. */
export function forwardTcp(
  { dialer, catalog, passages }: ProxyContext,
  client: Socket,
  to: ServiceDestination,
  first?: Buffer,
): void {
  if (client.destroyed) return
  // Register the connection, so that a stopping node waits for it.
  passages.add(client, { socket: client, carries: to.carries ?? 'tcp', service: catalog.service(to.service) })
  // Reading the client's address is a system call, which only one policy needs.
  dialer.dial(to.balance === 'source' ? { source: client.remoteAddress, ...to } : to, client).then(
    ({ stream }) => {
      if (first !== undefined) stream.write(first)
      splice(client, stream)
    },
    () => resetConnection(client),
  )
}

/**
 * Forwards a client, and sends its address to the task in a PROXY header. The header of a trusted proxy is replaced, but its
 * addresses are kept.
 */
export async function forwardWithHeader(
  context: ProxyContext,
  client: Socket,
  to: ServiceDestination,
  version: NonNullable<Port['proxyProtocol']>,
): Promise<void> {
  const { remoteAddress, remotePort = 0, localAddress, localPort = 0 } = client
  if (remoteAddress === undefined || localAddress === undefined) return resetConnection(client)
  let ends: ConnectionAddresses = {
    source: { host: plainAddress(remoteAddress), port: remotePort },
    destination: { host: plainAddress(localAddress), port: localPort },
  }
  const header = context.isTrusted(ends.source.host) ? await peek(client, headerMs, parseProxyHeader) : undefined
  if (header === 'malformed') {
    context.counters.add('malformed_proxy_headers')
    return resetConnection(client)
  }
  if (typeof header === 'object') {
    client.read(header.sizeBytes)
    ends = header.ends ?? ends
  }
  forwardTcp(context, client, { ...to, source: ends.source.host }, proxyHeader(version, ends))
}
