/**
 * The Raft log operations on transfers: moves, restores and snapshots (kind `copy`) of volume data. Every manager applies them,
 * and skips a step that the leader planned from an outdated record. Pure.
 *
 * A transfer copies in numbered passes, first while the tasks run (phase `copying`), and then a last time (`syncing`). A move or
 * restore then switches the bindings, which record which node has the data. A data copy (`spare`) is data that no task uses, such
 * as a snapshot, an upload or a move's source; `isDropped` tells its node to delete it.
 */

import { SkeinError } from '../../../../base/errors.js'
import { array, boolean, natural, number, object, oneOf, optional, record, string } from '../../../../base/wire/decode.js'
import { isBackupCopy } from '../../../../model/data/copy-volume.js'
import { isLost } from '../../../../model/data/rebuild.js'
import { firstLegOf } from '../../../../model/data/restore.js'
import {
  type DataCopy,
  isActive,
  type NodeRef,
  sourcesOverlap,
  type Transfer,
  type TransferPlan,
} from '../../../../model/data/transfer.js'
import { dataDisplayName, describeData, isPath, sourceOf } from '../../../../model/data/volume.js'
import { inNamespace } from '../../../../model/tenants/namespace.js'
import { operation } from '../../operation.js'
import type { StoreView } from '../../view.js'
import { checkNamespace } from '../namespace/queries.js'
import { rejectOverQuota } from '../namespace/quotas.js'
import { namespaceOfData, volumeOwnerOf } from '../volume/queries.js'
import { holdForTransfer } from '../volume/slot-ops.js'
import { abandonTransfer, cancelDependentTransfers, enterPhase, transferBusyError, writeDataCopy, writeTransfer } from './ends.js'
import { abandonRestore, endLeg, markOverwritten, skipUndoCopy } from './legs.js'
import { pinCopy } from './pins.js'
import { activeTransferOf, copiesDisplacedBy, countsAsAttemptFor, isInUse, nodeOfCopy, occupantOf } from './queries.js'
import { transferKind, transferParts, transferPhase } from './rows.js'
import { recordFinishedSnapshot, switchBindings } from './switch.js'

const nodeRef = object({ node: string, nodeName: string })
/** An interrupted import resumes if it is repeated within this time. */
const uploadRetentionMs = 86_400_000

