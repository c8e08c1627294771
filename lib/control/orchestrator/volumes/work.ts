/**
 * Decides what the nodes must do next for a transfer (a move, snapshot or restore of volume data), and how to react to a failure.
 * A controller on the leader carries it out. Early passes copy data while the tasks still run, so that the last pass is short. A
 * restore has legs: `fetch` the snapshot, `save` an undo copy, `write`, and if necessary `revert`.
 */

import { canRevert, isMidway, noUndoWarning } from '../../../model/data/restore.js'
import { isActive, type Transfer } from '../../../model/data/transfer.js'
import { legacyTransferText, saysDiskIsFull } from '../../../model/legacy-text/transfer.js'
import { isTerminal } from '../../../model/tasks/task.js'
import type { Op } from '../../../protocol/store/command.js'
import { tasksWithData } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** `refresh` is an early pass that only keeps the target up to date while the tasks may not stop yet. */
export type TransferWork = 'prepare' | 'early-pass' | 'refresh' | 'last-pass'

/** Each transfer has a container on both nodes, and more of them only share the same disk and network. */
const transfersAtOnceMax = 2
/** After an early pass that sent no more than this, the last pass takes about a second. */
const caughtUpBytes = 64 * 1024 * 1024
/** A limit is needed, because data that changes faster than it is copied never catches up. */
const earlyPassesMax = 4
/** The tasks are stopped this often before a transfer gives up. */
const interruptionsMax = 3
/** With pauses that double from a second, this covers the restart of an engine. */
export const errorsInARowMax = 6

/**
 * The nodes that take part. A `return` reverses a move with the data that was kept on the old node, so it needs nothing from the
 * node that it leaves. Nor does a restore need the snapshot's node once it has fetched the snapshot (`isStaged`).
 */
export function endsOf({ kind, from, to, leg, safeguards }: Transfer) {
  return kind === 'return' || leg === 'revert' || (safeguards?.isStaged && leg !== 'fetch') ? [to] : [from, to]
}

export function absentEndOf(view: StoreView, transfer: Transfer): string | undefined {
  const absent = endsOf(transfer).find(({ node }) => (view.node(node)?.state ?? 'down') === 'down')
  return absent && `${absent.nodeName} is down`
}

export function waitsForTurn(view: StoreView, transfer: Transfer): boolean {
  if (transfer.phase !== 'preparing' || transfer.kind === 'return') return false
  const isEarlier = ({ phase, startedAtMs, id }: Transfer): boolean =>
    phase !== 'preparing' || startedAtMs < transfer.startedAtMs || (startedAtMs === transfer.startedAtMs && id < transfer.id)
  // An operator does not wait for scheduled copies.
  const counts = ({ scheduledAtMs }: Transfer): boolean => scheduledAtMs === undefined || transfer.scheduledAtMs !== undefined
  const ahead = [...view.transfers()].filter(
    (each) => isActive(each) && isEarlier(each) && counts(each) && !absentEndOf(view, each),
  )
  return endsOf(transfer).some(
    ({ node }) => ahead.filter(({ from, to }) => from.node === node || to.node === node).length >= transfersAtOnceMax,
  )
}

export function workOf(view: StoreView, transfer: Transfer): TransferWork | undefined {
  if (absentEndOf(view, transfer) !== undefined || waitsForTurn(view, transfer)) return undefined
  if (transfer.phase === 'preparing') return 'prepare'
  if (transfer.phase === 'syncing') return 'last-pass'
  if (transfer.phase !== 'copying' || !hasEarlyPasses(transfer)) return undefined
  return transfer.isCaughtUp ? 'refresh' : 'early-pass'
}

/** Data that is in use cannot be overwritten early. */
export function hasEarlyPasses({ kind, parts, leg }: Transfer): boolean {
  if (leg === 'fetch' || leg === 'save') return true
  return kind !== 'return' && parts.length > 0 && !parts.some(({ overwrites }) => overwrites)
}

/** @param passes The early passes that this leader has seen end. */
export function isCaughtUpAfter(view: StoreView, { kind, names, leg }: Transfer, passes: number, changedBytes: number): boolean {
  const isUnused = tasksWithData(view, names).every(({ observed }) => isTerminal(observed))
  return (kind === 'restore' && leg !== 'save') || isUnused || changedBytes <= caughtUpBytes || passes >= earlyPassesMax
}

export interface TransferFailure {
  readonly why: string
  /** Another attempt would fail in the same way. */
  readonly isFinal: boolean
  readonly errorsInARow: number
}

/** Stopped tasks do not wait for a second attempt, unless their data is being overwritten. */
export function opsAfterTransferFailure(transfer: Transfer, { why, isFinal, errorsInARow }: TransferFailure): readonly Op[] {
  const { id, pass, phase, leg } = transfer
  // Data that `save` cannot read would fail `write` too, after the tasks have stopped.
  if (isFinal && leg === 'save' && phase === 'copying' && saysDiskIsFull(why))
    return [{ op: 'transfer.forgoUndo', id, pass, warning: noUndoWarning(why) }]
  // Without a way back, only another attempt can make the data whole.
  const mustGoOn = leg === 'revert' || (isMidway(transfer) && !canRevert(transfer) && !isFinal)
  if (!mustGoOn && (isFinal || errorsInARow >= errorsInARowMax))
    return [{ op: 'transfer.abandon', id, as: 'failed', reason: why }]
  if (phase === 'syncing' && hasEarlyPasses(transfer)) return opsToResume(transfer, why)
  return [{ op: 'transfer.report', id, pass, reason: legacyTransferText({ code: 'retrying', why }) }]
}

/** Lets the tasks run on the source again. */
export function opsToResume({ id, phase, interruptions }: Transfer, reason: string): readonly Op[] {
  if (interruptions + 1 < interruptionsMax) return [{ op: 'transfer.step', id, from: phase, to: 'copying' }]
  return [
    { op: 'transfer.abandon', id, as: 'failed', reason: `the last pass was interrupted ${interruptionsMax} times: ${reason}` },
  ]
}
