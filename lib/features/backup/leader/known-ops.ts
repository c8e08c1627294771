/**
 * Builds the operations that keep the cluster's list of off-site backups (runs) in step with what the target, a directory or
 * bucket, really contains.
 */
import { knownBackups } from '../../../model/data/known-backups.js'
import type { KnownBackup } from '../../../model/data/off-site.js'
import type { Op } from '../../../protocol/store/command.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { damagedName, type ListedBackup } from '../off-site/layout.js'

export function forgetOps(view: StoreView, names: readonly string[]): readonly Op[] {
  const runs = names.filter((name) => knownBackups(view.backupHistory()).some(({ run }) => run === name))
  return runs.length > 0 ? [{ op: 'backups.forget', runs }] : []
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
