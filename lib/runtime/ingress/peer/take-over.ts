/** Moves a node's traffic from the proxy of another build to a new proxy. No client is refused or cut off. */
import type { SocketDir } from '../socket-dir.js'
import type { StartedProxy } from '../start-proxy.js'

/**
 * Both proxies accept from the same sockets until the old one retires. Its sockets reach the new one through `PeerCalls.inherit`.
 * @param sendState Gives the new proxy the whole state, which makes it listen.
 */
export async function takeOver(old: StartedProxy, next: StartedProxy, dir: SocketDir, sendState: () => void): Promise<void> {
  const { tunnels, holds } = await old.call('handOver')
  for (const [service, forMs] of holds) await next.call('answerLeader', { type: 'hold', service, forMs })
  // A new tunnel needs the other node's peer, which may be away too.
  for (const node of tunnels) {
    const [near, far] = await dir.pair()
    await old.call('offerDetour', node, far)
    await next.call('useDetour', node, near)
  }
  sendState()
  await next.call('tookOver')
}
