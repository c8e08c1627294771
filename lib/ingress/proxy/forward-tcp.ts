import type { Socket } from 'node:net'
import type { ProxyContext } from './context.js'
import type { Destination } from './dialer.js'
import { reset, splice } from './splice.js'

/** Passes a client to a task. The client is reset if no task accepts. */
export function forwardTcp({ dialer }: Pick<ProxyContext, 'dialer'>, client: Socket, to: Destination): void {
  // Reading the client's address is a system call, which only one policy needs.
  dialer.dial(to.balance === 'source' ? { ...to, source: client.remoteAddress } : to, client).then(
    ({ stream }) => splice(client, stream),
    () => reset(client),
  )
}
