/**
 * Finds the node for a task whose data has no binding yet, but belongs with data that has one. A binding records which node has a
 * volume or host path. Data belongs together if some service mounts both volumes (they are "tied"), or if another service uses
 * the same host path. Pure.
 *
 * A path's binding is named `PATH@SERVICE.SLOT`, where the slot is the replica number. `keyOf` drops the service from that name,
 * so bindings with equal keys mean the same data.
 */

import { boundVolumesOf, isPath, keyOf } from '../model/data/volume.js'
import { meetsConstraints } from '../model/spec/constraints.js'
import {
  boundVolumesOfTask,
  dataOfTask,
  type SlotRef,
  type VolumeOwner,
  volumeOwnerOf,
} from '../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../protocol/store/view.js'

interface Index {
  readonly version: number
  /** The names of the bound paths, by `keyOf`. */
  readonly paths: ReadonlyMap<string, readonly string[]>
  /** The bound paths of the slots above 1, by `keyOf` of slot 1. */
  readonly later: ReadonlySet<string>
  /** The services with several mounts, which may tie volumes together. */
  readonly tying: readonly Omit<SlotRef, 'slot'>[]
}

const indexes = new WeakMap<StoreView, Index>()

function indexOf(view: StoreView): Index {
  const known = indexes.get(view)
  if (known?.version === view.version) return known
  const paths = new Map<string, string[]>()
  for (const { name } of view.volumes()) if (isPath(name)) paths.set(keyOf(name), [...(paths.get(keyOf(name)) ?? []), name])
  const tying = [...view.services()]
    .filter(({ spec }) => (spec.task.mounts?.length ?? 0) > 1)
    .map(({ id, specVersion }) => ({ service: id, specVersion }))
  const later = new Set([...paths.keys()].filter((key) => !key.endsWith('.1')).map(inFirstSlot))
  const index = { version: view.version, paths, later, tying }
  indexes.set(view, index)
  return index
}

/**
 * The bindings that the same slot of any service has for a path. If a service no longer has its slot 1, the binding of its lowest
 * slot comes first, because slot 1's data is out of date.
 */
export function bindingsOfPath(view: StoreView, name: string): readonly string[] {
  const { paths, later } = indexOf(view)
  const key = keyOf(name)
  return [...(later.has(key) ? standInsFor(view, name) : []), ...(paths.get(key) ?? [])]
}

/** The binding of the lowest slot of each other service that writes this path. Empty if one of them has its slot 1. */
function standInsFor(view: StoreView, name: string): readonly string[] {
  const isSamePath = (other: string): boolean => inFirstSlot(other) !== name && keyOf(inFirstSlot(other)) === keyOf(name)
  const lowest = [...view.services()].flatMap(({ id: service, specVersion, spec, parked }) => {
    if (spec.task.mounts === undefined) return []
    const slots = [...view.tasksOfService(service)].flatMap(({ slot, desired }) => (desired === 'remove' ? [] : slot))
    // A service without tasks falls back on `parked`, which lists the slots that were scaled away with their data kept.
    const [slot = parked?.[0]?.slot ?? 1] = slots.sort((a, b) => a - b)
    return boundVolumesOfTask(view, { service, specVersion, slot }).filter((each) => isSamePath(each) && view.volume(each))
  })
  return lowest.some((each) => each.endsWith('.1')) ? [] : lowest
}

function inFirstSlot(name: string): string {
  return name.replace(/\.\d+$/, '.1')
}

/** Adds to `names` every set that has a name in common with them, directly or through other sets. */
export function tiedTo(names: Iterable<string>, sets: readonly (readonly string[])[]): ReadonlySet<string> {
  const tied = new Set(names)
  for (const name of tied) for (const set of sets) if (set.includes(name)) for (const other of set) tied.add(other)
  return tied
}

/** The task's named volumes, and those that some service mounts together with them. */
export function tiedVolumes(view: StoreView, task: SlotRef): ReadonlySet<string> {
  const own = dataOfTask(view, task).flatMap(({ name }) => (isPath(name) ? [] : [name]))
  if (own.length === 0) return new Set()
  const sets = indexOf(view).tying.flatMap(({ service, specVersion }) => {
    const spec = view.spec(service, specVersion)
    const slots = task.slot > 1 && task.slot <= (spec?.mode.replicas ?? 0) ? [1, task.slot] : [1]
    return spec === undefined ? [] : slots.map((slot) => boundVolumesOf(spec, service, slot))
  })
  return tiedTo(own, sets)
}

/**
 * The owner node of a tied volume, or of the same path in another service. A node that the task's constraints exclude is passed over.
 * @param claimed The owner nodes that the view does not show yet, by `keyOf`.
 */
export function neighbourOf(view: StoreView, task: SlotRef, claimed?: ReadonlyMap<string, VolumeOwner>): VolumeOwner | undefined {
  const data = dataOfTask(view, task)
  if (data.length === 0) return undefined
  const paths = data.filter(({ name }) => isPath(name))
  const owners = [
    ...[...tiedVolumes(view, task)].flatMap((name) => volumeOwnerOf(view, name) ?? claimed?.get(name) ?? []),
    ...paths.flatMap(({ name }) => bindingsOfPath(view, name).flatMap((each) => volumeOwnerOf(view, each) ?? [])),
    ...paths.flatMap(({ name }) => claimed?.get(keyOf(name)) ?? []),
  ]
  const constraints = view.spec(task.service, task.specVersion)?.placement.constraints ?? []
  return owners.find((owner) => {
    const node = view.node(owner.node)
    return node === undefined ? constraints.length === 0 : meetsConstraints(node, constraints)
  })
}
