/**
 * On a single server, scheduled snapshots are stored on the same node as their data. These checks keep a fifth of its disk free,
 * by deleting older snapshots or skipping the new one.
 */
import { timerMaxMs } from '../../../base/clock.js'
import { formatMemory } from '../../../base/text/size-text.js'
import { planSpace } from '../../../control/orchestrator/volumes/snapshot-space.js'
import { isActive, type Transfer } from '../../../model/data/transfer.js'
import type { Op } from '../../../protocol/store/command.js'
import type { DiskRoom } from '../../../runtime/drivers/engine-data.js'
import { reserveOf } from '../../../runtime/files/mirror/disk-space.js'
import { dataIntegrityProblem } from './begin.js'
import { routeOf } from './locations.js'
import { surveyData } from './safeguards.js'
import { awaitDeletions, dropOps, expectedBytes, marginBytes, shortageOp } from './snapshot-costs.js'

type Deps = Parameters<typeof awaitDeletions>[0]

export function isLocalSnapshot({ scheduledAtMs, from, to }: Transfer): boolean {
  return scheduledAtMs !== undefined && from.node === to.node
}

/**
 * What can be written before less than a fifth of the disk is free. Negative if that is so already. `freeBytes` excludes the
 * disk's reserve, so that is added back.
 */
export function bytesAboveFifth({ sizeBytes, freeBytes }: DiskRoom): number {
  return freeBytes + reserveOf(sizeBytes) - sizeBytes / 5
}

/** Runs before the first byte is copied, and deletes older snapshots if that is enough. Resolves with why there is no space. */
export async function lackBeforeCopy(deps: Deps, transfer: Transfer, signal: AbortSignal): Promise<string | undefined> {
  const { store } = deps
  const { from, names } = transfer
  const found = await surveyData(deps, from.node, transfer, routeOf(transfer).sent, { withinMs: timerMaxMs, signal })
  signal.throwIfAborted()
  if (found === undefined)
    return (await dataIntegrityProblem(deps, names, from.node, false)) ?? `${from.nodeName} cannot measure the data and its disk`
  const ownBytes = found.places.reduce((sum, location) => sum + (location?.usedBytes ?? 0), marginBytes)
  const othersBytes = [...store.view().transfers()]
    .filter((other) => other.id !== transfer.id && isLocalSnapshot(other) && isActive(other) && other.phase !== 'preparing')
    .reduce((sum, other) => sum + Math.max(0, expectedBytes(deps, other) - other.copiedBytes), 0)
  const wantedBytes = ownBytes + othersBytes - bytesAboveFifth(found.engineDisk)
  if (wantedBytes <= 0) return undefined
  // Choose older scheduled snapshots to delete. While the new one is `incomplete`, the newest existing one is kept.
  const plan = planSpace(store.view(), transfer, 'incomplete', wantedBytes)
  if (plan.lackingBytes > 0) return skipped(transfer, plan.lackingBytes)
  if (plan.deleted.length > 0) await store.submit([shortageOp(transfer, plan), ...dropOps(plan)], { by: 'leader', signal })
  await awaitDeletions(deps, from.node, signal)
  return undefined
}

/**
 * Checks again before the snapshot is recorded, because its data and other data may have grown meanwhile. Resolves with the
 * operations that finish it, or with why it must be discarded.
 */
export async function finishLocal(
  deps: Deps,
  transfer: Transfer,
  finish: Op,
  signal: AbortSignal,
): Promise<readonly Op[] | string> {
  const places = routeOf(transfer).received
  const { engineDisk } = await deps.engines.call(transfer.to.node, 'surveyData', { places }, timerMaxMs, signal)
  const plan = planSpace(deps.store.view(), transfer, 'complete', -bytesAboveFifth(engineDisk))
  if (plan.lackingBytes > 0) return skipped(transfer, plan.lackingBytes)
  return plan.deleted.length === 0 ? [finish] : [shortageOp(transfer, plan), finish, ...dropOps(plan)]
}

/** Keep the words "the disk is full": managers match on them (see `model/legacy-text/transfer`). */
function skipped({ to }: Transfer, lackingBytes: number): string {
  return `it was skipped, because the disk is full: ${to.nodeName} needs ${formatMemory(lackingBytes)} more to keep a fifth of it free`
}
