/**
 * Executes, on the leader, the stages of a transfer (a volume move, restore, or snapshot, which has kind `copy`): preparing,
 * copying and finishing. `control/orchestrator/volumes/work` decides which stage is next.
 *
 * A "pass" is one incremental copy, which the target node pulls from the source. Passes in the `copying` phase run alongside the
 * tasks, and the one in `syncing` with the tasks stopped or paused. A "leg" is a step of a restore, such as `save`, which takes
 * its undo snapshot.
 */

import { randomUUID } from 'node:crypto'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { tasksToPrepare } from '../../../control/orchestrator/volumes/schedules.js'
import { followersOf, slotsOfStack } from '../../../control/orchestrator/volumes/targets.js'
import { tenantSilenceMs } from '../../../model/data/backup-mode.js'
import { isBackupCopy } from '../../../model/data/copy-volume.js'
import { isMidway } from '../../../model/data/restore.js'
import type { Transfer } from '../../../model/data/transfer.js'
import { describeData, isPath, unseenMark } from '../../../model/data/volume.js'
import { backupDefaults } from '../../../model/data/volume-backup.js'
import { saysAttributesAreLost, saysDiskIsFull } from '../../../model/legacy-text/transfer.js'
import { taskId } from '../../../model/tasks/task.js'
import type { Op } from '../../../protocol/store/command.js'
import { copiesDisplacedBy } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { DataPlace, Stillness } from '../../../runtime/drivers/engine-data.js'
import { dataIntegrityProblem } from './begin.js'
import { mayBeSame } from './data-decision.js'
import { finishLocal, isLocalSnapshot, lackBeforeCopy } from './local-snapshots.js'
import { bytesLeftIn, originOf, routeOf } from './locations.js'
import { damageOf, lackWithoutUndo } from './safeguards.js'
import { fetchWithinMs, sparingUncopied, visibleLocations } from './seen-data.js'
import { leavingSpace, makeSpace, recordPause } from './snapshot-costs.js'

export type PassDeps = Pick<ControlDeps, 'callTask' | 'clock' | 'engines' | 'store'>

/** An error that a retry would not fix. */
export class PermanentError extends Error {}

export const engineCallTimeoutMs = 10_000
/**
 * Limits the warnings about omitted data, because they are stored in the transfer's record, which each progress report rewrites.
 */
const omissionsMax = 10

export async function submitAll({ store }: PassDeps, ops: readonly Op[], signal: AbortSignal): Promise<void> {
  await store.submit(ops, { by: 'leader', signal })
}

/**
 * Runs `backup.before` for a snapshot, verifies the snapshot for a restore, or pulls the images on the target for a move, while
 * the tasks still run.
 */
export async function prepareTransfer(deps: PassDeps, transfer: Transfer, signal: AbortSignal): Promise<void> {
  const { id, kind, names, to, stack } = transfer
  const lack = isLocalSnapshot(transfer) ? await lackBeforeCopy(deps, transfer, signal) : undefined
  if (lack !== undefined) throw new PermanentError(lack)
  const view = deps.store.view()
  for (const task of kind === 'copy' ? tasksToPrepare(view, transfer, isBackupCopy(transfer) ? 'any' : 'all') : [])
    await runBefore(deps, { ...transfer, task }, isBackupCopy(transfer) ? 'backup' : 'snapshot', signal)
  const copy = kind === 'restore' ? view.dataCopy(transfer.spare ?? '') : undefined
  const damage = copy && (await damageOf(deps, copy, originOf(transfer), signal))
  if (damage !== undefined)
    throw new PermanentError(
      `${damage}; nothing has changed, so choose another with --copy, or export this one and import what is left`,
    )
  const slots = kind === 'move' ? [...followersOf(view, names), ...(stack ? slotsOfStack(view, stack) : [])] : []
  for (const slot of new Map(slots.map((each) => [each.service, each])).values()) {
    const spec = view.spec(slot.service, slot.specVersion)?.task
    if (spec?.image === undefined) continue
    await deps.engines.call(to.node, 'fetchImage', { task: taskId({ ...slot, generation: 0 }), spec }, fetchWithinMs, signal)
  }
  await submitAll(deps, [{ op: 'transfer.step', id, from: 'preparing', to: 'copying' }], signal)
}

