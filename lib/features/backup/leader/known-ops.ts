/**
 * Builds the operations that keep the cluster's list of off-site backups (runs) in step with what the target, a directory or
 * bucket, really contains.
 */
import { knownBackups } from '../../../model/data/known-backups.js'
import type { KnownBackup } from '../../../model/data/off-site.js'
import type { Op } from '../../../protocol/store/command.js'
import { recordsRestorePoints } from '../../../protocol/store/resources/backup/restore-points.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { damagedName, type ListedBackup } from '../off-site/layout.js'

/** Adds a backup to the list. Returns nothing while the managers are too old to keep that list (`recordsRestorePoints`). */
export function rememberOps(view: StoreView, backup: KnownBackup): readonly Op[] {
  return recordsRestorePoints(view) ? [{ op: 'backups.remember', backup }] : []
}

export function forgetOps(view: StoreView, names: readonly string[]): readonly Op[] {
  const runs = names.filter((name) => knownBackups(view.backupHistory()).some(({ run }) => run === name))
  return recordsRestorePoints(view) && runs.length > 0 ? [{ op: 'backups.forget', runs }] : []
}

/**
 * The recorded backups that are missing or unusable on the target.
 * @param known The recorded backups from before the target was listed, because a client may finish a backup meanwhile.
 */
export function lostBackups(known: readonly KnownBackup[], target: string, listed: readonly ListedBackup[]): readonly string[] {
  const usable = listed.filter(
    ({ state, objects }) => state === 'complete' || (state === 'incomplete' && !objects.has(damagedName)),
  )
  return known.flatMap((each) => (each.target === target && !usable.some(({ name }) => name === each.run) ? each.run : []))
}
