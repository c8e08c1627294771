/** Keeps a peer in production from bootstrapping a cluster of one by accident. */

import { isProduction } from '../../base/system.js'
import { acceptsMemory, inMemoryLabel } from '../../model/nodes/in-memory.js'
import { invalidOption } from '../../model/options.js'
import type { ResolvedPeerOptions } from '../options.js'

/**
 * Call before a new peer without a join string bootstraps its cluster. A deliberate single instance gets one warning, because it
 * restarts from its directory afterwards.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 */
export function checkBootstrapWithoutJoin({ dir, isJoinGiven, labels, logger }: ResolvedPeerOptions): void {
  if (!isProduction()) return
  if (isJoinGiven) {
    const message = `join: it is undefined in production, so each instance would bootstrap its own cluster and share no locks, keys or queues; set it to a join string. To run a single instance, leave the option out${dir === undefined ? ' and set dir' : ''}`
    throw invalidOption('join', message, undefined)
  }
  if (dir === undefined) rejectLoneInMemory(labels)
  else
    logger.warn(
      {},
      'bootstrapping a cluster of one in production, because join is not set: other instances share no locks, keys or queues with it, so give them all a join string',
    )
}

/** Call before a peer without a directory bootstraps a cluster alone. @throws {SkeinError} ERR_SKEIN_INVALID_OPTION */
export function rejectLoneInMemory(labels: ResolvedPeerOptions['labels']): void {
  if (!isProduction() || acceptsMemory({ labels })) return
  const message = `dir: in production, a peer that bootstraps a cluster alone needs a directory, or a restart loses all keys and jobs; set dir to a path on a persistent disk. To accept that loss, pass labels: { '${inMemoryLabel}': 'true' }`
  throw invalidOption('dir', message, undefined)
}
