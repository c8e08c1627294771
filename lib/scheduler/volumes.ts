/**
 * Places the tasks that have volumes or created host paths: each goes to the node that has its data. A binding records that node,
 * the owner. Data without a binding is bound to the node on which its first task is placed. Volumes are "tied" if some service
 * mounts them together, so that they must share a node. Pure.
 */

import { keyOf } from '../model/data/volume.js'
import { modeOfService } from '../model/stacks/stack-mode.js'
import type { Task } from '../model/tasks/task.js'
import { placementHold } from '../protocol/store/resources/stack/queries.js'
import { transferHolding } from '../protocol/store/resources/transfer/queries.js'
import {
  boundVolumesOfTask,
  followsData,
  type VolumeOwner,
  volumeOwnerOf,
  volumeOwnersOfTask,
} from '../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../protocol/store/view.js'
import { groupKeyOf, type TaskGroup } from './groups.js'
import { neighbourOf, tiedVolumes } from './neighbours.js'
import type { PlacementStep } from './step.js'

/** The key of the report that explains a pending task. Slots with different volumes wait for different reasons. */
export function reportKeyOf(view: StoreView, task: Task): string {
  return keyWith(groupKeyOf(task), volumeOwnersFor(view, task))
}

/** The owner nodes that decide where a task runs: those of its own bindings, or else that of a tied volume or a shared path. */
export function volumeOwnersFor(view: StoreView, task: Task): readonly VolumeOwner[] {
  const own = volumeOwnersOfTask(view, task)
  return own.length > 0 ? own : [neighbourOf(view, task) ?? []].flat()
}

function keyWith(groupKey: string, owners: readonly VolumeOwner[]): string {
  return [groupKey, ...owners.map(({ volume }) => volume)].join(' ')
}

/**
 * Splits each group of pending tasks by the nodes that own their volumes, and passes the parts to `place`. One instance serves
 * one scheduling pass.
 */
export class VolumePlacer {
  readonly #view: StoreView
  readonly #place: (group: TaskGroup) => PlacementStep
  /**
   * The volumes that this pass has bound, by name and by `keyOf`, which is equal for services that use the same host path. The
   * view shows them only after the assignments are applied.
   */
  readonly #claimed = new Map<string, VolumeOwner>()

  constructor(view: StoreView, place: (group: TaskGroup) => PlacementStep) {
    this.#view = view
    this.#place = place
  }

  *place(inputGroup: TaskGroup): Generator<PlacementStep, void> {
    // Leave out the tasks that wait for disaster recovery (a rebuild), or for the node or project files of their Compose stack.
    const isDue = (task: Task | undefined): boolean => task === undefined || placementHold(this.#view, task) === undefined
    const mayBeHeld = this.#view.cluster?.rebuild !== undefined || modeOfService(inputGroup.spec) === 'compose'
    const all = mayBeHeld ? { ...inputGroup, tasks: inputGroup.tasks.filter((each) => isDue(this.#view.task(each))) } : inputGroup
    if (all.tasks.length === 0) return
    // No volume or path decides where this service runs.
    if (!followsData(this.#view, all.service, all.spec)) return yield this.#place(all)
    // Leave out the tasks that a move or restore of their data holds back.
    const isFree = (task: Task | undefined): boolean => task === undefined || transferHolding(this.#view, task) === undefined
    const group = { ...all, tasks: all.tasks.filter((handle) => isFree(this.#view.task(handle))) }
    const unbound = yield* this.#placeBound(group)
    if (unbound.length === 0) return
    // Volume names may depend on the slot (replica number). Comparing slots 1 and 2 shows whether they share an unbound volume.
    const ofFirstSlot = tiedVolumes(this.#view, { ...group, slot: 1 })
    const isShared = [...tiedVolumes(this.#view, { ...group, slot: 2 })].some(
      (name) => ofFirstSlot.has(name) && this.#mayBind(name),
    )
    // If the slots share a volume, the first task chooses the node for all.
    yield this.#placeAndClaim({ ...group, tasks: isShared ? unbound.slice(0, 1) : unbound })
    const free = isShared ? yield* this.#placeBound({ ...group, tasks: unbound.slice(1) }) : []
    // A volume may be tied to only some of the slots.
    if (free.length > 0 && this.#ownersOf(unbound[0] as number).length > 0) yield this.#placeAndClaim({ ...group, tasks: free })
  }

  /** Places the tasks that have a bound volume, and returns the others. */
  *#placeBound(group: TaskGroup): Generator<PlacementStep, readonly number[]> {
    const parts = new Map<string, number[]>()
    for (const handle of group.tasks) {
      const key = keyWith(group.key, this.#ownersOf(handle))
      if (!parts.has(key)) parts.set(key, [])
      parts.get(key)?.push(handle)
    }
    for (const [key, tasks] of parts)
      if (key !== group.key) yield this.#placeAndClaim({ ...group, key, tasks, owners: this.#ownersOf(tasks[0] as number) })
    // The tasks just placed may have bound a volume that the remaining tasks share.
    const rest = parts.get(group.key) ?? []
    return rest.length === group.tasks.length ? rest : yield* this.#placeBound({ ...group, tasks: rest })
  }

  #placeAndClaim(group: TaskGroup): PlacementStep {
    const step = this.#place(group)
    for (const op of step.ops) {
      if (op.op !== 'tasks.assign') continue
      for (const [index, node] of op.nodes.entries()) {
        const nodeName = this.#view.node(node)?.name ?? node
        for (const volume of this.#volumesOf(op.tasks[index] as number))
          if (this.#mayBind(volume)) for (const key of [volume, keyOf(volume)]) this.#claimed.set(key, { volume, node, nodeName })
      }
    }
    return step
  }

  #mayBind(volume: string): boolean {
    return this.#view.volume(volume) === undefined
  }

  #ownersOf(handle: number): readonly VolumeOwner[] {
    const own = this.#volumesOf(handle).flatMap((volume) => volumeOwnerOf(this.#view, volume) ?? this.#claimed.get(volume) ?? [])
    const task = this.#view.task(handle)
    return own.length > 0 || task === undefined ? own : [neighbourOf(this.#view, task, this.#claimed) ?? []].flat()
  }

  #volumesOf(handle: number): readonly string[] {
    const task = this.#view.task(handle)
    return task === undefined ? [] : boundVolumesOfTask(this.#view, task)
  }
}
