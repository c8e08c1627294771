import type { Clock } from '../../../base/clock.js'
import type { Random } from '../../../base/random.js'
import { LinkPool, type Transport } from '../../../overlay/transport/index.js'
import type { Credentials } from '../../../protocol/security/index.js'

export interface ClientPoolOptions {
  readonly clock: Clock
  readonly random: Random
  readonly transport?: Transport | undefined
}

/**
 * A pool of links (authenticated connections to peers) for a client. A client is not a node and serves no requests, so it has no
 * node id, and its handlers do nothing.
 */
export function clientPool(credentials: Credentials, { transport, ...options }: ClientPoolOptions): LinkPool {
  const host = { node: '', credentials, admit: () => undefined, handlers: new Map(), onRaftFrame: () => undefined }
  return LinkPool.client(host, { ...options, ...(transport && { transport }) })
}