export async function runBefore(
  { store, engines, callTask }: PassDeps,
  { task = '', from }: Pick<Transfer, 'task' | 'from'>,
  purpose: 'backup' | 'snapshot',
  signal: AbortSignal,
): Promise<void> {
  const service = store.view().service(task.split('.')[0] ?? '')
  const { before: command, timeoutMs: ownMs = backupDefaults.timeoutMs } = service?.spec.backup ?? {}
  const timeoutMs = purpose === 'backup' && service?.namespace !== undefined ? Math.min(ownMs, tenantSilenceMs) : ownMs
  if (command === undefined || callTask === undefined) return
  let [code, last] = [-1, '']
  await engines.within(timeoutMs, async (overdue) => {
    const request = { type: 'exec', id: randomUUID(), command, hasInput: false } as const
    try {
      for await (const response of callTask(from.node, task, request, AbortSignal.any([signal, overdue]))) {
        if (response.type === 'exit') code = response.code
        if (response.type === 'output' && response.stream === 'stderr')
          last = Buffer.from(response.data).toString().trim().slice(-150)
      }
    } catch (error) {
      if (!overdue.aborted) throw error
    }
    if (overdue.aborted) throw new PermanentError(`backup.before did not finish within ${timeoutMs / 1000} s`)
  })
  if (code !== 0) throw new PermanentError(`backup.before exited with code ${code}${last && `: ${last}`}`)
}

/** Resolves with the size of the data and of its changes. `transfer.pass` is the number that this leader has taken. */
export async function runPass(
  deps: PassDeps,
  transfer: Transfer,
  signal: AbortSignal,
  progressed: () => void,
): Promise<{ readonly changedBytes: number; readonly totalBytes: number }> {
  const { store, engines } = deps
  const { kind, names, parts, to, pass, phase, namespace, leg } = transfer
  const { id, from, ...route } = routeOf(transfer)
  if (kind === 'return' || parts.length === 0) return { changedBytes: 0, totalBytes: 0 }
  // A cancelled `write` may still be writing.
  if (leg === 'revert') await engines.call(to.node, 'endData', { id: transfer.id }, engineCallTimeoutMs, signal)
  const fault = kind === 'restore' ? undefined : await dataIntegrityProblem(deps, names, from.node, false)
  if (fault !== undefined) throw new PermanentError(fault)
  const stillness = stillnessOf(transfer, route.sent)
  // On both sides, add the image VOLUMEs that are nested in the volumes.
  const sent = await visibleLocations(deps, { ...from, names }, route.sent, signal)
  const seen = await visibleLocations(deps, { ...to, names, isWritten: true }, route.received, signal)
  const received = mayLackInner(store.view(), transfer)
    ? await sparingUncopied(deps, seen, { ...from, places: route.sent }, signal)
    : seen
  // The source returns an offer: an address and token with which the target reads the data.
  const offer = await engines.call(
    from.node,
    'offerPass',
    { id, pass, places: sent.places, stillness },
    engineCallTimeoutMs,
    signal,
  )
  if (offer.node !== from.node) throw new PermanentError(`${from.nodeName} offers another node's data`)
  const isCounted = kind === 'copy' && !isBackupCopy(transfer)
  const bytesMax = isCounted ? bytesLeftIn(store.view(), namespace, copiesDisplacedBy(store.view(), transfer)) : undefined
  // The last pass of a retained snapshot adds a checksum.
  const seals = phase === 'syncing' && transfer.keep !== undefined
  await engines.call(
    to.node,
    'startPass',
    { id, pass, places: received.places, from: offer, bytesMax, seals },
    engineCallTimeoutMs,
    signal,
  )
  for (let lastBytes = 0; ;) {
    const { doneBytes, totalBytes, changedBytes, warning, failure } = await engines.call(
      to.node,
      'readPass',
      { id, pass },
      engineCallTimeoutMs,
      signal,
    )
    if (stillness === 'paused' && (failure ?? changedBytes) !== undefined) await recordPause(deps, transfer, signal)
    if (failure?.isFinal && saysDiskIsFull(failure.why) && (await makeSpace(deps, transfer, signal)))
      throw new Error(`${to.nodeName} had too little disk space, and is deleting old snapshots`)
    if (failure?.isFinal && leg === 'save' && phase === 'copying' && saysDiskIsFull(failure.why))
      throw new PermanentError((await lackWithoutUndo(deps, transfer, signal)) ?? failure.why)
    if (failure !== undefined) throw new (failure.isFinal ? PermanentError : Error)(failure.why)
    if (doneBytes + totalBytes !== lastBytes) progressed()
    lastBytes = doneBytes + totalBytes
    const now = store.view().transfer(transfer.id)
    if (totalBytes > 0 && (now?.copiedBytes !== doneBytes || now.totalBytes !== totalBytes))
      await submitAll(
        deps,
        [{ op: 'transfer.report', id: transfer.id, pass, copiedBytes: doneBytes, totalBytes, reason: '' }],
        signal,
      )
    // `changedBytes` is set once the pass is on the target's disk.
    if (changedBytes === undefined) continue
    // A move deletes the only data that has them. Its first pass ends before any task is stopped.
    if (kind === 'move' && warning !== undefined && saysAttributesAreLost(warning))
      throw new PermanentError(`${from.nodeName} cannot send ACLs and extended attributes; upgrade skein and Node.js there`)
    // What the undo copy lacks is still worth knowing after the later legs.
    const earlier = isMidway(transfer) ? (transfer.omissions ?? []) : []
    await warnOf(
      deps,
      transfer.id,
      [...earlier, ...sent.warnings, ...received.warnings, ...(warning === undefined ? [] : [warning])],
      signal,
    )
    return { changedBytes, totalBytes }
  }
}

