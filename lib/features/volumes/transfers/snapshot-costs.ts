/**
 * Runs on the leader while a volume snapshot is taken. Records how long it paused its tasks, and deletes older snapshots if a
 * scheduled one lacks disk space.
 */
import { pause } from '../../../base/pause.js'
import { sumBy } from '../../../base/values/sum.js'
import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { planSpace, type SpacePlan } from '../../../control/orchestrator/volumes/snapshot-space.js'
import { longPauseMs } from '../../../model/data/restore-point.js'
import type { Transfer } from '../../../model/data/transfer.js'
import { sourceOf } from '../../../model/data/volume.js'
import { transferReasonOf } from '../../../model/legacy-text/transfer.js'
import type { Op } from '../../../protocol/store/command.js'
import { sizesByName } from '../../../protocol/store/resources/disk/queries.js'
import { copiesOf } from '../../../protocol/store/resources/transfer/queries.js'
import { inspectTimeoutMs } from './begin.js'
import { routeOf } from './locations.js'

type Deps = Pick<ControlDeps, 'clock' | 'engines' | 'store'>

const requestTimeoutMs = 10_000
/** A receiver checks for space ahead of its writes, and its container takes a little. */
export const marginBytes = 4 * 1024 * 1024
const deletionWaitMs = 600_000

/** True if a failed snapshot lacked space or paused its tasks for long. The backup modes avoid both. */
export function isTooCostly(transfer: Transfer): boolean {
  return transferReasonOf(transfer)?.code === 'disk-full' || (transfer.pausedMs ?? 0) >= longPauseMs
}

export async function recordPause({ store, engines }: Deps, { id, from }: Transfer, signal: AbortSignal): Promise<void> {
  // Other drivers do not measure pauses, and the snapshot is good without the metric.
  const pausedMs = await engines.call(from.node, 'readPause', { id }, requestTimeoutMs, signal).catch(() => 0)
  if (pausedMs > 0) await store.submit([{ op: 'transfer.paused', id, pausedMs }], { by: 'leader', signal })
}

/**
 * Returns `finish`, plus the deletions of older snapshots that are needed to leave enough space to restore this one and start its
 * tasks.
 */
export async function leavingSpace(deps: Deps, transfer: Transfer, finish: Op, signal: AbortSignal): Promise<readonly Op[]> {
  const disk = await surveyTarget(deps, transfer, signal)
  if (disk === undefined) return [finish]
  const plan = planSpace(deps.store.view(), transfer, 'complete', disk.usedBytes + disk.startBytes - disk.freeBytes)
  return plan.deleted.length === 0 && plan.lackingBytes === 0 ? [finish] : [shortageOp(transfer, plan), finish, ...dropOps(plan)]
}

/** Called when copying has filled the target's disk. Resolves with true if space was freed for another attempt. */
export async function makeSpace(deps: Deps, transfer: Transfer, signal: AbortSignal): Promise<boolean> {
  const { store } = deps
  const disk = await surveyTarget(deps, transfer, signal)
  if (disk === undefined) return false
  // Choose older scheduled snapshots to delete. While the new one is `incomplete`, the newest existing one is kept.
  const plan = planSpace(store.view(), transfer, 'incomplete', expectedBytes(deps, transfer) - disk.usedBytes - disk.freeBytes)
  if (plan.deleted.length > 0) await store.submit([shortageOp(transfer, plan), ...dropOps(plan)], { by: 'leader', signal })
  const isDeleting = () => [...store.view().dataCopies()].some(({ node, isDropped }) => isDropped && node === transfer.to.node)
  if (plan.deleted.length === 0) return plan.lackingBytes === 0 && isDeleting()
  await awaitDeletions(deps, transfer.to.node, signal)
  return true
}

/** Waits, for a limited time, until the node has deleted the snapshots that were dropped. */
export async function awaitDeletions({ store, clock }: Deps, node: string, signal: AbortSignal): Promise<void> {
  const endMs = clock.now() + deletionWaitMs
  const isDeleting = () =>
    [...store.view().dataCopies()].some((each) => each.isDropped && each.kind === 'copy' && each.node === node)
  while (isDeleting() && !signal.aborted && clock.now() < endMs) await pause(clock, 200, signal)
}

/** A receiver that refuses at once reports no size, so the last measurement and the last snapshot count too. */
export function expectedBytes({ store }: Deps, { id, names, parts }: Transfer): number {
  const [view, sizes] = [store.view(), sizesByName(store.view())]
  const bySource = new Map(names.map((name) => [sourceOf(name), sizes.get(name) ?? 0]))
  const measured = sumBy(parts, ({ source }) => bySource.get(source) ?? 0)
  return Math.max(view.transfer(id)?.totalBytes ?? 0, measured || (copiesOf(view, names[0] ?? '')[0]?.sizeBytes ?? 0))
}

/** Undefined unless the transfer is a scheduled snapshot. Also if the node does not respond, so that nothing is deleted on a guess. */
async function surveyTarget({ engines }: Deps, transfer: Transfer, signal: AbortSignal) {
  if (transfer.scheduledAtMs === undefined) return undefined
  const places = routeOf(transfer).received
  const survey = await engines.call(transfer.to.node, 'surveyData', { places }, inspectTimeoutMs, signal).catch(() => undefined)
  if (survey === undefined) return undefined
  const usedBytes = sumBy(survey.places, (location) => location?.usedBytes ?? 0)
  return { usedBytes, freeBytes: survey.engineDisk.freeBytes - marginBytes, startBytes: Math.max(0, survey.startBytes ?? 0) }
}

export function shortageOp({ id, pass }: Transfer, { deleted, lackingBytes }: SpacePlan): Op {
  return { op: 'transfer.shortage', id, pass, deleted: deleted.length, lackingBytes }
}

export function dropOps({ deleted }: SpacePlan): readonly Op[] {
  return deleted.map(({ id, kind }) => ({ op: 'spare.drop', id, kind }))
}
