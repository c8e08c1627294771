import { systemClock } from '../../base/system.js'
import { runWithOptions, warnerOf } from '../../model/call-warnings.js'
import { rejectUnknownOptions } from '../../model/options.js'
import type { WarningOptions } from '../../model/warning.js'
import type { OpenBackup } from '../../protocol/contract/data/backup-files.js'
import type { RunSource } from '../../protocol/contract/data/off-site.js'

/**
 * Opens an off-site backup to list and fetch its files. It needs no cluster, writes nothing to the backup's location, and holds
 * nothing that you must close.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_LOCKED (another passphrase), ERR_SKEIN_CORRUPT, ERR_SKEIN_AMBIGUOUS,
 * ERR_SKEIN_STORAGE
 * @example
 * import { openBackup } from 'skein'
 *
 * const backup = await openBackup({ url: 's3://backups/shop', passphrase: 'a long passphrase' })
 * await backup.fetch({ volume: 'shop_uploads', path: 'invoices/42.pdf' }, '42.pdf')
 */
export async function openBackup(source: RunSource & WarningOptions): Promise<OpenBackup> {
  rejectUnknownOptions('openBackup', source, ['url', 's3', 'passphrase', 'run', 'signal', 'onWarning'])
  return await runWithOptions(source, 'backup', async ({ onWarning, ...o }) => {
    const [{ browse }, { openSource, skippedBackupWarnings }] = await Promise.all([
      import('./browse.js'),
      import('./open-source.js'),
    ])
    const run = await openSource('openBackup', o, systemClock)
    for (const text of skippedBackupWarnings(run, 'opened')) warnerOf({ onWarning }, 'backup')(text)
    return browse(run, source.signal)
  })
}
