/** Begins the copies that services' `backup` schedules. Of the times that passed without a leader or a task, one is made up. Pure. */
import { createHash } from 'node:crypto'
import { messageOf } from '../../base/errors.js'
import { meetsConstraints } from '../../model/constraints.js'
import { defaultTimezone, nextCronMs } from '../../model/cron.js'
import type { Node } from '../../model/node.js'
import type { Service } from '../../model/service.js'
import { type Task, taskId } from '../../model/task.js'
import { sharesName, type TransferPlan } from '../../model/transfer.js'
import { backupDefaults, type VolumeBackup } from '../../model/volume-backup.js'
import { checkPlan } from '../../store/nouns/transfer/ops.js'
import { activeTransferOf, closureOf, sourcesWithData } from '../../store/nouns/transfer/queries.js'
import { boundDataOfTask } from '../../store/nouns/volume/queries.js'
import type { View } from '../../store/view.js'
import type { PlanStep } from '../plan.js'
import { isServing } from '../task-facts.js'
import { absenceOf } from './targets.js'

export function* planCopies(
  view: View,
  { nowMs, wallMs }: { readonly nowMs: number; readonly wallMs: number },
): Generator<PlanStep, void> {
  const begun = new Set<string>()
  for (const service of [...view.services()].filter(({ spec }) => spec.backup !== undefined)) {
    for (const task of [...view.tasksOfService(service.id)].filter(isServing)) {
      const node = view.node(task.node ?? '')
      const names = copiedWith(view, task)
      if (node?.state !== 'ready' || names.some((name) => begun.has(name)) || activeTransferOf(view, names) !== undefined)
        continue
      if (sourcesWithData(view, names).length === 0) continue
      const last = [...view.transfers()].find((each) => each.scheduledAtMs !== undefined && sharesName(each, { names }))
      const dueMs = dueAfter(service, last?.scheduledAtMs ?? service.createdAtMs) ?? Number.POSITIVE_INFINITY
      if (dueMs > wallMs) {
        yield { ops: [], wakeAtMs: Number.isFinite(dueMs) ? nowMs + dueMs - wallMs : undefined }
        continue
      }
      for (const name of names) begun.add(name)
      const id = createHash('sha256')
        .update(`${taskId(task)} ${wallMs}`)
        .digest('hex')
        .slice(0, 12)
      const target = copyTargetFor(view, task, node, last?.phase === 'failed' ? last.to.node : undefined)
      const plan = { ...copyPlan(view, id, names, node, target ?? node, task), scheduledAtMs: wallMs }
      const failure = absenceOf(node) ?? (target === undefined ? noOtherNode : refusalOf(view, plan))
      yield { ops: [{ op: 'transfer.begin', ...plan, ...(failure && { failure }) }], wakeAtMs: undefined }
    }
  }
}

export const noOtherNode = 'no other node with a container engine is ready and active'

/** The bindings that the task writes, and the paths that overlap them. */
export function copiedWith(view: View, task: Task): readonly string[] {
  const written = boundDataOfTask(view, task).flatMap(({ name, isWritten }) => (isWritten && view.volume(name)?.node ? name : []))
  return closureOf(view, written, task.node ?? '')
}

export function copyPlan(
  view: View,
  id: string,
  names: readonly string[],
  from: Node,
  to: Node,
  task: Task | undefined,
): TransferPlan {
  const { keep = backupDefaults.keep } = view.service(task?.service ?? '')?.spec.backup ?? {}
  const parts = sourcesWithData(view, names).map((source) => ({ source }))
  return { id, kind: 'copy', names, parts, from: refOf(from), to: refOf(to), keep, ...(task && { task: taskId(task) }) }
}

export function refOf({ id, name }: Node) {
  return { node: id, nodeName: name }
}

/** Prefers a node that did not fail last time, then one on which the task may run, then the one with the fewest bytes of copies. */
export function copyTargetFor(view: View, task: Task | undefined, from: Node, failed?: string): Node | undefined {
  const constraints = (task && view.spec(task.service, task.specVersion)?.placement.constraints) ?? []
  const bytes = new Map<string, number>()
  for (const { node, sizeBytes, isDropped } of view.spares())
    if (!isDropped) bytes.set(node, (bytes.get(node) ?? 0) + sizeBytes + 1)
  const penalty = (node: Node): number => 2 * Number(node.id === failed) + Number(!meetsConstraints(node, constraints))
  const [best] = [...view.nodes()]
    .filter((node) => node.id !== from.id && node.availability === 'active' && absenceOf(node) === undefined)
    .sort((a, b) => penalty(a) - penalty(b) || (bytes.get(a.id) ?? 0) - (bytes.get(b.id) ?? 0))
  return best
}

function refusalOf(view: View, plan: TransferPlan): string | undefined {
  try {
    checkPlan(view, plan)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

/** The planner runs at every change, and reading a cron expression takes a tenth of a millisecond. */
const dueTimes = new WeakMap<Service, Map<number, number | undefined>>()

function dueAfter(service: Service, lastMs: number): number | undefined {
  const { cron, timezone = defaultTimezone } = service.spec.backup as VolumeBackup
  const known = dueTimes.get(service) ?? new Map<number, number | undefined>()
  if (known.size > 1_000) known.clear()
  if (!known.has(lastMs)) known.set(lastMs, nextCronMs(cron, timezone, lastMs))
  dueTimes.set(service, known)
  return known.get(lastMs)
}