export const transferOps = {
  /** With `failure`, records a scheduled snapshot that cannot begin. */
  'transfer.begin': operation(
    {
      fields: {
        id: string,
        kind: transferKind,
        // The bindings' names. `parts` lists the volumes and directories that are copied for them.
        names: array(string),
        parts: transferParts,
        from: nodeRef,
        to: nodeRef,
        spare: optional(string),
        task: optional(string),
        // For a snapshot: how many snapshots to retain.
        keep: optional(natural),
        scheduledAtMs: optional(number),
        failure: optional(string),
        // For a restore over existing data: whether the snapshot is fetched first, and what is saved in an undo copy.
        safeguards: optional(object({ isStaged: boolean, saved: array(string) })),
        warnings: optional(array(string)),
        stack: optional(object({ stack: string, namespace: optional(string), has: array(string) })),
      },
    },
    (draft, { id, kind, names, parts, from, to, spare, task, keep, scheduledAtMs, failure, safeguards, warnings, stack }) => {
      const { tables, atMs } = draft
      const more = {
        ...(spare && { spare }),
        ...(task && { task }),
        ...(keep && { keep }),
        ...(scheduledAtMs && { scheduledAtMs }),
        ...(safeguards && { safeguards, leg: firstLegOf(safeguards) }),
        ...(warnings && { warnings }),
        ...(stack && { stack }),
      }
      const plan = { id, kind, names, parts, from, to, ...more }
      if (failure === undefined) checkPlan(tables, plan)
      if (kind !== 'copy') cancelDependentTransfers(draft, names)
      if (kind !== 'copy') holdForTransfer(draft, names)
      // Delete the records of earlier, finished attempts of the same kind for this data.
      for (const old of [...tables.transfers()]) {
        const isAlike = old.kind === kind && (old.scheduledAtMs === undefined) === (scheduledAtMs === undefined)
        if (isBackupCopy(old) || isBackupCopy(plan)) continue
        // A transfer that this command has just cancelled stays, so that its client learns why.
        if (isAlike && countsAsAttemptFor(tables, plan, old) && !isActive(old) && old.phaseAtMs < atMs)
          draft.write({ kind: 'transfer', key: old.id, record: undefined })
      }
      const state = {
        pass: 0,
        isCaughtUp: false,
        interruptions: 0,
        copiedBytes: 0,
        totalBytes: 0,
        startedAtMs: atMs,
        phaseAtMs: atMs,
      }
      const where = inNamespace(namespaceOfData(tables, names[0] ?? ''))
      writeTransfer(draft, {
        ...plan,
        ...state,
        ...where,
        phase: failure === undefined ? 'preparing' : 'failed',
        reason: failure ?? '',
      })
    },
  ),
  /** Going back to `copying` lets the tasks start again where they were. */
  'transfer.step': operation({ fields: { id: string, from: transferPhase, to: transferPhase } }, (draft, { id, from, to }) => {
    const was = draft.tables.transfer(id)
    if (was?.phase !== from) return
    const isBack = to === 'copying' && from !== 'preparing'
    enterPhase(draft, isBack ? { ...was, isCaughtUp: false, interruptions: was.interruptions + 1 } : was, to)
    // A restore now begins to overwrite the data, unless it first saves an undo copy.
    if (to === 'syncing' && was.leg !== 'save') markOverwritten(draft, was)
  }),
  /** Claims the next pass number. If an old and a new leader both try, only one succeeds. */
  'transfer.pass': operation({ fields: { id: string, pass: natural } }, (draft, { id, pass }) => {
    writeTransfer(draft, { ...requireAtPass(draft.tables, id, pass), pass: pass + 1 })
  }),
  'transfer.report': operation(
    {
      fields: {
        id: string,
        pass: natural,
        copiedBytes: optional(natural),
        totalBytes: optional(natural),
        isCaughtUp: optional(boolean),
        reason: optional(string),
        failedTask: optional(string),
      },
    },
    (draft, op) => {
      const was = draft.tables.transfer(op.id)
      if (was?.pass !== op.pass) return
      const { copiedBytes = was.copiedBytes, totalBytes = was.totalBytes, isCaughtUp = was.isCaughtUp, reason = was.reason } = op
      const { failedTask } = op
      writeTransfer(draft, { ...was, copiedBytes, totalBytes, isCaughtUp, reason, ...(failedTask && { failedTask }) })
    },
  ),
  /** Records the paths that the tasks can see, but that the last pass did not copy. */
  'transfer.omit': operation({ fields: { id: string, omissions: array(string) } }, (draft, { id, omissions }) => {
    const was = draft.tables.transfer(id)
    if (was !== undefined) writeTransfer(draft, { ...was, omissions })
  }),
  /** Records the longest time for which a snapshot has paused the tasks. */
  'transfer.paused': operation({ fields: { id: string, pausedMs: natural } }, (draft, { id, pausedMs }) => {
    const was = draft.tables.transfer(id)
    if (was !== undefined) writeTransfer(draft, { ...was, pausedMs: Math.max(pausedMs, was.pausedMs ?? 0) })
  }),
  /** Accompanies the `spare.drop` operations that make space for a snapshot. It refuses them if the snapshot has ended. */
  'transfer.shortage': operation(
    { fields: { id: string, pass: natural, deleted: natural, lackingBytes: natural } },
    (draft, { id, pass, deleted, lackingBytes }) => {
      const was = requireAtPass(draft.tables, id, pass)
      writeTransfer(draft, { ...was, shortage: { deleted: deleted + (was.shortage?.deleted ?? 0), lackingBytes } })
    },
  ),
  /** A step (`leg`) of a restore, other than `write`, is complete. */
  'transfer.endLeg': operation({ fields: { id: string, pass: natural, sizeBytes: natural } }, (draft, op) => {
    endLeg(draft, requireAtPass(draft.tables, op.id, op.pass), op.sizeBytes)
  }),
  /** Continues a restore without an undo copy, because the disk has no space for one. */
  'transfer.forgoUndo': operation({ fields: { id: string, pass: natural, warning: string } }, (draft, op) => {
    skipUndoCopy(draft, requireAtPass(draft.tables, op.id, op.pass), op.warning)
  }),
  /** The last pass is on the target's disk. */
  'transfer.finish': operation({ fields: { id: string, pass: natural, marks: record(string) } }, (draft, op) => {
    const transfer = requireAtPass(draft.tables, op.id, op.pass)
    if (transfer.phase !== 'syncing' || (transfer.leg ?? 'write') !== 'write') throw staleTransferError(op.id)
    if (transfer.kind === 'copy') recordFinishedSnapshot(draft, transfer)
    else switchBindings(draft, transfer, op.marks)
  }),
  /** Fails or cancels the transfer. Skipped once the bindings have switched. */
  'transfer.abandon': operation({ fields: { id: string, as: oneOf('failed', 'cancelled'), reason: string } }, (draft, op) => {
    const was = draft.tables.transfer(op.id)
    if (was === undefined || !isActive(was)) return
    if (was.leg === undefined) abandonTransfer(draft, was, op.as, op.reason)
    else abandonRestore(draft, was, op.as, op.reason)
  }),
  'transfer.forget': operation({ fields: { id: string } }, (draft, { id }) => {
    draft.write({ kind: 'transfer', key: id, record: undefined })
  }),
  /** Opens an upload, or with `sizeBytes` completes it. */
  'spare.upload': operation(
    {
      fields: { id: string, name: string, to: nodeRef, namespace: optional(string), sizeBytes: optional(natural) },
    },
    (draft, { id, name, to, namespace, sizeBytes }) => {
      const { tables, atMs } = draft
      const was = tables.dataCopy(id)
      checkNamespace(tables, namespace)
      if (was === undefined ? sizeBytes !== undefined : was.isDropped || isInUse(tables, was)) throw staleTransferError(id)
      // After disaster recovery, data that exists only in the backup is uploaded directly under its usual name.
      const isInPlace = was === undefined ? isLost(tables.volume(name)) : was.isInPlace
      if (was === undefined && isInPlace) rejectTaken(tables, to, sourceOf(name))
      else if (was === undefined) rejectOverQuota(tables, namespace, 'volumeCopies', { subject: describeData(name), more: 1 })
      const state = { sizeBytes: sizeBytes ?? 0, atMs, expiresAtMs: atMs + uploadRetentionMs, isOpen: sizeBytes === undefined }
      writeDataCopy(draft, {
        id,
        kind: 'upload',
        names: [name],
        sources: [sourceOf(name)],
        ...to,
        ...state,
        ...(isInPlace && { isInPlace }),
        ...inNamespace(namespace),
      })
    },
  ),
  /** Pins or unpins a snapshot, also one that is still being taken. */
  'spare.pin': operation({ fields: { id: string, isPinned: boolean } }, (draft, { id, isPinned }) =>
    pinCopy(draft, id, isPinned),
  ),
  /** Marks a move's source once a task has been given the data on the target. */
  'spare.tried': operation({ fields: { id: string } }, (draft, { id }) => {
    const was = draft.tables.dataCopy(id)
    if (was !== undefined) writeDataCopy(draft, { ...was, isTried: true })
  }),
  /** Drops the volumes of a move's source. Its directories wait for an operator, because the host's programs may use them too. */
  'spare.release': operation({ fields: { id: string } }, (draft, { id }) => {
    const was = draft.tables.dataCopy(id)
    if (was?.kind !== 'source' || was.isDropped || isInUse(draft.tables, was)) return
    const [paths, volumes] = [was.sources.filter(isPath), was.sources.filter((source) => !isPath(source))]
    if (volumes.length > 0 || paths.length === 0) writeDataCopy(draft, { ...was, sources: volumes, isDropped: true })
    if (paths.length === 0) return
    const names = was.names.filter((name) => isPath(sourceOf(name)))
    writeDataCopy(draft, { ...was, id: volumes.length > 0 ? `${id}-kept` : id, kind: 'replaced', names, sources: paths })
  }),
  /**
   * Marks a data copy for deletion, unless its kind has changed or a transfer needs it. If its data has been bound again since,
   * only the record is deleted.
   */
  'spare.drop': operation({ fields: { id: string, kind: string } }, (draft, { id, kind }) => {
    const { tables } = draft
    const was = tables.dataCopy(id)
    if (was?.kind !== kind || isInUse(tables, was)) return
    const node = kind === 'copy' || kind === 'upload' || was.retired ? nodeOfCopy(tables, was)?.id : was.node
    if (kind === 'replaced' && was.sources.some((source) => boundOn(tables, was.node, source) !== undefined))
      draft.write({ kind: 'spare', key: id, record: undefined })
    else writeDataCopy(draft, { ...was, node: node ?? was.node, isDropped: true })
  }),
  'spare.forget': operation({ fields: { id: string } }, (draft, { id }) => {
    draft.write({ kind: 'spare', key: id, record: undefined })
  }),
}

