/** Helpers for the tests of `thread: true`, which runs a peer in a worker thread. Such a peer takes its drivers as a module URL. */
import { silentLogger } from '../../../../lib/base/logger.js'
import { createPeer, type Peer, type PeerOptions } from '../../../../lib/index.js'
import type { Teardown } from '../../../support/cluster.js'

export const drivers = new URL('./drivers.js', import.meta.url)

export async function start(t: Teardown, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer({ logger: silentLogger, ...options })
  t.teardown(() => peer.stop())
  return peer
}
