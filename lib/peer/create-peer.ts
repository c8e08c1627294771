/**
 * Implements `createPeer`. A peer is a process that belongs to a cluster, as a manager or a worker. This file chooses the thread
 * that the peer runs in. It imports the peer only then, so that a program which just connects does not load it.
 */
import { resolve } from 'node:path'
import { copyInput } from '../base/copy.js'
import { requireRealTimers } from '../base/timers.js'
import { afterPredecessor } from './host/pm2-reload.js'
import type { PeerOptions } from './options.js'
import { hangMsOf } from './thread-options.js'
import type { Peer } from './types.js'

/**
 * Starts a peer: it restarts from `dir`, joins through `join`, or bootstraps a new cluster. Resolves when the peer is usable,
 * which means that a leader is known and the peer has a session with it.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_ABORTED
 * @throws {SkeinError} for the data directory: ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_CORRUPT, ERR_SKEIN_LOCKED
 *   (the passphrase is missing or wrong)
 * @throws {SkeinError} when joining: ERR_SKEIN_BAD_JOIN_STRING, ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_UNREACHABLE,
 *   ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION, ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_REMOVED, ERR_SKEIN_ALREADY_EXISTS (the
 *   name is taken)
 * @throws {SkeinError} with `thread`: ERR_SKEIN_MODULE_MISSING, ERR_SKEIN_THREAD_FAILED
 * @example
 * import { createPeer } from 'skein'
 *
 * const peer = await createPeer({ dir: '.skein', listen: '0.0.0.0:7470', join: process.env.SKEIN_JOIN })
 * console.log(`${peer.name} is a ${peer.role}`)
 * process.once('SIGTERM', () => peer.stop())
 */
export async function createPeer(options: PeerOptions = {}): Promise<Peer> {
  requireRealTimers()
  const copy = snapshotOf(options)
  // `hangMs` is defined only with `thread: true`, which runs the peer in a worker thread.
  const hangMs = hangMsOf(copy)
  // During a `pm2 reload`, the start is retried until the previous instance has released the directory and the port.
  return await afterPredecessor(copy, async () => {
    if (hangMs === undefined) return await (await import('./peer.js')).createPeerOver({}, copy)
    const { createPeerInThread } = await import('./thread/threaded-peer.js')
    return await createPeerInThread(copy, hangMs)
  })
}

/** The app may change its options or its working directory while the peer is imported. Invalid options stay invalid. */
function snapshotOf(options: PeerOptions): PeerOptions {
  const copy = copyInput(options, ['logger', 'drivers', 'machines'])
  if (copy === options) return options
  const { dir, drivers, machines } = copy
  if (typeof dir === 'string' && dir !== '') Object.assign(copy, { dir: resolve(dir) })
  if (Array.isArray(drivers)) Object.assign(copy, { drivers: [...drivers] })
  if (machines?.constructor === Object) Object.assign(copy, { machines: { ...machines } })
  return copy
}
