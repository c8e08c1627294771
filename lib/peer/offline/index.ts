/**
 * offline: operations on a data directory whose peer is not running, which therefore need no cluster. They restore a backup into
 * a new directory, inspect the Raft log, recover from the permanent loss of the other managers, and encrypt the peer's keys with
 * a passphrase.
 *
 * May import: all lower layers, peer. Must never know: the command line.
 * @module
 */

import { copyInput } from '../../base/copy.js'
import type { RestoredCluster, RestoreOptions, RestoreRunOptions } from './restore.js'

export type { RestoredCluster, RestoreOptions, RestoreRunOptions } from './restore.js'

/**
 * Creates the directory of a new cluster's first manager from a backup. Start it with `createPeer({ dir })` or `skein up --dir`.
 * A restore that fails leaves nothing behind.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (no backup), ERR_SKEIN_LOCKED (another passphrase), ERR_SKEIN_CORRUPT (cut or
 * changed), ERR_SKEIN_PRECONDITION (of a newer release, or the directory is not empty), ERR_SKEIN_DIR_IN_USE,
 * ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
 * @example
 * import { createPeer, restoreBackup } from 'skein'
 *
 * const { dir } = await restoreBackup('cluster.backup', { dir: '.skein', passphrase: 'a long passphrase' })
 * const peer = await createPeer({ dir })
 */
export async function restoreBackup(file: string, options: RestoreOptions): Promise<RestoredCluster> {
  const copy = copyInput(options)
  return await (await import('./restore.js')).restoreBackup(file, copy)
}

/**
 * Creates the directory of a new cluster's first manager from an off-site backup. Start the peer on it, and call
 * `rebuild.restoreVolumes`. Until its data is back, a task waits.
 * @returns undefined if an earlier call has bootstrapped this directory; the target is not asked then
 * @throws {SkeinError} the errors of `restoreBackup`, ERR_SKEIN_NOT_FOUND (no such backup), ERR_SKEIN_AMBIGUOUS (several
 *   clusters)
 * @example
 * import { createPeer, restoreRun } from 'skein'
 *
 * const source = { url: 's3://backups/shop', passphrase: 'a long passphrase' }
 * await restoreRun({ ...source, dir: '.skein' })
 * const peer = await createPeer({ dir: '.skein' })
 * await peer.rebuild.restoreVolumes(source)
 */
export async function restoreRun(options: RestoreRunOptions): Promise<RestoredCluster | undefined> {
  const copy = copyInput(options)
  return await (await import('./restore-run.js')).restoreRun(copy)
}
