/**
 * Fails or cancels transfers of volume data, and checks that other volume operations do not conflict with them. A transfer is a
 * `move`, its reversal (`return`), a snapshot (`copy`) or a `restore`. Every manager applies these changes. Pure.
 *
 * A binding records which node has a volume's data, and `names` are binding names. A `DataCopy`, stored as a `spare` row, is data
 * that no task uses, such as a snapshot or a move's source; `isDropped` tells its node to delete it.
 */

import { SkeinError } from '../../../../base/errors.js'
import { isBackupCopy } from '../../../../model/data/copy-volume.js'
import { type DataCopy, isActive, isStoredSeparately, type Transfer } from '../../../../model/data/transfer.js'
import { describeData, shellName, sourceOf } from '../../../../model/data/volume.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import type { StoreView } from '../../view.js'
import { activeTransferOf, occupantOf } from './queries.js'

export function writeTransfer(draft: StoreDraft, record: Transfer): void {
  draft.write({ kind: 'transfer', key: record.id, record })
}

export function writeDataCopy(draft: StoreDraft, record: DataCopy): void {
  draft.write({ kind: 'spare', key: record.id, record })
}

/** Also raises the number of the current copy pass, so that a pass from the previous phase can no longer end the transfer. */
export function enterPhase(draft: StoreDraft, was: Transfer, phase: Transfer['phase'], reason = ''): void {
  writeTransfer(draft, { ...was, phase, pass: was.pass + 1, reason, phaseAtMs: draft.atMs })
}

/**
 * Ends the transfer, and marks what the target has received for deletion. Data that a restore has begun to overwrite stays, and
 * its binding records that it is incomplete.
 */
export function abandonTransfer(draft: StoreDraft, transfer: Transfer, phase: 'failed' | 'cancelled', reason: string): void {
  const { id, kind, names, parts, to, namespace } = transfer
  enterPhase(draft, transfer, phase, reason)
  const sources = parts.flatMap(({ source, overwrites }) => (overwrites ? [] : source))
  if (kind === 'return' || sources.length === 0 || transfer.phase === 'preparing') return
  const rest = { sizeBytes: 0, atMs: draft.atMs, isDropped: true, ...inNamespace(namespace) }
  writeDataCopy(draft, { id, kind: kind === 'copy' ? kind : 'partial', names, sources, ...to, ...rest })
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION if the data is being moved or restored */
export function rejectBusy(view: StoreView, names: readonly string[]): void {
  const other = activeTransferOf(view, names)
  if (other !== undefined && other.kind !== 'copy') throw transferBusyError(other)
}

export function transferBusyError({ kind, names: [name = ''], to }: Transfer): SkeinError {
  const message = `a ${kind} of the ${describeData(name)} to ${to.nodeName} is under way; wait for it, or run \`skein volume move ${shellName(name)} --cancel\``
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is being transferred', reason: 'in-progress' })
}

/**
 * Cancels the transfers that depend on the data's current location: a running snapshot, and an earlier move that still waits for
 * its tasks to become healthy.
 * @throws {SkeinError} as `rejectBusy`
 */
export function cancelDependentTransfers(draft: StoreDraft, names: readonly string[]): void {
  for (const transfer of [...draft.tables.transfers()]) {
    if (!transfer.names.some((name) => names.includes(name))) continue
    if (transfer.phase === 'starting')
      enterPhase(draft, transfer, 'cancelled', 'another command came before its tasks were healthy')
    else if (isActive(transfer) && transfer.kind !== 'copy') throw transferBusyError(transfer)
    else if (isActive(transfer)) abandonTransfer(draft, transfer, 'cancelled', 'the data is given another place')
  }
}

/**
 * Keeps the source data of earlier moves until an operator discards it. The bound data no longer derives from that source, so a
 * healthy task does not show that the source can be deleted.
 */
export function keepSources(draft: StoreDraft, names: readonly string[]): void {
  for (const copy of [...draft.tables.dataCopies()])
    if (copy.kind === 'source' && !copy.isDropped && copy.names.some((name) => names.includes(name)))
      writeDataCopy(draft, { ...copy, kind: 'replaced' })
}

/** Called before an operator binds the name to a node, or forgets it. @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function beforeRebinding(draft: StoreDraft, name: string, node?: string): void {
  cancelDependentTransfers(draft, [name])
  keepSources(draft, [name])
  // An upload that is being written under the volume's own name on another node must not become the bound data later.
  for (const copy of [...draft.tables.dataCopies()])
    if (copy.isInPlace && copy.node !== node && copy.names.includes(name)) writeDataCopy(draft, { ...copy, isDropped: true })
  // A transfer (which has a `phase`) or a data copy may occupy that volume or path on the node.
  const occupant = node === undefined ? undefined : occupantOf(draft.tables, node, sourceOf(name))
  if (occupant === undefined) return
  if ('phase' in occupant) throw transferBusyError(occupant)
  if (occupant.isInPlace && !occupant.isDropped) {
    const message = `the ${describeData(name)} on ${occupant.nodeName} is half restored; repeat the restore, or delete that with \`skein volume snapshot rm ${occupant.id}\``
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is being transferred', reason: 'data-unavailable' })
  }
  if (occupant.isDropped && !isStoredSeparately(occupant)) {
    const message = `the ${describeData(name)} on ${occupant.nodeName} is incomplete or outdated, and is being deleted; choose another copy`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'volume is being deleted', reason: 'data-unavailable' })
  }
  // The copy becomes the bound data, so only its record is deleted.
  draft.write({ kind: 'spare', key: occupant.id, record: undefined })
}

/**
 * Drops the data copies that do not block a namespace's removal: the undo copies of restores, replicas' former (retired) volumes,
 * and copies made for backups. A later namespace of the same name must not see them.
 */
export function dropUndoCopiesIn(draft: StoreDraft, namespace: string): void {
  for (const copy of [...draft.tables.dataCopies()])
    if ((copy.isUndo || copy.retired || isBackupCopy(copy)) && copy.namespace === namespace)
      writeDataCopy(draft, { ...copy, isDropped: true })
}
