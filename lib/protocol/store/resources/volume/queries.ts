/**
 * Queries on the managers' store about which data a task uses and where it is. A binding records which node has the data of a
 * volume or host path, and ties the tasks that use it to that node. A slot's own volumes are those that skein creates for a
 * replica's image VOLUMEs and anonymous volumes. Pure.
 */

import { supports } from '../../../../model/capabilities.js'
import { dataOf, isPath, ownerOfData, type SlotData, sourceOf } from '../../../../model/data/volume.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import { modeOfService } from '../../../../model/stacks/stack-mode.js'
import type { Task } from '../../../../model/tasks/task.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import type { StoreView } from '../../view.js'
import { hasHoldingSlotVolume, ownVolumesOfTask, pinsSlotToNode, type SlotRef } from './slot-queries.js'

/** The node that has a volume's data. The node may have left the cluster. */
export interface VolumeOwner {
  readonly volume: string
  readonly node: string
  readonly nodeName: string
}

/** Undefined if the volume is not bound to a node. */
export function volumeOwnerOf(view: StoreView, volume: string): VolumeOwner | undefined {
  const binding = view.volume(volume)
  if (binding?.node === undefined) return undefined
  const node = view.node(binding.node) ?? view.nodeByName(binding.nodeName)
  return { volume, node: node?.id ?? binding.node, nodeName: node?.name ?? binding.nodeName }
}

/** What a removed namespace has left on a node belongs to `default`, where the cluster's admin can delete it. */
export function namespaceOfData(view: Pick<StoreView, 'namespace'>, name: string): string {
  const { namespace, namespaceId } = ownerOfData(name)
  return namespace !== undefined && view.namespace(namespace)?.id === namespaceId ? namespace : defaultNamespace
}

export type { SlotRef }

/** True from the feature level at which host paths are bound too, and bindings have a `mark` that identifies their data. */
export function hasMarks(view: StoreView): boolean {
  return supports(view.cluster, 'volumeMarks')
}

/** The data that the task's spec names, and then the slot's own volumes. Entries with `binds` tie the task to the data's node. */
export function dataOfTask(view: StoreView, task: SlotRef): readonly SlotData[] {
  const spec = view.spec(task.service, task.specVersion)
  const named = spec === undefined ? [] : dataOf(spec, task.service, task.slot)
  const own = ownVolumesOfTask(view, task)
  if (own.length === 0) return named
  return [
    ...named,
    ...own.map((each) => ({ name: each.name, source: sourceOf(each.name), isWritten: true, binds: pinsSlotToNode(each) })),
  ]
}

/** True if a binding may decide where some task of the service runs. */
export function followsData(view: StoreView, service: string, spec: ResolvedServiceSpec): boolean {
  return dataOf(spec, service, 1).length > 0 || hasHoldingSlotVolume(view, service, spec)
}

/** The data that the task binds to its node. */
export function boundDataOfTask(view: StoreView, task: SlotRef): readonly SlotData[] {
  return dataOfTask(view, task).filter(({ name, binds }) => binds && (!isPath(name) || hasMarks(view)))
}

export function boundVolumesOfTask(view: StoreView, task: SlotRef): readonly string[] {
  return boundDataOfTask(view, task).map(({ name }) => name)
}

/** The owner nodes of those of a task's volumes that are bound already. */
export function volumeOwnersOfTask(view: StoreView, task: SlotRef): readonly VolumeOwner[] {
  return boundVolumesOfTask(view, task).flatMap((name) => volumeOwnerOf(view, name) ?? [])
}

const afterStart = new Set<Task['observed']>(['starting', 'running', 'complete', 'failed', 'shutdown'])

/** The slot's task that runs, or else the latest that has been started. */
export function lastRunOf(view: StoreView, service: string, slot: number): Task | undefined {
  const tasks = [...view.tasksOfSlot(service, slot)].filter(
    ({ node, desired, observed }) => node !== undefined && desired !== 'remove' && afterStart.has(observed),
  )
  return tasks.findLast(({ observed, desired }) => observed === 'running' && desired === 'running') ?? tasks.at(-1)
}

/**
 * The read-only folders that a task in Compose mode has run with. They have no binding, so only the task shows that they
 * have existed on its node.
 */
export function foldersReadBy(view: StoreView, task: Task): readonly string[] {
  const spec = view.spec(task.service, task.specVersion)
  const hasRun = task.observed === 'running' || task.observed === 'failed' || task.exitCode !== undefined
  if (!hasRun || spec === undefined || modeOfService(spec) !== 'compose') return []
  return dataOfTask(view, task).flatMap(({ source, isWritten }) => (isPath(source) && !isWritten ? source : []))
}

/** The slots that have a task or are parked (scaled away with their data kept), in the order in which they are filled. */
export function slotsInUse(view: StoreView, { id, parked = [] }: Service): readonly number[] {
  const tasks = [...view.tasksOfService(id)].filter(({ desired }) => desired !== 'remove')
  return [...new Set([...parked, ...tasks].map(({ slot }) => slot))]
}
