import type { Socket } from 'node:net'
import type { Destination } from '../destination.js'
import type { ProxyContext } from './context.js'
import { reset, splice } from './splice.js'

/** Passes a client to a task. The client is reset if no task accepts. */
export function forwardTcp({ dialer, catalog, passages }: ProxyContext, client: Socket, to: Destination): void {
  if (client.destroyed) return
  passages.add(client, { socket: client, carries: to.carries ?? 'tcp', service: catalog.service(to.service) })
  // Reading the client's address is a system call, which only one policy needs.
  dialer.dial(to.balance === 'source' ? { ...to, source: client.remoteAddress } : to, client).then(
    ({ stream }) => splice(client, stream),
    () => reset(client),
  )
}
