/**
 * Completes a volume transfer in one log entry, on every manager. A snapshot is recorded, and older ones are dropped by
 * retention. For a move, its reversal (`return`) or a restore, the leader's checks are repeated, and the bindings (the records of
 * which node has the data) switch to the target node. Pure.
 *
 * A data copy (`spare`) is data that no task uses, such as a snapshot or an upload; `isDropped` tells its node to delete it.
 */

import { SkeinError } from '../../../../base/errors.js'
import { supports } from '../../../../model/capabilities.js'
import { type DataCopy, isWithin, outermostOf, type Transfer } from '../../../../model/data/transfer.js'
import { describeData, sourceOf } from '../../../../model/data/volume.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreDraft } from '../../draft.js'
import { recordsRestorePoints } from '../backup/restore-points.js'
import { knowsDisks } from '../disk/queries.js'
import { leftBehindWithStack } from '../stack/data.js'
import { followTransfer } from '../stack/ops.js'
import { writeBinding } from '../volume/ops.js'
import { volumeOwnerOf } from '../volume/queries.js'
import { releaseRetired } from '../volume/slot-ops.js'
import { enterPhase, keepSources, writeDataCopy } from './ends.js'
import { settleCopies } from './legs.js'
import { awaitedTasks, copiesDisplacedBy, leftBehindBy } from './queries.js'

/** The temporary snapshot of an export expires, because an interrupted export cannot discard it. */
const exportRetentionMs = 3_600_000

export function recordFinishedSnapshot(draft: StoreDraft, transfer: Transfer): void {
  const { id, names, parts, to, keep, namespace, totalBytes: sizeBytes, pausedMs, shortage, isPinned } = transfer
  const { atMs } = draft
  const displaced = copiesDisplacedBy(draft.tables, transfer)
  for (const old of displaced) writeDataCopy(draft, { ...old, isDropped: true })
  // A snapshot without a retention count (`keep`) serves one export. `knowsDisks` and `recordsRestorePoints` check that the
  // cluster's feature level supports those fields.
  const rest = {
    ...(keep === undefined ? { expiresAtMs: atMs + exportRetentionMs } : knowsDisks(draft.tables) && { keep }),
    ...(recordsRestorePoints(draft.tables) && { isScheduled: transfer.scheduledAtMs !== undefined }),
    ...(pausedMs && { pausedMs }),
    ...(shortage && { shortage }),
    ...(isPinned && { isPinned }),
    ...inNamespace(namespace),
  }
  writeDataCopy(draft, { id, kind: 'copy', names, sources: parts.map(({ source }) => source), ...to, sizeBytes, atMs, ...rest })
  const shouldReport = displaced.length > 0 && transfer.scheduledAtMs === undefined && supports(draft.tables.cluster, 'pins')
  enterPhase(draft, shouldReport ? { ...transfer, displaced: displaced.map((old) => old.id) } : transfer, 'done')
}

/**
 * Binds the transferred data to the target node.
 * @param marks By volume or path, what distinguishes the data on the target from later data with the same name.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION
 */
export function switchBindings(draft: StoreDraft, transfer: Transfer, marks: Readonly<Record<string, string>>): void {
  const { tables } = draft
  const { kind, names, parts, to } = transfer
  const blocker = blockerFor(draft, transfer)
  if (blocker !== undefined)
    throw new SkeinError('ERR_SKEIN_PRECONDITION', blocker, { what: 'switch', reason: 'transfer-refused' })
  // Dispose of the copy that the data came from. If it has itself become the bound data, only its record goes. An upload is
  // deleted, and a replica's former volume begins to expire.
  const used = tables.dataCopy(transfer.spare ?? '')
  if (kind === 'return' || used?.isInPlace) draft.write({ kind: 'spare', key: transfer.spare ?? '', record: undefined })
  else if (used?.kind === 'upload') writeDataCopy(draft, { ...used, isDropped: true })
  else releaseRetired(draft, used)
  // The bound data no longer derives from the sources of earlier moves, so those must not be deleted automatically.
  if (kind !== 'move') keepSources(draft, names)
  /** Drop a restore's staging copy, and restart the retention of its undo copy. */
  settleCopies(draft, transfer)
  leaveBehind(draft, transfer)
  for (const name of names) {
    const [was, source] = [tables.volume(name), sourceOf(name)]
    const isCopied = parts.some((part) => isWithin(source, part.source)) && (kind !== 'move' || was?.hasData === true)
    const mark = Object.hasOwn(marks, source) ? marks[source] : undefined
    // Copied data gets a fresh binding. A binding that had nothing to copy only changes its node.
    if (isCopied && (kind !== 'move' || was?.awaits !== 'creation')) writeBinding(draft, { name, ...to, hasData: true, mark })
    else if (was !== undefined) writeBinding(draft, { ...was, ...to })
  }
  /** Stacks in Compose mode may change their node with the data. */
  followTransfer(draft, transfer)
  enterPhase(draft, transfer, 'starting')
}

function blockerFor({ tables }: StoreDraft, transfer: Transfer): string | undefined {
  const { kind, names, from, to, spare = '' } = transfer
  if (tables.node(to.node) === undefined) return `${to.nodeName} was removed`
  if (awaitedTasks(tables, transfer).length > 0) return 'a task still uses the data'
  if (kind === 'return' && (tables.dataCopy(spare)?.isDropped ?? tables.dataCopy(spare) === undefined))
    return 'the source is gone'
  if (kind !== 'move') return undefined
  // A binding that would now have to move too, or that has left the source node since the move began.
  const stray =
    leftBehindBy(tables, transfer) ??
    leftBehindWithStack(tables, transfer) ??
    names.find((name) => (volumeOwnerOf(tables, name)?.node ?? from.node) !== from.node)
  return stray && `the ${describeData(stray)} has changed`
}

/**
 * Records what stays on the nodes that lose the bindings. A move's `source` is kept until the tasks are healthy, and `replaced`
 * data until an operator discards it.
 */
function leaveBehind(draft: StoreDraft, { id, kind, names: all, to, namespace, totalBytes }: Transfer): void {
  const { tables, atMs } = draft
  const owners = all.flatMap((name) => (tables.volume(name)?.hasData && volumeOwnerOf(tables, name)) || [])
  for (const [index, node] of [...new Set(owners.map((owner) => owner.node))].entries()) {
    const nodeName = tables.node(node)?.name
    if (node === to.node || nodeName === undefined) continue
    const names = owners.flatMap((owner) => (owner.node === node ? owner.volume : []))
    const marks = names.flatMap((name) => {
      const mark = tables.volume(name)?.mark
      return mark === undefined ? [] : [[sourceOf(name), mark] as const]
    })
    const copy: DataCopy = {
      id: index === 0 ? id : `${id}-${index}`,
      kind: kind === 'move' ? 'source' : 'replaced',
      names: kind === 'move' ? all : names,
      sources: outermostOf(names),
      node,
      nodeName,
      sizeBytes: totalBytes,
      atMs,
      marks: Object.fromEntries(marks),
      ...inNamespace(namespace),
    }
    writeDataCopy(draft, copy)
  }
}
