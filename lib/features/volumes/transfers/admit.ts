/**
 * Decides on the leader whether a node may create a task's container, so that no task starts on missing or wrong data. It
 * compares the task's "bindings" (the records of which node has each volume or directory) with what the Docker engines have. The
 * task may go ahead, wait, or be "displaced": ended and rescheduled. A "mark" is a fingerprint of the data.
 */

import type { ControlDeps } from '../../../control/manager/api/deps.js'
import { lookUpMs } from '../../../control/manager/engines/engines.js'
import { isSlotVolume } from '../../../model/data/slot-volume.js'
import type { Admission } from '../../../model/data/volume.js'
import { describeData, displaySourceOf, isPath, type SlotData, sourceOf, type VolumeBinding } from '../../../model/data/volume.js'
import type { Node } from '../../../model/nodes/node.js'
import { meetsConstraints } from '../../../model/spec/constraints.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { taskStatus } from '../../../model/tasks/task-status.js'
import type { Op } from '../../../protocol/store/command.js'
import { occupantOf } from '../../../protocol/store/resources/transfer/queries.js'
import { dataOfTask, foldersReadBy, volumeOwnerOf, volumeOwnersOfTask } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { bindingsOfPath } from '../../../scheduler/index.js'
import { writeHoldReason } from '../disks/holds.js'
import { admitSlotVolumes } from '../slots/admit.js'
import { evaluateData, type InspectedCopy } from './data-decision.js'
import { leftDataOps } from './left-data.js'
import { displaceOps, rebindOps } from './rebind.js'

export interface AdmissionDecision {
  readonly admission: Admission
  readonly ops: readonly Op[]
}

interface Mounted {
  readonly binding: VolumeBinding
  readonly isWritten: boolean
}

const waiting = (ops: readonly Op[] = []): AdmissionDecision => ({ admission: { type: 'wait' }, ops })

/**
 * `ref` is the id of the node that asks, and `imagePaths` are the VOLUME paths of the task's image.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the node's own engine does not answer
 */
export async function admitTask(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  { ref, task: id, imagePaths }: { readonly ref: string; readonly task: string; readonly imagePaths: readonly string[] },
): Promise<AdmissionDecision> {
  const view = store.view()
  const [task, node] = [view.taskById(id), view.node(ref)]
  // The node is about to be told to stop such a task.
  if (task?.node !== ref || node === undefined || isTerminal(task.observed)) return waiting()
  if (volumeOwnersOfTask(view, task).some((owner) => owner.node !== ref)) return waiting(displaceOps(view, [task]))
  const occupied = occupiedData(view, task)
  if (occupied !== undefined) return waiting(explainOps(view, task, occupied.why, occupied.name))
  const { mounts = [] } = view.spec(task.service, task.specVersion)?.task ?? {}
  const mayWrite = imagePaths.length > 0 || mounts.some(({ type, readOnly }) => type !== 'tmpfs' && !readOnly)
  // A service that was stopped for exceeding its namespace's volume quota must wait.
  const held = mayWrite ? writeHoldReason(view, task, 'quota') : undefined
  if (held !== undefined) return waiting(explainOps(view, task, held))
  const mounted = mountedBy(view, task)
  const sources = mounted.map(({ binding }) => sourceOf(binding.name))
  // On the first use of a volume or directory, ask the other nodes too, because one of them may already have the data.
  const isFirstUse = mounted.some(({ binding }) => isSought(binding, task))
  const [inspections, responses] = await Promise.all([
    sources.length === 0 ? [] : engines.call(ref, 'inspectData', { sources }, 2 * lookUpMs),
    engines.callAll(isFirstUse ? engines.nodes().filter((each) => each.id !== ref) : [], 'inspectData', { sources }, lookUpMs),
  ])
  const ops: Op[] = []
  const service = view.service(task.service)?.spec.name
  for (const [index, { binding, isWritten }] of mounted.entries()) {
    const { name } = binding
    const inspection = inspections[index]
    // The inspections may be older than a change of the binding.
    if (inspection === undefined || !isUnchanged(store.view().volume(name), binding)) return waiting()
    const others = responses.flatMap(({ node: other, response }): InspectedCopy[] => {
      const there = isSought(binding, task) && isCandidate(view, task, name, other) ? response[index] : undefined
      return there === undefined ? [] : [{ node: other.id, nodeName: other.name, inspection: there }]
    })
    const mayMove = mounted.every((each) => !each.binding.hasData)
    const decision = evaluateData({
      binding,
      service,
      isWritten,
      here: { node: ref, nodeName: node.name, inspection },
      others,
      mayMove,
    })
    if (decision.type === 'wait') return waiting(explainOps(view, task, decision.why, name))
    // Another node has the data. Bind it there, which reschedules the task.
    if (decision.type === 'move') {
      const { node: to, inspection: found } = decision.to
      return waiting(rebindOps(view, { op: 'volume.bind', name, node: to, hasData: true, mark: found.mark, awaits: 'writers' }))
    }
    if (decision.mark !== undefined) ops.push({ op: 'volume.mark', name, node: ref, mark: decision.mark })
  }
  if (imagePaths.length > 0 && (view.service(task.service)?.imageVolumesVersion ?? 0) < task.specVersion)
    ops.push({ op: 'service.imageVolumes', id: task.service, specVersion: task.specVersion })
  // Choose the volumes for the image's VOLUMEs and for anonymous mounts.
  const own = await admitSlotVolumes({ store, engines }, task, node, imagePaths)
  if (own.type === 'refuse') return { admission: { type: 'wait', refusal: own.why }, ops: explainOps(view, task, own.why) }
  if (own.type === 'displace') return waiting([...own.ops, ...displaceOps(view, [task])])
  // A move or a database may have bound the slot meanwhile.
  if (volumeOwnersOfTask(store.view(), task).some((owner) => owner.node !== ref)) return waiting()
  // The paths that have had data, which the engine must not create again if they are missing.
  const existing = mounted.flatMap(({ binding: { name, hasData, awaits } }) =>
    isPath(sourceOf(name)) && hasData && awaits !== 'creation' ? [sourceOf(name)] : [],
  )
  existing.push(...foldersReadBefore(view, task).filter((path) => !sources.includes(path)))
  const isGlobal = view.spec(task.service, task.specVersion)?.mode.isGlobal === true
  const admission = { type: 'go', existing, isGlobal, ...(own.volumes && { volumes: own.volumes }) } as const
  return { admission, ops: [...ops, ...own.ops, ...leftDataOps(view, task, node, imagePaths)] }
}

