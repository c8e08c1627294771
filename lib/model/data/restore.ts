/**
 * Helpers for restoring a volume over existing data. Such a restore has steps called legs: `fetch` brings the snapshot to the
 * node, `save` takes an undo snapshot of the current data, and `write` overwrites that data. After a failure or cancellation,
 * `revert` writes the undo snapshot back. A `Transfer` is the restore's replicated record.
 */

import { ageText, type RestoreLeg, type RestoreSafeguards, type Transfer } from './transfer.js'
import { shellName } from './volume.js'

/**
 * How long the undo snapshot is kept. A wrong restore is often noticed only the next morning. A longer time would use more disk
 * space that no quota counts.
 */
export const undoRetentionMs = 86_400_000
/** After a warning the tasks run for this long, so that the operator can read it and cancel. */
export const warningGraceMs = 10_000

const suffixes = { fetch: '-new', save: '-undo', write: '', revert: '-back' } as const

/** The id by which nodes identify one leg. The snapshots that `fetch` and `save` write have the same ids. */
export function legIdOf(id: string, leg: RestoreLeg = 'write'): string {
  return id + suffixes[leg]
}

export function legIdsOf({ id, leg }: Transfer): readonly string[] {
  return leg === undefined ? [id] : Object.values(suffixes).map((suffix) => id + suffix)
}

/**
 * Skips the legs that do not apply. `isStaged` means that the snapshot is fetched first, and `saved` lists the volumes that get
 * an undo snapshot.
 */
export function firstLegOf({ isStaged, saved }: RestoreSafeguards): RestoreLeg {
  return isStaged ? 'fetch' : saved.length > 0 ? 'save' : 'write'
}

/** True while the volume is partly overwritten. `syncing` is the phase in which data is copied with the tasks stopped. */
export function isMidway({ phase, leg }: Transfer): boolean {
  return phase === 'syncing' && (leg === 'write' || leg === 'revert')
}

export function canRevert(transfer: Transfer): boolean {
  return isMidway(transfer) && transfer.leg === 'write' && (transfer.safeguards?.saved.length ?? 0) > 0
}

export function noUndoWarning(reason: string): string {
  return `the data that is replaced cannot be kept, so this cannot be undone: ${reason}`
}

/** Tells an operator how to get overwritten data back. */
export function undoHint({ id, volumes }: { readonly id: string; readonly volumes: readonly string[] }): string {
  const flags = `--copy ${id} --force${volumes.length > 1 ? ' --all' : ''}`
  return `the replaced data is kept for ${ageText(undoRetentionMs)}; undo this with \`skein volume restore ${shellName(volumes[0] ?? '')} ${flags}\``
}
