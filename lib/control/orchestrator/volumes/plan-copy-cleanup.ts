/**
 * Decides when extra copies of volume data (`spare` records) are no longer needed, such as an expired copy, or the source of a
 * move once the tasks are healthy on the target. They are marked as dropped here, and a controller on the leader deletes the
 * data.
 */
import { isBackupCopy } from '../../../model/data/copy-volume.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { instantReports, type NodeReports } from '../../../model/tasks/reports.js'
import type { Op } from '../../../protocol/store/command.js'
import {
  activeTransferOf,
  isInUse,
  nodeOfCopy,
  slotsWithData,
  tasksWithData,
  usesData,
} from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { emptyStep, type PlanStep } from '../plan.js'
import { trialOf } from './trial.js'

export function* planCopyCleanup(view: StoreView, nowMs: number, reports = instantReports): Generator<PlanStep, void> {
  for (const copy of [...view.dataCopies()]) {
    const step = planCleanupOf(view, copy, nowMs, reports)
    if (step !== emptyStep) yield step
  }
}

/**
 * A `copy` is a snapshot, an `upload` is imported data, and a `source` is what a move has left on the old node. A retired volume
 * is a replica's own volume that has lost its task. `spare.forget` deletes only the record.
 */
function planCleanupOf(view: StoreView, copy: DataCopy, nowMs: number, reports: NodeReports): PlanStep {
  const { id, kind, names, node, atMs, expiresAtMs, isDropped, isTried } = copy
  const only = (op: Op): PlanStep => ({ ops: [op], wakeAtMs: undefined })
  // A copy or a retired volume is found again by its node's name. Other data on a host that joins again is not known to be the same.
  const isLost =
    kind === 'copy' || kind === 'upload' || copy.retired ? isDropped && !nodeOfCopy(view, copy) : view.node(node) === undefined
  if (isLost) return only({ op: 'spare.forget', id })
  if (isDropped || isInUse(view, copy) || isBackupCopy(copy)) return emptyStep
  // After a restore that was abandoned midway, the undo copy is the only complete version of the data.
  if (copy.isUndo && names.some((name) => view.volume(name)?.awaits === 'restore')) return emptyStep
  if (expiresAtMs !== undefined)
    return expiresAtMs <= nowMs ? only({ op: 'spare.drop', id, kind }) : { ops: [], wakeAtMs: expiresAtMs }
  if (kind !== 'source' || activeTransferOf(view, names)?.kind === 'restore') return emptyStep
  // How the tasks fare with the moved data: `healthy`, `open` (not known yet), or `idle` (none is meant to run).
  const trial = trialOf(view, names, atMs, nowMs, reports)
  // Keep the source if a service that is scaled to 0 has yet to try the moved data, or if one was removed after it had failed
  // with that data.
  const isUnused = trial.state === 'idle' && !isTried && !slotsWithData(view).some((slot) => usesData(view, slot, names))
  if (trial.state === 'healthy' || isUnused) return only({ op: 'spare.release', id })
  const isNewlyTried = !isTried && tasksWithData(view, names).some(({ observedAtMs }) => observedAtMs >= atMs)
  return { ops: isNewlyTried ? [{ op: 'spare.tried', id }] : [], wakeAtMs: trial.state === 'open' ? trial.wakeAtMs : undefined }
}