/** The task's read-only folders that its service has already had on this node. */
function foldersReadBefore(view: StoreView, task: Task): readonly string[] {
  const paths = dataOfTask(view, task).flatMap(({ source, isWritten }) => (isPath(source) && !isWritten ? source : []))
  if (paths.length === 0) return []
  const others = [...view.tasksOfNode(task.node ?? '')].filter(({ service }) => service === task.service)
  return paths.filter((path) => others.some((other) => foldersReadBy(view, other).includes(path)))
}

/** The data to check. A task never waits for an image's VOLUME or an anonymous volume that does not tie it to a node. */
function checkedDataOf(view: StoreView, task: Task): readonly SlotData[] {
  return dataOfTask(view, task).filter(({ name, binds }) => binds || !isSlotVolume(name))
}

/**
 * Finds a mount whose location holds what a move or restore is writing, or has left behind. The task must not mistake that for
 * its data.
 */
function occupiedData(view: StoreView, task: Task): { readonly name: string; readonly why: string } | undefined {
  for (const { name, source } of checkedDataOf(view, task)) {
    const occupant = occupantOf(view, task.node ?? '', source)
    if (occupant === undefined) continue
    const hint = 'phase' in occupant || occupant.isDropped ? 'that finishes automatically' : 'see `skein volume snapshot ls`'
    return { name, why: `a transfer has other data in the place of the ${describeData(name)} on its node; ${hint}` }
  }
  return undefined
}

/** The task's own bindings. For a path that has no data under its own binding, another service's binding on the node counts. */
function mountedBy(view: StoreView, task: Task): readonly Mounted[] {
  return checkedDataOf(view, task).flatMap(({ name, isWritten }) => {
    const here = [name, ...(isPath(name) ? bindingsOfPath(view, name) : [])].flatMap((each) =>
      volumeOwnerOf(view, each)?.node === task.node ? (view.volume(each) ?? []) : [],
    )
    const binding = here.find(({ hasData }) => hasData) ?? here[0]
    return binding === undefined ? [] : [{ binding, isWritten }]
  })
}

function isUnchanged(now: VolumeBinding | undefined, was: VolumeBinding): boolean {
  return now !== undefined && now.node === was.node && now.hasData === was.hasData && now.awaits === was.awaits
}

/** Whether other nodes are searched for the data. Only the first slot seeks a directory, so that replicas stay spread. */
function isSought({ name, hasData }: VolumeBinding, { slot }: Task): boolean {
  return !hasData && (!isPath(name) || slot === 1)
}

/** A directory on another node counts only if the task may run there, and no other slot of the service has it. */
function isCandidate(view: StoreView, task: Task, name: string, node: Node): boolean {
  if (!isPath(name)) return true
  if (node.availability !== 'active') return false
  if (!meetsConstraints(node, view.spec(task.service, task.specVersion)?.placement.constraints ?? [])) return false
  const prefix = name.slice(0, name.lastIndexOf('.') + 1)
  return ![...view.volumes()].some((other) => other.name.startsWith(prefix) && volumeOwnerOf(view, other.name)?.node === node.id)
}

/** Only a preparing task can show a reason. A task that was ready before its peer restarted makes way for a new one. */
export function explainOps(view: StoreView, task: Task, reason: string, binding?: string): readonly Op[] {
  if (task.observed === 'ready') return displaceOps(view, [task])
  const status = taskStatus({
    code: 'waiting-for-data',
    detail: reason,
    ...(binding && { source: displaySourceOf(binding) }),
  })
  return task.observed === 'preparing' && task.message !== status.message
    ? [{ op: 'tasks.progress', tasks: [task.handle], ...status }]
    : []
}
