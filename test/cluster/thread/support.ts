import { silentLogger } from '../../../lib/base/logger.js'
import { createPeer, type Peer, type PeerOptions } from '../../../lib/index.js'
import type { Teardown } from '../support.js'

export const drivers = new URL('./drivers.js', import.meta.url)

export async function start(t: Teardown, options: PeerOptions): Promise<Peer> {
  const peer = await createPeer({ logger: silentLogger, ...options })
  t.teardown(() => peer.stop())
  return peer
}

/** Blocks the event loop until the condition holds. Returns false after a minute. */
export function blockUntil(holds: () => boolean): boolean {
  for (const endMs = performance.now() + 60_000; performance.now() < endMs; ) {
    if (holds()) return true
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
  }
  return false
}

export function block(forMs: number, meanwhile?: () => void): void {
  const endMs = performance.now() + forMs
  blockUntil(() => {
    meanwhile?.()
    return performance.now() >= endMs
  })
}
