/**
 * Moves a node's traffic from a proxy process of another skein build to a new one, as after an upgrade. No client is refused or
 * disconnected.
 */
import type { SocketDir } from '../socket-dir.js'
import type { StartedProxy } from '../start-proxy.js'

/**
 * Both proxies accept from the same listening sockets until the caller tells the old one to stop. `handOver` sends those sockets
 * to the new one through the peer, and `tookOver` resolves once the new one serves them.
 * @param dir Creates pairs of connected Unix sockets.
 * @param sendState Gives the new proxy the whole state, which makes it listen.
 */
export async function takeOver(old: StartedProxy, next: StartedProxy, dir: SocketDir, sendState: () => void): Promise<void> {
  const { tunnels, holds } = await old.call('handOver')
  // A hold is the leader's order to make a service's new clients wait. Each carries over with its remaining time.
  for (const [service, forMs] of holds) await next.call('answerLeader', { type: 'hold', service, forMs })
  // A tunnel is a connection to another node's proxy. Opening one needs that node's peer, which may be down too. So the new proxy
  // gets a detour for each: a local socket through which it uses the old proxy's tunnel.
  for (const node of tunnels) {
    const [near, far] = await dir.pair()
    await old.call('offerDetour', node, far)
    await next.call('useDetour', node, near)
  }
  sendState()
  await next.call('tookOver')
}
