/**
 * Advances a volume restore over existing data through its steps ("legs"), on every manager. Pure.
 *
 * `fetch` brings the snapshot to the target node, `save` copies the current data into an undo copy, `write` overwrites the data,
 * and `revert` puts the undo copy back after a failure. The data is overwritten only once its undo copy is recorded, or has been
 * skipped. In `safeguards`, `isStaged` means that there is a `fetch`, and `saved` lists what the undo copy holds. Tasks still run
 * in the phase `copying`, and are stopped in `syncing`.
 */

import { canRevert, firstLegOf, isMidway, legIdOf, undoRetentionMs } from '../../../../model/data/restore.js'
import { type DataCopy, isActive, isWithin, type Transfer } from '../../../../model/data/transfer.js'
import { sourceOf } from '../../../../model/data/volume.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { writeBinding } from '../volume/ops.js'
import { abandonTransfer, enterPhase, writeDataCopy } from './ends.js'

/** Called when the last copy pass of `fetch`, `save` or `revert` is on the target's disk. */
export function endLeg(draft: StoreDraft, was: Transfer, sizeBytes: number): void {
  const { leg, phase, outcome, safeguards: { saved = [] } = {} } = was
  if (leg === 'fetch') enterPhase(draft, { ...was, leg: firstLegOf({ isStaged: false, saved }) }, phase)
  if (leg === 'save' && phase === 'syncing') {
    writeDataCopy(draft, { ...copyOf(draft, was, 'save'), sizeBytes, isUndo: true, expiresAtMs: draft.atMs + undoRetentionMs })
    markOverwritten(draft, was)
    enterPhase(draft, { ...was, leg: 'write' }, phase)
  }
  // Only a `revert` has an `outcome`. The old data is back, so let its tasks start, and end the restore as failed or cancelled.
  if (outcome === undefined) return
  for (const binding of namesIn(was, saved).flatMap((name) => draft.tables.volume(name) ?? []))
    writeBinding(draft, { ...binding, awaits: undefined })
  dropCopy(draft, was, 'save')
  abandonTransfer(draft, was, outcome.phase, [outcome.reason, 'the earlier data is back in place'].filter(Boolean).join('; '))
}

/** Continues without an undo copy, because the disk has no space for one. */
export function skipUndoCopy(draft: StoreDraft, was: Transfer, warning: string): void {
  if (was.safeguards === undefined || was.leg !== 'save') return
  dropCopy(draft, was, 'save')
  const safeguards = { ...was.safeguards, saved: [] }
  const warnings = [...(was.warnings ?? []), warning]
  enterPhase(draft, { ...was, safeguards, warnings, leg: 'write' }, 'copying')
}

/** Fails or cancels an unfinished restore. Half-written data that is still wanted is first replaced by the undo copy. */
export function abandonRestore(draft: StoreDraft, was: Transfer, phase: 'failed' | 'cancelled', reason: string): void {
  const isWanted = draft.tables.node(was.to.node) !== undefined && !draft.tables.namespace(was.namespace ?? '')?.isPurging
  // Without an undo copy to put back, giving up on half-written data leaves the tasks waiting. So a cancellation then counts only
  // if the restore is blocked anyway, which its `reason` shows.
  const mayGiveUp = phase === 'cancelled' ? was.reason !== '' : was.leg === 'write'
  if (isWanted && isMidway(was) && !canRevert(was) && !mayGiveUp) return
  if (was.safeguards?.isStaged && was.leg !== 'revert') dropCopy(draft, was, 'fetch')
  if (was.leg === 'save') dropCopy(draft, was, 'save')
  if (isWanted && canRevert(was)) {
    // A full disk may be the cause, and the revert needs space.
    // `spare` is the id of the snapshot or upload that is being restored.
    const used = draft.tables.dataCopy(was.spare ?? '')
    if (used?.kind === 'upload') writeDataCopy(draft, { ...used, isDropped: true })
    enterPhase(draft, { ...was, leg: 'revert', outcome: { phase, reason } }, 'syncing')
  } else
    abandonTransfer(
      draft,
      was,
      phase,
      isMidway(was) ? reason || 'the data is incomplete, so its tasks wait for another restore' : reason,
    )
}

/** Called when the restored data takes effect. Drops the fetched copy, and restarts the undo copy's retention period. */
export function settleCopies(draft: StoreDraft, transfer: Transfer): void {
  if (transfer.safeguards?.isStaged) dropCopy(draft, transfer, 'fetch')
  const undo = draft.tables.dataCopy(legIdOf(transfer.id, 'save'))
  if (undo?.isUndo) writeDataCopy(draft, { ...undo, expiresAtMs: draft.atMs + undoRetentionMs })
}

/** Marks the data as partly overwritten, so that its tasks wait until a restore or its revert has finished. */
export function markOverwritten(draft: StoreDraft, transfer: Transfer): void {
  const sources = transfer.parts.flatMap(({ source, overwrites }) => (overwrites ? source : []))
  for (const was of namesIn(transfer, sources).flatMap((name) => draft.tables.volume(name) ?? []))
    writeBinding(draft, { ...was, hasData: true, awaits: 'restore' })
}

/** The undo copy that a restore has kept, or is about to keep. */
export function undoCopyOf(view: StoreView, transfer: Transfer): DataCopy | undefined {
  const retained = view.dataCopy(legIdOf(transfer.id, 'save'))
  if (retained !== undefined) return retained.isUndo && !retained.isDropped ? retained : undefined
  const planned = copyOf({ atMs: transfer.startedAtMs }, transfer, 'save')
  return isActive(transfer) && planned.names.length > 0 ? { ...planned, isUndo: true } : undefined
}

function dropCopy(draft: StoreDraft, transfer: Transfer, leg: 'fetch' | 'save'): void {
  writeDataCopy(draft, { ...copyOf(draft, transfer, leg), isDropped: true })
}

function copyOf({ atMs }: Pick<StoreDraft, 'atMs'>, transfer: Transfer, leg: 'fetch' | 'save'): DataCopy {
  const { id, parts, safeguards, to, namespace } = transfer
  const sources = leg === 'save' ? (safeguards?.saved ?? []) : parts.map(({ source }) => source)
  const names = namesIn(transfer, sources)
  return { id: legIdOf(id, leg), kind: 'copy', names, sources, ...to, sizeBytes: 0, atMs, ...inNamespace(namespace) }
}

function namesIn({ names }: Transfer, sources: readonly string[]): readonly string[] {
  return names.filter((name) => sources.some((source) => isWithin(sourceOf(name), source)))
}
