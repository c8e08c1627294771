/**
 * The public functions that read off-site backups from their target (a bucket or directory) without a cluster. The implementation
 * is loaded on first use.
 */

import { copyInput } from '../../base/copy.js'
import { systemClock } from '../../base/system.js'
import { runWithOptions } from '../../model/call-warnings.js'
import { rejectUnknownOptions } from '../../model/options.js'
import type { WarningOptions } from '../../model/warning.js'
import type { BackupRun, BackupTarget, RunSource, StoredRun } from '../../protocol/contract/data/off-site.js'

/**
 * Lists the backups of all clusters on a target, newest first. It needs no passphrase.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_STORAGE
 * @example
 * import { listBackups } from 'skein'
 *
 * const [newest] = await listBackups({ url: 's3://backups/shop' })
 */
export async function listBackups(source: BackupTarget & Pick<RunSource, 'signal'>): Promise<readonly StoredRun[]> {
  rejectUnknownOptions('listBackups', source, ['url', 's3', 'signal'], ['passphrase'])
  const target = copyInput(source)
  const { listRuns, openTarget, presentStoredRun } = await import('./off-site/calls.js')
  return (await listRuns(openTarget(target, systemClock), target.signal)).map(presentStoredRun)
}

/**
 * Reads a backup and verifies every byte. A damaged backup is marked on the target, and no longer counts as good.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT (`detail.file` names the object), ERR_SKEIN_LOCKED (another passphrase),
 * ERR_SKEIN_PRECONDITION (it lacks a volume), ERR_SKEIN_NOT_FOUND, ERR_SKEIN_AMBIGUOUS, ERR_SKEIN_STORAGE
 * @example
 * import { verifyBackup } from 'skein'
 *
 * const { leftOut } = await verifyBackup({ url: 's3://backups/shop', passphrase: 'a long passphrase' })
 */
export async function verifyBackup(source: RunSource & WarningOptions): Promise<BackupRun> {
  rejectUnknownOptions('verifyBackup', source, ['url', 's3', 'passphrase', 'run', 'signal', 'onWarning'])
  return await runWithOptions(source, 'backup', async (o) => {
    const { openTarget, verifyRun } = await import('./off-site/calls.js')
    return await verifyRun(openTarget(o, systemClock), o)
  })
}