/**
 * Validates the plan against the current tables, which may have changed since the nodes' engines were queried.
 * @throws {SkeinError}
 */
export function checkPlan(view: StoreView, plan: TransferPlan): void {
  const { id, kind, names, parts, from, to } = plan
  const [name = ''] = names
  const other = activeTransferOf(view, names)
  if (other !== undefined && (kind === 'copy' || other.kind !== 'copy')) throw transferBusyError(other)
  const copy = view.dataCopy(plan.spare ?? '')
  const isThere =
    plan.spare === undefined
      ? names.every((each) => volumeOwnerOf(view, each)?.node === from.node)
      : copy !== undefined && !copy.isDropped && !copy.isOpen
  if (!isThere || view.transfer(id) !== undefined || view.node(to.node) === undefined) throw staleTransferError(id)
  if (kind === 'copy' && !isBackupCopy(plan)) {
    const namespace = namespaceOfData(view, name)
    const more = 1 - copiesDisplacedBy(view, plan).length
    rejectOverQuota(view, inNamespace(namespace)?.namespace, 'volumeCopies', {
      subject: `a copy of the ${describeData(name)}`,
      more,
    })
  }
  for (const { source, overwrites } of kind === 'copy' ? [] : parts) rejectTaken(view, to, source, overwrites ? names : [], copy)
}

