/**
 * Starts, on the leader, the volume snapshots (called copies here) that a service's `backup` setting schedules. Each is a
 * transfer, normally to another node. All times that were missed without a leader result in one snapshot.
 */

import { messageOf } from '../../../base/errors.js'
import { sha256Hex } from '../../../base/values/sha256.js'
import type { TransferPlan } from '../../../model/data/transfer.js'
import { isActive } from '../../../model/data/transfer.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import { type Task, taskId, taskStateRank } from '../../../model/tasks/task.js'
import { checkPlan } from '../../../protocol/store/resources/transfer/ops.js'
import { activeTransferOf, countsAsAttemptFor, sourcesWithData } from '../../../protocol/store/resources/transfer/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { onWallClock } from '../jobs/schedule.js'
import type { PlanStep } from '../plan.js'
import { isMeantToRun } from '../task-predicates.js'
import { listedMs } from './plan-transfers.js'
import { dueAfter, keepOf, type SlotSnapshotSchedule, schedulesOf, servingTaskOf } from './schedules.js'
import { absenceOf } from './targets.js'

/**
 * How long a snapshot waits for a starting task in which its `before` command can run. A longer wait would make the snapshot
 * overdue.
 */
const taskWaitMs = 25_000
/** No table changes when a backup stops waiting, so the planner checks again after this time. */
const backupWaitMs = 1_000

export function* planCopies(
  view: StoreView,
  { nowMs, wallMs }: { readonly nowMs: number; readonly wallMs: number },
  isAwaitedByBackup: (name: string) => boolean = () => false,
): Generator<PlanStep, void> {
  const begun = new Set<string>()
  const attempts = [...view.transfers()]
    .filter(({ scheduledAtMs }) => scheduledAtMs !== undefined)
    .sort((a, b) => b.startedAtMs - a.startedAtMs)
  // Each schedule covers the volumes and directories (`names`) of one replica on one node.
  const schedules = schedulesOf(view)
  // A schedule counts from its last attempt, so that record stays.
  const lasts = schedules.map((schedule) => attempts.find((each) => countsAsAttemptFor(view, each, schedule)))
  for (const old of attempts)
    if (!isActive(old) && nowMs >= old.phaseAtMs + listedMs && !lasts.includes(old))
      yield { ops: [{ op: 'transfer.forget', id: old.id }], wakeAtMs: undefined }
  for (const [index, schedule] of schedules.entries()) {
    const { names, service } = schedule
    const node = view.node(schedule.node)
    if (node?.state !== 'ready' || names.some((name) => begun.has(name)) || activeTransferOf(view, names) !== undefined) continue
    const last = lasts[index]
    // After the clock was set back, the last attempt seems to lie in the future.
    const isPast = last?.scheduledAtMs !== undefined && last.scheduledAtMs <= wallMs
    const lastMs = (isPast && last.scheduledAtMs) || onWallClock(last?.startedAtMs ?? service.createdAtMs, { nowMs, wallMs })
    // A copy that gave way to a move or a restore is still due. An operator's own cancellation has no reason.
    const dueMs = last?.phase === 'cancelled' && last.reason !== '' ? lastMs : dueAfter(schedule, lastMs)
    const beginMs = dueMs <= wallMs && awaitsTask(view, schedule) ? dueMs + taskWaitMs : dueMs
    if (beginMs > wallMs) {
      yield { ops: [], wakeAtMs: Number.isFinite(beginMs) ? nowMs + beginMs - wallMs : undefined }
      continue
    }
    if (names.some(isAwaitedByBackup)) {
      yield { ops: [], wakeAtMs: nowMs + backupWaitMs }
      continue
    }
    for (const name of names) begun.add(name)
    const id = sha256Hex(`${service.id} ${names} ${wallMs}`).slice(0, 12)
    const version = { service: service.id, specVersion: service.specVersion }
    const failed = last?.phase === 'failed' ? last.to.node : undefined
    const target = isOnlyEngine(view, node) ? node : copyTargetFor(view, version, node, failed)
    const plan = { ...copyPlan(view, id, names, node, target ?? node, servingTaskOf(view, schedule)), scheduledAtMs: wallMs }
    // A snapshot that cannot start is still recorded, as a failed attempt.
    const failure = absenceOf(node) ?? (target === undefined ? noOtherNode : rejectionOf(view, plan))
    yield { ops: [{ op: 'transfer.begin', ...plan, ...(failure && { failure }) }], wakeAtMs: undefined }
  }
}

/** A second engine that is merely down or drained still counts, so that its absence shows as failed snapshots. */
function isOnlyEngine(view: StoreView, { id }: Node): boolean {
  return [...view.nodes()].every((node) => node.id === id || engineDriverOf(node) === undefined)
}

function awaitsTask(view: StoreView, schedule: SlotSnapshotSchedule): boolean {
  if (schedule.backup.before === undefined || servingTaskOf(view, schedule) !== undefined) return false
  return [...view.tasksOfService(schedule.service.id)].some(
    (task) => isMeantToRun(task) && taskStateRank(task.observed) < taskStateRank('running'),
  )
}

export const noOtherNode = 'no other node with a container engine is ready and active'

export function copyPlan(
  view: StoreView,
  id: string,
  names: readonly string[],
  from: Node,
  to: Node,
  task: Task | undefined,
): TransferPlan {
  const keep = keepOf(view, names)
  const parts = sourcesWithData(view, names).map((source) => ({ source }))
  return { id, kind: 'copy', names, parts, from: refOf(from), to: refOf(to), keep, ...(task && { task: taskId(task) }) }
}

export function refOf({ id, name }: Node) {
  return { node: id, nodeName: name }
}

/** Prefers a node that did not fail last time, then one on which the task may run, then the one with the fewest bytes of copies. */
export function copyTargetFor(
  view: StoreView,
  task: Pick<Task, 'service' | 'specVersion'> | undefined,
  from: Node,
  failed?: string,
): Node | undefined {
  const constraints = (task && view.spec(task.service, task.specVersion)?.placement.constraints) ?? []
  const bytes = new Map<string, number>()
  for (const { node, sizeBytes, isDropped } of view.dataCopies())
    if (!isDropped) bytes.set(node, (bytes.get(node) ?? 0) + sizeBytes + 1)
  const penalty = (node: Node): number => 2 * Number(node.id === failed) + Number(!meetsConstraints(node, constraints))
  const [best] = [...view.nodes()]
    .filter((node) => node.id !== from.id && node.availability === 'active' && absenceOf(node) === undefined)
    .sort((a, b) => penalty(a) - penalty(b) || (bytes.get(a.id) ?? 0) - (bytes.get(b.id) ?? 0))
  return best
}

function rejectionOf(view: StoreView, plan: TransferPlan): string | undefined {
  try {
    checkPlan(view, plan)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}
