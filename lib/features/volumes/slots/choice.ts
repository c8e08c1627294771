/**
 * Chooses the Docker volume that a task gets for a VOLUME of its image, or for an anonymous mount: an earlier volume of the same
 * replica slot on that node, or a new one. A "binding" is the cluster's record of a volume in use, and a "retired" volume is one
 * that was set aside for a restore.
 */

import { digestOf, newVolumeName, type SlotVolumeKind, slotBindingName, withSortedKeys } from '../../../model/data/slot-volume.js'
import type { DataCopy } from '../../../model/data/transfer.js'
import { sourceOf, type VolumeBinding } from '../../../model/data/volume.js'
import type { ResolvedServiceSpec } from '../../../model/spec/service.js'
import { carriedTemplateOf } from '../../../model/stacks/carried-volumes.js'
import { modeOfService } from '../../../model/stacks/stack-mode.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import { ownerOf, scopeOf } from '../../../model/tenants/scope.js'
import { isInUse, nodeOfCopy, occupantOf } from '../../../protocol/store/resources/transfer/queries.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import {
  ownVolumesOfTask,
  pathOf,
  pinsSlotToNode,
  scopedServiceOf,
} from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { FoundVolume } from '../../../runtime/drivers/engine-slots.js'
import { isActivelyRunning, lastUseOf } from './volume-use.js'

/** What decides which tasks share a volume. */
export interface VolumeSharing {
  readonly kind: SlotVolumeKind
  /** In Compose mode, a digest of the task's settings. */
  readonly template?: string
}

export interface SlotVolumeQuery {
  readonly task: Task
  readonly spec: ResolvedServiceSpec
  readonly path: string
  readonly use: VolumeSharing
  /** The volumes that the task's node has for the slot. */
  readonly found: readonly FoundVolume[]
}

/** In Compose mode, an anonymous volume passes to the next task with the same template. Otherwise each task gets its own. */
export function anonymousUseOf(view: StoreView, task: Task | undefined): VolumeSharing {
  const spec = task && view.spec(task.service, task.specVersion)
  const template = spec && anonymousTemplateOf(spec)
  return template === undefined ? { kind: 'anonymous' } : { kind: 'compose-anonymous', template }
}

/** Undefined outside Compose mode. */
export function anonymousTemplateOf(spec: ResolvedServiceSpec): string | undefined {
  if (modeOfService(spec) !== 'compose') return undefined
  return carriedTemplateOf(spec) ?? digestOf(JSON.stringify(spec.task, withSortedKeys), 16)
}

/** A global service's slots are numbered anew when a node returns, so its volumes have slot 0. */
export function volumeSlotOf(task: Task, spec: ResolvedServiceSpec): number {
  return spec.mode.isGlobal ? 0 : task.slot
}

/** True if no task gets this retired volume again. */
export function isGivenUp(view: StoreView, copy: DataCopy): boolean {
  return copy.isDropped === true || copy.expiresAtMs !== undefined || isInUse(view, copy)
}

/**
 * Returns the name of the volume's binding. A volume that ties the slot to this node, or that this task was given before, comes
 * first. Next is the most recently used one, and then the newest that has no record. A task that starts while its predecessor
 * still runs gets a new volume.
 */
export function chooseVolume(view: StoreView, question: SlotVolumeQuery): string {
  const { task, spec, path, use, found } = question
  const slot = volumeSlotOf(task, spec)
  const nameOf = (volume: string): string => slotBindingName({ path, volume, scopedService: scopedServiceOf(spec), slot })
  const recorded = ownVolumesOfTask(view, { ...task, slot }).filter((each) => pathOf(each.name) === path && suits(each, use))
  const here = recorded.filter((each) => isOnNode(view, each, question))
  const settled = here.find(pinsSlotToNode) ?? here.find(({ automatic }) => automatic?.tasks.includes(taskId(task)))
  if (settled !== undefined) return settled.name
  const newestFirst = found.toSorted((a, b) => b.createdAtMs - a.createdAtMs)
  const unrecorded = newestFirst.filter((each) => use.kind === 'image' && isAdoptable(view, each, nameOf(each.name), question))
  const candidates = [
    ...here.toSorted((a, b) => compare(lastUseOf(view, b), lastUseOf(view, a))).map(({ name }) => name),
    ...unrecorded.map(({ name }) => nameOf(name)),
  ]
  const busy = candidates.find((name) => isBusy(view, name, found))
  // A task that is only prepared starts after its predecessor has stopped.
  const taken = busy === undefined ? candidates[0] : task.desired === 'ready' ? busy : undefined
  return (use.kind === 'anonymous' ? undefined : taken) ?? nameOf(newVolumeName(spec.task, taskId(task), path))
}

function suits({ automatic }: VolumeBinding, { kind, template }: VolumeSharing): boolean {
  return automatic === undefined || (automatic.kind === kind && automatic.template === template)
}

/** A host that has joined under another name, or a peer that shares the engine, has the very same volume. */
function isOnNode(view: StoreView, { name }: VolumeBinding, { task: { node = '' }, found }: SlotVolumeQuery): boolean {
  if (volumeOwnerOf(view, name)?.node === node) return true
  return found.some((each) => each.name === sourceOf(name)) && occupantOf(view, node, sourceOf(name)) === undefined
}

/**
 * Whether a volume without a binding may be given to the task. True for one from before the cluster recorded these volumes
 * (feature level 8), one that a move or restore has created inside a mount, and one that the slot has left here.
 */
function isAdoptable(
  view: StoreView,
  volume: FoundVolume,
  name: string,
  { task: { node = '' }, spec, path }: SlotVolumeQuery,
): boolean {
  if (volume.path !== path || volume.isAnonymous || !mayBelongTo(spec, volume) || view.volume(name) !== undefined) return false
  const retired = [...view.dataCopies()].find(
    (each) => each.retired && each.sources[0] === volume.name && (nodeOfCopy(view, each)?.id ?? node) === node,
  )
  return retired === undefined ? occupantOf(view, node, volume.name) === undefined : !isGivenUp(view, retired)
}

/** Labels alone do not prove whose volume it is. The engine named the anonymous volumes of earlier releases itself. */
export function mayBelongTo({ task }: ResolvedServiceSpec, { name }: FoundVolume): boolean {
  return scopeOf(ownerOf(name)) === scopeOf(task) || /^[0-9a-f]{64}$/.test(name)
}

function isBusy(view: StoreView, name: string, found: readonly FoundVolume[]): boolean {
  const users = [
    ...(view.volume(name)?.automatic?.tasks ?? []),
    ...(found.find((each) => each.name === sourceOf(name))?.users ?? []),
  ]
  return users.flatMap((id) => view.taskById(id) ?? []).some((task) => isActivelyRunning(view, task))
}

/** Subtraction cannot compare two infinite times. */
function compare(a: number, b: number): number {
  return Number(a > b) - Number(a < b)
}
