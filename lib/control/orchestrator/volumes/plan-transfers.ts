/**
 * Takes each transfer (a move, snapshot or restore of volume data) through its phases. A move is `copying` while its tasks still
 * run, then `stopping` them, `syncing` the rest in a last pass, and `starting` them on the target.
 *
 * Until the volume is switched to the target, the source is authoritative, and every failure falls back to it. Afterwards the
 * target is authoritative, and only an operator can go back.
 */

import { canRevert, legIdOf, warningGraceMs } from '../../../model/data/restore.js'
import { slotVolumeOf } from '../../../model/data/slot-volume.js'
import { blocksTaskStarts, isActive, type Transfer } from '../../../model/data/transfer.js'
import { describeData, shellName } from '../../../model/data/volume.js'
import { legacyTransferText, transferReasonOf } from '../../../model/legacy-text/transfer.js'
import { isPlannedWait, type TransferReason } from '../../../model/reasons/transfer.js'
import { instantReports, type NodeReports } from '../../../model/tasks/reports.js'
import { isUnderWay } from '../../../model/tasks/rollout.js'
import { isTerminal, type Task, taskId } from '../../../model/tasks/task.js'
import type { Op } from '../../../protocol/store/command.js'
import { leftBehindWithStack } from '../../../protocol/store/resources/stack/data.js'
import { awaitedTasks, isReleasable, leftBehindBy, tasksWithData } from '../../../protocol/store/resources/transfer/queries.js'
import { pathOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { PlanStep } from '../plan.js'
import { isMeantToRun, isServing } from '../task-predicates.js'
import { planCopyCleanup } from './plan-copy-cleanup.js'
import { stopBlockerOf, unsuitabilityOf } from './targets.js'
import { isJobTask, nameOfTask, trialOf } from './trial.js'
import { absentEndOf, endsOf, hasEarlyPasses, opsToResume, waitsForTurn } from './work.js'

/** A transfer that has ended is listed for this long. */
export const listedMs = 86_400_000
/** Until this long after its switch, a move waits for the deletion of its source. Its operator may want to remove that node next. */
const deletionMs = 30_000

export function* planTransfers(view: StoreView, nowMs: number, reports = instantReports): Generator<PlanStep, void> {
  // Only one transfer may begin to stop tasks in each plan, because the availability check (`evaluateStops`) does not see this
  // plan's own stops.
  let mayStop = true
  for (const { id } of [...view.transfers()]) {
    const transfer = view.transfer(id)
    if (transfer === undefined) continue
    const step = isActive(transfer)
      ? { ops: activeOps(view, transfer, nowMs, reports), wakeAtMs: warnedUntil(transfer, nowMs) }
      : planAfter(view, transfer, nowMs, reports)
    const stops = step.ops.some((op) => op.op === 'transfer.step' && op.to === 'stopping')
    if (mayStop || !stops) yield step
    mayStop &&= !stops
  }
  yield* planCopyCleanup(view, nowMs, reports)
  // Uploaded files that no task has changed need not stay tied to their node.
  for (const { name } of [...view.volumes()].filter(({ isUnchanged }) => isUnchanged))
    if (isReleasable(view, name)) yield { ops: [{ op: 'volume.release', name }], wakeAtMs: undefined }
}

/** The next step of a transfer that has not switched yet. The kind `copy` is a snapshot, which stops no task. */
function activeOps(view: StoreView, transfer: Transfer, nowMs: number, reports: NodeReports): readonly Op[] {
  const { id, kind, phase } = transfer
  const failure = failureOf(view, transfer)
  if (failure !== undefined) return [{ op: 'transfer.abandon', id, as: 'failed', reason: failure }]
  // Set if a node that takes part is down.
  const absent = absentEndOf(view, transfer)
  // Nothing is lost by a step back until the last pass overwrites data.
  if (absent !== undefined && blocksTaskStarts(transfer) && (phase === 'stopping' || hasEarlyPasses(transfer)))
    return opsToResume(transfer, absent)
  if (absent !== undefined) return recordWaitOps(transfer, { code: 'blocked', why: absent })
  if (blocksTaskStarts(transfer)) return holdingOps(view, transfer)
  if (waitsForTurn(view, transfer)) return recordWaitOps(transfer, { code: 'queued' })
  // Early passes copy while the tasks run. They repeat until little is left to send (`isCaughtUp`).
  if (phase !== 'copying' || (hasEarlyPasses(transfer) && !transfer.isCaughtUp)) return recordWaitOps(transfer, undefined)
  if (kind === 'copy') return [{ op: 'transfer.step', id, from: phase, to: 'syncing' }]
  const blocker = stopBlocker(view, transfer, nowMs, reports)
  return blocker === undefined ? [{ op: 'transfer.step', id, from: phase, to: 'stopping' }] : recordWaitOps(transfer, blocker)
}

function failureOf(view: StoreView, transfer: Transfer): string | undefined {
  const { kind, names, to, phase, isCaughtUp } = transfer
  const removed = endsOf(transfer).find(({ node }) => view.node(node) === undefined)
  if (removed !== undefined) return `${removed.nodeName} was removed from the cluster`
  if (kind === 'copy') return absentEndOf(view, transfer)
  // Stopped tasks do not wait for the copy's node if their earlier data can be put back.
  if (canRevert(transfer) && view.node(to.node)?.state !== 'down') return absentEndOf(view, transfer)
  const left = kind === 'move' ? (leftBehindBy(view, transfer) ?? leftBehindWithStack(view, transfer)) : undefined
  if (left !== undefined) return `the tasks have come to use the ${describeData(left)} too; repeat the command`
  const target = view.node(to.node)
  // A rollout may take capacity for a moment, so the capacity counts only when the tasks are about to leave.
  const isDue = kind === 'move' && (phase === 'stopping' || isCaughtUp || target?.availability !== 'active')
  return isDue && target !== undefined ? unsuitabilityOf(view, names, target, transfer.stack) : undefined
}

/**
 * Stops the tasks that use the data, and waits for them to exit. A job that has started is left to finish, because it must not
 * run twice.
 */
function holdingOps(view: StoreView, transfer: Transfer): readonly Op[] {
  const { id, names, phase } = transfer
  const live = tasksWithData(view, names).filter((task) => !isTerminal(task.observed))
  const awaited = awaitedTasks(view, transfer)
  const tasks = live.filter((task) => isMeantToRun(task) && !(isJobTask(view, task) && hasBegun(task) && awaited.includes(task)))
  if (tasks.length > 0) return [{ op: 'tasks.desire', tasks: tasks.map(({ handle }) => handle), desired: 'shutdown' }]
  const [first] = awaited
  if (first !== undefined) return recordWaitOps(transfer, { code: 'awaiting-task-exit', task: nameOfTask(view, first) })
  return phase === 'stopping' ? [{ op: 'transfer.step', id, from: phase, to: 'syncing' }] : recordWaitOps(transfer, undefined)
}

function hasBegun({ observed, desired }: Task): boolean {
  return desired === 'running' && observed !== 'preparing'
}

/** A restore with warnings does not stop its tasks before this time, so that its operator can cancel it. */
function warnedUntil({ warnings, safeguards, phase, phaseAtMs }: Transfer, nowMs: number): number | undefined {
  return warnings && safeguards && phase === 'copying' && nowMs < phaseAtMs + warningGraceMs
    ? phaseAtMs + warningGraceMs
    : undefined
}

/** Why the tasks that use the data may not stop yet, if there is a reason. */
function stopBlocker(view: StoreView, transfer: Transfer, nowMs: number, reports: NodeReports): TransferReason | undefined {
  const { id, kind, names } = transfer
  if (warnedUntil(transfer, nowMs) !== undefined)
    return {
      code: 'grace-period',
      seconds: warningGraceMs / 1000,
      cancelCommand: `skein volume move ${shellName(names[0] ?? '')} --cancel`,
    }
  if (view.dataCopy(legIdOf(id, 'save'))?.isDropped) return { code: 'awaiting-cleanup' }
  const running = tasksWithData(view, names).filter((task) => isServing(task) && view.node(task.node ?? '')?.state !== 'down')
  const job = running.find((task) => isJobTask(view, task))
  if (job !== undefined) return { code: 'awaiting-task-exit', task: nameOfTask(view, job) }
  if (kind !== 'move') return undefined
  // A rollout would take the stop for a failure of its version.
  const updated = running.find(({ service }) => isUnderWay(view.service(service)?.rollout))
  if (updated !== undefined) return { code: 'awaiting-rollout', task: nameOfTask(view, updated) }
  const why = stopBlockerOf(view, names, nowMs, reports)?.reason
  return why === undefined ? undefined : { code: 'blocked', why }
}

/**
 * Records why the transfer is waiting. Without a cause, it clears only a reason that this planner set, and not one from the
 * transfer controller.
 */
function recordWaitOps(transfer: Transfer, cause: TransferReason | undefined): readonly Op[] {
  const { id, pass } = transfer
  const reason = cause === undefined ? '' : legacyTransferText(cause)
  const isKnown = cause === undefined ? !isPlannedWait(transferReasonOf(transfer)) : reason === transfer.reason
  return isKnown ? [] : [{ op: 'transfer.report', id, pass, reason }]
}

/** After the switch, waits for the tasks to run healthily on the target. Later it deletes the record of the ended transfer. */
function planAfter(view: StoreView, transfer: Transfer, nowMs: number, reports: NodeReports): PlanStep {
  const { id, pass, names, phase, phaseAtMs, scheduledAtMs } = transfer
  if (phase !== 'starting') {
    // `planCopies` forgets the scheduled copies.
    const isOver = scheduledAtMs === undefined && nowMs >= phaseAtMs + listedMs
    return { ops: isOver ? [{ op: 'transfer.forget', id }] : [], wakeAtMs: undefined }
  }
  const end = (to: 'done' | 'failed', reason: string): PlanStep => ({
    ops: [
      { op: 'transfer.step', id, from: phase, to },
      { op: 'transfer.report', id, pass: pass + 1, reason },
    ],
    wakeAtMs: undefined,
  })
  const unused = names.find((name) => isSuperseded(view, name))
  if (unused !== undefined)
    return end(
      'failed',
      `its replica has started without the ${describeData(unused)}, which is retired on ${transfer.to.nodeName}`,
    )
  // The trial is `open` until the tasks have run healthily with the data.
  const trial = trialOf(view, names, phaseAtMs, nowMs, reports)
  // The operator's next command brings the other data, so this command has to return.
  if (trial.state === 'open' && trial.lacksOtherData && transfer.kind === 'restore') return end('done', trial.why)
  if (trial.state === 'open') {
    const failedTask = trial.failed && taskId(trial.failed)
    const isKnown = trial.why === transfer.reason && (failedTask ?? transfer.failedTask) === transfer.failedTask
    const op: Op = { op: 'transfer.report', id, pass, reason: trial.why, ...(failedTask && { failedTask }) }
    return { ops: isKnown ? [] : [op], wakeAtMs: trial.wakeAtMs }
  }
  const source = view.dataCopy(id)
  const isGoing =
    source?.kind === 'source' && (source.isDropped || trial.state === 'healthy') && view.node(source.node)?.state === 'ready'
  if (isGoing && nowMs < phaseAtMs + deletionMs) return { ops: [], wakeAtMs: phaseAtMs + deletionMs }
  return { ops: [{ op: 'transfer.step', id, from: phase, to: 'done' }], wakeAtMs: undefined }
}

/** True for a slot's own volume that has given way to another, as after a failover from the node that had just received it. */
function isSuperseded(view: StoreView, name: string): boolean {
  const own = view.volume(name) === undefined ? slotVolumeOf(name) : undefined
  return own !== undefined && view.slotVolumes(own.scopedService, own.slot).some((other) => pathOf(other.name) === own.path)
}
