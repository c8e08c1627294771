/**
 * Reconciles the store's records of slot volumes with what one node's Docker engine has. skein creates these volumes for a
 * replica's image VOLUMEs and anonymous mounts. One in use has an "automatic binding", and one that is kept only for a restore is
 * a "retired" `DataCopy`.
 */

import { imagePathLimits, slotBindingName } from '../../../model/data/slot-volume.js'
import { type DataCopy, isActive } from '../../../model/data/transfer.js'
import { sourceOf, type VolumeBinding } from '../../../model/data/volume.js'
import { isTerminal, type Task, taskId } from '../../../model/tasks/task.js'
import { ownerOf, scopeOf } from '../../../model/tenants/scope.js'
import type { Op } from '../../../protocol/store/command.js'
import { nodeOfCopy, occupantOf } from '../../../protocol/store/resources/transfer/queries.js'
import { currentAmong } from '../../../protocol/store/resources/volume/locations.js'
import { lastRunOf, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { scopedServiceOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { FoundVolume, VolumeLook } from '../../../runtime/drivers/engine-slots.js'
import { anonymousUseOf, isGivenUp, mayBelongTo } from './choice.js'
import { evictedEvent, retiredEvent } from './events.js'
import { dropOp } from './plan.js'
import { hasStarted, mayHoldDatabase, rivalsOf, slotOf, tasksAt, usersOf } from './volume-use.js'

/** An engine's list of slot volumes. It cannot be compared with records that were written since it was requested. */
export interface SlotVolumeSurvey {
  readonly node: string
  readonly found: readonly FoundVolume[]
  /** The node's records as they were before it was asked. */
  readonly before: ReadonlySet<VolumeBinding | DataCopy>
}

export function automaticOn(view: StoreView, node: string): readonly VolumeBinding[] {
  return [...view.automaticVolumes()].filter(({ name }) => volumeOwnerOf(view, name)?.node === node)
}

export function retiredOn(view: StoreView, node: string): readonly DataCopy[] {
  return [...view.dataCopies()].filter((copy) => copy.retired && !copy.isDropped && nodeOfCopy(view, copy)?.id === node)
}

/** A transfer may be filling a volume there that looks empty, or that no record names yet. */
export function isReceiving(view: StoreView, node: string): boolean {
  const transfers = [...view.transfers()].filter((each) => isActive(each) && each.kind !== 'copy' && each.to.node === node)
  return transfers.length > 0 || [...view.dataCopies()].some((each) => each.isInPlace && each.node === node)
}

/** Records the volumes that the tables lack, and forgets those that the engine lacks. */
export function surveyOps(view: StoreView, { node, found, before }: SlotVolumeSurvey): readonly Op[] {
  const present = new Set(found.map(({ name }) => name))
  // A binding with a `hold` ties its replica to the node, as for a database, and is never forgotten here.
  const goneBindings = automaticOn(view, node).filter(
    (binding) =>
      before.has(binding) &&
      binding.automatic?.hold === 'none' &&
      !present.has(sourceOf(binding.name)) &&
      usersOf(view, binding).every(({ observed }) => isTerminal(observed)),
  )
  const missingCopies = retiredOn(view, node).filter((copy) => before.has(copy) && !present.has(copy.sources[0] ?? ''))
  const reason = 'its disk ran low, or the volume was removed by hand'
  const recorded = recordedBySource(view)
  return [
    ...goneBindings.map(({ name }): Op => ({ op: 'volume.forget', name })),
    ...missingCopies.flatMap((copy): Op[] => [
      { op: 'spare.forget', id: copy.id },
      ...(copy.retired?.diskBytes === undefined ? [] : [evictedEvent(copy, reason)]),
    ]),
    ...found.flatMap((volume) => foundOps(view, node, volume, { found, binding: recorded.get(volume.name) })),
  ]
}

/**
 * False if the volume exceeds the store's limits on paths. The node chooses such a volume itself, and it is deleted with its
 * slot.
 */
export function isRecordable(view: StoreView, { service: id, slot, path }: FoundVolume): boolean {
  const spec = view.spec(id, view.service(id)?.specVersion ?? 0)
  const count = spec === undefined || slot === 0 ? 0 : view.slotVolumes(scopedServiceOf(spec), slot).length
  return path.startsWith('/') && path.length <= imagePathLimits.chars && path.isWellFormed() && count < 4 * imagePathLimits.count
}

export function recordedBySource(view: StoreView): ReadonlyMap<string, VolumeBinding> {
  return new Map([...view.volumes(), ...view.automaticVolumes()].map((binding) => [sourceOf(binding.name), binding]))
}

/**
 * Records which tasks use a volume that the engine has. That updates its binding, brings a retired volume back into use, or
 * creates a binding for an unknown one.
 */
function foundOps(
  view: StoreView,
  node: string,
  volume: FoundVolume,
  { found, binding }: { readonly found: readonly FoundVolume[]; readonly binding: VolumeBinding | undefined },
): readonly Op[] {
  const { service: id, slot, path } = volume
  const ofSlot = tasksAt(view, id, slot, node).filter((task) => task.node === node)
  const users = ofSlot.filter((task) => !isTerminal(task.observed) && volume.users.includes(taskId(task)))
  const useOp = (name: string, tasks: readonly Task[]): Op => ({
    op: 'slotVolume.use',
    name,
    node,
    service: id,
    ...(volume.isAnonymous ? anonymousUseOf(view, tasks[0]) : { kind: 'image' }),
    tasks: tasks.map(taskId),
    isFound: true,
  })
  // Backups and moves look for a VOLUME only if the service is marked, and a task of 0.9.0 may have started without that mark.
  const unmarked = users.filter(({ specVersion }) => specVersion > (view.service(id)?.imageVolumesVersion ?? 0))
  const marks = volume.isAnonymous ? [] : unmarked.map(({ specVersion }): Op => ({ op: 'service.imageVolumes', id, specVersion }))
  if (binding !== undefined) {
    if (volumeOwnerOf(view, binding.name)?.node !== node) return []
    const hasChanged = users.some((task) => binding.automatic?.tasks.includes(taskId(task)) === false)
    return [...(binding.automatic?.kind === 'image' ? marks : []), ...(hasChanged ? [useOp(binding.name, users)] : [])]
  }
  const [copy] = retiredOn(view, node).filter(({ sources }) => sources[0] === volume.name)
  if (copy !== undefined) return users.length > 0 && !isGivenUp(view, copy) ? [useOp(copy.names[0] ?? '', users)] : []
  const name = nameOfFound(view, volume)
  if (name === undefined || occupantOf(view, node, volume.name) !== undefined || isReceiving(view, node)) return []
  // The host has joined again under another name.
  const stray = [...view.dataCopies()].find((each) => each.retired && each.sources[0] === volume.name && !nodeOfCopy(view, each))
  const forget: Op[] = stray === undefined ? [] : [{ op: 'spare.forget', id: stray.id }]
  const isNewest = !found.some(
    (other) => other.service === id && other.slot === slot && other.path === path && other.createdAtMs > volume.createdAtMs,
  )
  // Without a container, the newest volume is the one that the slot's tasks on this node have had.
  const earlier = isNewest && !volume.isAnonymous ? ofSlot.filter((task) => hasStarted(task) && isTerminal(task.observed)) : []
  return [...forget, ...marks, useOp(name, users.length > 0 ? users : earlier)]
}

/** Undefined for a volume of another cluster that shares the engine, and for one that only claims to be the service's. */
export function nameOfFound(view: StoreView, volume: FoundVolume): string | undefined {
  const { name, service: id, slot, path, isOurs } = volume
  const spec = view.spec(id, view.service(id)?.specVersion ?? 0)
  if (!isRecordable(view, volume) || (view.service(id) === undefined && !isOurs)) return undefined
  if (spec !== undefined && !mayBelongTo(spec, volume)) return undefined
  return slotBindingName({ path, volume: name, scopedService: spec ? scopedServiceOf(spec) : scopeOf(ownerOf(name)) + id, slot })
}

/** Records what an inspection has shown of a volume that is in use. */
export function inspectionOps(view: StoreView, binding: VolumeBinding, { state, database }: VolumeLook): readonly Op[] {
  const { name, automatic } = binding
  if (automatic === undefined || state === 'missing') return []
  const isEmpty = state === 'empty'
  const ops: Op[] = isEmpty === automatic.isEmpty ? [] : [{ op: 'slotVolume.looked', name, isEmpty }]
  return database !== undefined && isCandidate(view, binding) ? [...ops, { op: 'slotVolume.hold', name, hold: 'database' }] : ops
}

/**
 * True for a volume that does not tie its slot to its node yet, but would if it had a database. An outdated volume of the same
 * slot never does.
 */
export function isCandidate(view: StoreView, binding: VolumeBinding): boolean {
  const service = binding.automatic?.hold === 'none' ? view.service(binding.automatic.service) : undefined
  if (service === undefined || !mayHoldDatabase(view, binding)) return false
  const last = lastRunOf(view, service.id, slotOf(binding.name))
  const rivals = rivalsOf(view, service, binding)
  if (last === undefined) return currentAmong([binding, ...rivals]) === binding
  const isOfLastRun = binding.automatic?.tasks.includes(taskId(last)) === true
  return isOfLastRun || (rivals.length === 0 && last.node === volumeOwnerOf(view, binding.name)?.node)
}

/** Deletes a retired volume that is empty, and records the size of any other. Call it only once no container uses the volume. */
export function measuredOps(view: StoreView, node: string, copy: DataCopy, inspection: VolumeLook): readonly Op[] {
  const {
    id,
    names: [name = ''],
    nodeName,
    expiresAtMs,
  } = copy
  if (inspection.state !== 'data') return [dropOp(copy)]
  const { sizeBytes = 0, diskBytes = 0 } = inspection
  return [
    { op: 'retired.measured', id, node, sizeBytes, diskBytes },
    retiredEvent(view, { id, name, service: copy.retired?.service ?? '', nodeName, expires: expiresAtMs !== undefined }),
  ]
}
