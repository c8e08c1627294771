/**
 * Moves a node's traffic from a proxy process of another skein build to a new one, as after an upgrade. No client is refused or
 * disconnected.
 */
import type { SocketDir } from '../socket-dir.js'
import type { StartedProxy } from '../start-proxy.js'

/**
 * Both proxies accept from the same sockets until the old one retires. Its sockets reach the new one through `PeerCalls.inherit`.
 * @param sendState Gives the new proxy the whole state, which makes it listen.
 */
export async function takeOver(old: StartedProxy, next: StartedProxy, dir: SocketDir, sendState: () => void): Promise<void> {
  const { tunnels, holds } = await old.call('handOver')
  for (const [service, forMs] of holds) await next.call('answerLeader', { type: 'hold', service, forMs })
  // Opening a new tunnel needs the other node's peer, which may be down too. So the new proxy gets a detour through each of the
  // old proxy's tunnels.
  for (const node of tunnels) {
    const [near, far] = await dir.pair()
    await old.call('offerDetour', node, far)
    await next.call('useDetour', node, near)
  }
  sendState()
  await next.call('tookOver')
}