/** The state in which the containers that use the source must be during this pass. */
function stillnessOf({ kind, phase, leg, parts }: Transfer, sent: readonly DataPlace[]): Stillness {
  // The last task of a retired volume may not have exited yet.
  if (parts.some(({ origin }) => origin === sent[0]?.source)) return 'stopped'
  if (phase !== 'syncing' || (kind === 'restore' && leg !== 'save')) return 'running'
  return kind === 'copy' ? 'paused' : 'stopped'
}

/**
 * Whether the restored data may lack the image VOLUMEs nested in the volume. Snapshots from feature level 6 onwards include them,
 * and are recognised by their `keep`.
 */
function mayLackInner(view: StoreView, { kind, leg, spare = '' }: Transfer): boolean {
  const { keep, isUndo } = view.dataCopy(spare) ?? {}
  return kind === 'restore' && leg !== 'revert' && keep === undefined && !isUndo
}

async function warnOf(deps: PassDeps, id: string, texts: readonly string[], signal: AbortSignal): Promise<void> {
  const view = deps.store.view()
  const omissions = [...new Set(texts)].slice(0, omissionsMax)
  const isKnown = omissions.join() === (view.transfer(id)?.omissions ?? []).join()
  if (!isKnown) await submitAll(deps, [{ op: 'transfer.omit', id, omissions }], signal)
}

/**
 * Completes the transfer. For a move or restore, this points the volumes' records at the target, with fingerprints (`marks`) of
 * the data there.
 */
export async function finishTransfer(deps: PassDeps, transfer: Transfer, signal: AbortSignal): Promise<void> {
  const { id, kind, parts, to, pass, spare = '' } = transfer
  const sources = kind === 'copy' ? [] : parts.map(({ source }) => source)
  const inspections =
    sources.length === 0 ? [] : await deps.engines.call(to.node, 'inspectData', { sources }, engineCallTimeoutMs, signal)
  const expected = kind === 'return' ? deps.store.view().dataCopy(spare)?.marks : undefined
  const marks = sources.map((source, index) => {
    const { state, mark = '' } = inspections[index] ?? {}
    if (state === 'unknown' && isPath(source)) return [source, unseenMark] as const
    if (state === 'present' && mayBeSame(expected?.[source], mark)) return [source, mark] as const
    throw new PermanentError(
      `the ${describeData(isPath(source) ? `${source}@` : source)} on ${to.nodeName} is gone, or was replaced`,
    )
  })
  const op: Op = { op: 'transfer.finish', id, pass, marks: Object.fromEntries(marks) }
  const ops = await (isLocalSnapshot(transfer) ? finishLocal : leavingSpace)(deps, transfer, op, signal)
  if (typeof ops === 'string') throw new PermanentError(ops)
  await submitAll(deps, ops, signal)
}
