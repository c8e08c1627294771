/**
 * Queries on the managers' store about a slot's (replica's) own volumes, which skein creates for its image's VOLUME paths and
 * anonymous volumes. Each has a binding, which records the node that has it. The binding is `automatic` unless it has been made
 * an ordinary one. Pure.
 */

import { fateOf } from '../../../../model/data/fates.js'
import { slotLabels, slotVolumeOf } from '../../../../model/data/slot-volume.js'
import { type StorageLocation, storageLocationsOf } from '../../../../model/data/storage-locations.js'
import { imagePathsOf, type VolumeBinding } from '../../../../model/data/volume.js'
import type { Node } from '../../../../model/nodes/node.js'
import type { ResolvedServiceSpec, Service } from '../../../../model/spec/service.js'
import type { Task } from '../../../../model/tasks/task.js'
import { scopeOf } from '../../../../model/tenants/scope.js'
import type { StoreView } from '../../view.js'

export type SlotRef = Pick<Task, 'service' | 'specVersion' | 'slot'>

/** False if the node chooses its slots' volumes itself, and deletes them. A peer without a directory never returns to its data. */
export function recordsSlotVolumes(node: Node): boolean {
  return !node.isEphemeral
}

export function scopedServiceOf({ task, name }: ResolvedServiceSpec): string {
  return scopeOf(task) + name
}

/** True if the binding keeps the slot's tasks on the volume's node. */
export function pinsSlotToNode({ automatic }: VolumeBinding): boolean {
  return automatic?.hold !== 'none'
}

/** All recorded volumes of the service, or of one of its slots. */
export function slotVolumesOf(view: StoreView, { id, specVersion }: Service, slot?: number): readonly VolumeBinding[] {
  const spec = view.hasVolumes ? view.spec(id, specVersion) : undefined
  return spec === undefined ? [] : view.slotVolumes(scopedServiceOf(spec), slot).filter((each) => belongsTo(each, id))
}

/** True if a slot's own volume keeps some task of the service on its node. */
export function hasHoldingSlotVolume(view: StoreView, service: string, spec: ResolvedServiceSpec): boolean {
  return view.hasVolumes && view.holdingSlotVolumes(scopedServiceOf(spec)).some((each) => belongsTo(each, service))
}

/** The slot's own volumes that a task of this version may mount. */
export function ownVolumesOfTask(view: StoreView, { service, specVersion, slot }: SlotRef): readonly VolumeBinding[] {
  const spec = view.hasVolumes ? view.spec(service, specVersion) : undefined
  const all = spec === undefined ? [] : view.slotVolumes(scopedServiceOf(spec), slot)
  if (spec === undefined || all.length === 0) return all
  const isMountable = (path: string): boolean =>
    imagePathsOf([path], spec.task.mounts).length > 0 || anonymousPathsOf(spec).includes(path)
  return all.filter((each) => belongsTo(each, service) && isMountable(pathOf(each.name)))
}

/**
 * The slot's own volumes that a move takes along. A VOLUME inside another mount ("inner") moves with that mount, and an anonymous
 * volume ends with its task.
 */
export function movableVolumesOfTask(view: StoreView, task: SlotRef): readonly VolumeBinding[] {
  const spec = view.spec(task.service, task.specVersion)
  return ownVolumesOfTask(view, task).filter(
    ({ name, automatic }) => spec !== undefined && automatic?.kind !== 'anonymous' && !isInner(spec, pathOf(name)),
  )
}

export function isInner(spec: ResolvedServiceSpec, path: string): boolean {
  return storageLocationsOf(spec, [path]).some(({ kind, target }) => kind === 'inner' && target === path)
}

export function anonymousPathsOf(spec: ResolvedServiceSpec): readonly string[] {
  return mountInfoOf(spec).anonymousPaths
}

/** The path in the container. @param name The name of the binding of a slot's own volume. */
export function pathOf(name: string): string {
  return slotVolumeOf(name)?.path ?? ''
}

/** The labels that a task would have given the volume. Empty if only the binding's name says whose it is. */
export function slotLabelsOf(view: StoreView, name: string): Readonly<Record<string, string>> {
  const [automatic, parts] = [view.volume(name)?.automatic, slotVolumeOf(name)]
  if (automatic === undefined || parts === undefined) return {}
  const labels = { [slotLabels.slot]: `${automatic.service}.${parts.slot}`, [slotLabels.path]: parts.path }
  return automatic.kind === 'image' ? labels : { ...labels, [slotLabels.anonymous]: 'true' }
}

/** An ordinary binding outlives its service, and passes to the next service of that name. */
function belongsTo({ automatic }: VolumeBinding, service: string): boolean {
  return automatic === undefined || automatic.service === service
}

/**
 * True if a slot should return to its last node, because it may have data there that no binding ties it to: an image's VOLUME
 * (`imageVolumesVersion` is set), or an unbound mount.
 */
export function returnsToItsNode({ imageVolumesVersion }: Service, spec: ResolvedServiceSpec): boolean {
  return imageVolumesVersion !== undefined || hasUnboundMounts(spec)
}

/** The part of `returnsToItsNode` that the spec shows. */
export function hasUnboundMounts(spec: ResolvedServiceSpec): boolean {
  return mountInfoOf(spec).hasUnbound
}

/** Cached because the scheduler asks for each task, and `storageLocationsOf` fills in every template of the spec. */
const mountInfoCache = new WeakMap<
  ResolvedServiceSpec,
  { readonly anonymousPaths: readonly string[]; readonly hasUnbound: boolean }
>()

function mountInfoOf(spec: ResolvedServiceSpec) {
  const known = mountInfoCache.get(spec)
  if (known !== undefined) return known
  const locations = storageLocationsOf(spec).filter(({ mount }) => mount !== undefined)
  const anonymous = locations.filter(({ kind }) => kind === 'anonymous' || kind === 'compose-anonymous')
  // A job's task and a global one begin anew wherever they run.
  const isReplica = spec.mode.job === undefined && !spec.mode.isGlobal
  // An anonymous volume in Compose mode, or data that a move would leave behind (the fate `named`), such as a plain bind mount.
  const isUnbound = (location: StorageLocation): boolean =>
    location.kind === 'compose-anonymous' || (isReplica && fateOf(location, 'move') === 'named')
  const fields = { anonymousPaths: anonymous.map(({ target }) => target), hasUnbound: locations.some(isUnbound) }
  mountInfoCache.set(spec, fields)
  return fields
}
