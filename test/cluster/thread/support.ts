import { silentLogger } from '../../../lib/base/logger.js'
import { createPeer, type Peer, type PeerOptions } from '../../../lib/index.js'
import type { Teardown } from '../support.js'

export const drivers = new URL('./drivers.js', import.meta.url)

export async function start(t: Teardown, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer({ logger: silentLogger, ...options })
  t.teardown(() => peer.stop())
  return peer
}