/**
 * Throws if other data occupies this volume name or path on the target node.
 * @param besides The bindings that may occupy it.
 * @param own The data copy that may occupy it.
 */
function rejectTaken(view: StoreView, to: NodeRef, source: string, besides: readonly string[] = [], own?: DataCopy): void {
  const occupant = occupantOf(view, to.node, source)
  const isBound = boundOn(view, to.node, source, besides) !== undefined
  if (isBound || (occupant !== undefined && occupant !== own)) throw volumeExistsError(source, to.nodeName)
}

export function volumeExistsError(
  source: string,
  nodeName: string,
  hint = 'remove or rename it there, or choose another node',
): SkeinError {
  const name = source.startsWith('/') ? `${source}@` : source
  const message = `${nodeName} already has a ${describeData(name)}; ${hint}`
  return new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'volume', name: dataDisplayName(name) })
}

function boundOn(view: StoreView, node: string, source: string, besides: readonly string[] = []): string | undefined {
  return Array.from([...view.volumes(), ...view.automaticVolumes()], ({ name }) => name).find(
    (name) => sourcesOverlap(sourceOf(name), source) && volumeOwnerOf(view, name)?.node === node && !besides.includes(name),
  )
}

function requireAtPass(view: StoreView, id: string, pass: number): Transfer {
  const transfer = view.transfer(id)
  if (transfer?.pass !== pass || !isActive(transfer)) throw staleTransferError(id)
  return transfer
}

function staleTransferError(id: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `transfer ${id}: the data has changed meanwhile; try again`, {
    what: 'transfer',
    reason: 'changed',
  })
}
