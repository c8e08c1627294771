/**
 * Store queries about which tasks use a slot volume: one that skein creates for an image's VOLUME or an anonymous mount, and
 * tracks for each replica slot. Slot 0 stands for a global service.
 */

import { isMeantToRun, nodeIsGone } from '../../../control/orchestrator/task-predicates.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { slotVolumeOf } from '../../../model/data/slot-volume.js'
import { mountAround, type VolumeBinding } from '../../../model/data/volume.js'
import type { Service } from '../../../model/spec/service.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { hasReason } from '../../../model/tasks/task-status.js'
import { volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import { movableVolumesOfTask, pathOf, slotVolumesOf } from '../../../protocol/store/resources/volume/slot-queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { SlotVolume } from '../../../runtime/drivers/engine-store.js'

/** True if the volume's slot is gone. A restored service has no tasks at first, but its slots will come. */
export function hasLostItsSlot(view: StoreView, { service: id, slot, path }: Omit<SlotVolume, 'name'>): boolean {
  const service = view.service(id)
  const mode = service && view.spec(id, service.specVersion)?.mode
  if (service === undefined || mode === undefined) return true
  // To the user, a VOLUME nested in a named volume is part of that volume, which outlasts its slot.
  if (path !== undefined && mountAround(path, service.spec.task.mounts) !== undefined) return false
  // A parked slot has been scaled away, but keeps its data. Old releases parked none, so services at zero replicas
  // and autoscaled services keep all their data.
  if (mode.replicas === 0 || service.autoscaled !== undefined || service.parked?.some((each) => each.slot === slot)) return false
  if (mode.isGlobal || [...view.tasksOfSlot(id, slot)].some(({ desired }) => desired !== 'remove')) return false
  if (slot > mode.replicas) return true
  const remaining = [...view.tasksOfService(id)].filter(({ desired }) => desired !== 'remove')
  return new Set(remaining.map((task) => task.slot)).size >= mode.replicas
}

export function slotOf(name: string): number {
  return slotVolumeOf(name)?.slot ?? 0
}

/** The tasks of a slot. For slot 0, those of the global service on the node. */
export function tasksAt(view: StoreView, service: string, slot: number, node: string): readonly Task[] {
  return slot === 0
    ? [...view.tasksOfNode(node)].filter((task) => task.service === service)
    : [...view.tasksOfSlot(service, slot)]
}

/** The other recorded volumes of the same slot and path. */
export function rivalsOf(view: StoreView, service: Service, { name }: VolumeBinding): readonly VolumeBinding[] {
  const isRival = (other: string): boolean =>
    other !== name &&
    pathOf(other) === pathOf(name) &&
    (slotOf(name) > 0 || volumeOwnerOf(view, other)?.node === volumeOwnerOf(view, name)?.node)
  return slotVolumesOf(view, service, slotOf(name)).filter((other) => isRival(other.name))
}

export function usersOf(view: StoreView, { automatic }: VolumeBinding): readonly Task[] {
  return automatic?.tasks.flatMap((id) => view.taskById(id) ?? []) ?? []
}

/** False once the task has ended, or was given up together with its node. */
export function mayStillWrite(view: StoreView, task: Task): boolean {
  return !isTerminal(task.observed) && (isMeantToRun(task) || !nodeIsGone(view, task))
}

export function hasStarted(task: Task): boolean {
  if (task.observed === 'starting' || task.observed === 'running' || task.observed === 'complete') return true
  return isTerminal(task.observed) && task.exitCode !== undefined && !hasReason(task, 'never-started')
}

/** True if the task runs, and is not about to stop. */
export function isActivelyRunning(view: StoreView, task: Task): boolean {
  return hasStarted(task) && !isTerminal(task.observed) && isMeantToRun(task) && !nodeIsGone(view, task)
}

/** When a task last used the volume. Infinite while one is running. */
export function lastUseOf(view: StoreView, binding: VolumeBinding): number {
  const ends = usersOf(view, binding).map((task) => {
    if (isActivelyRunning(view, task)) return Number.POSITIVE_INFINITY
    return hasStarted(task) ? task.observedAtMs : 0
  })
  return Math.max(binding.automatic?.usedAtMs ?? 0, ...ends)
}

export function isSkipped({ spec }: Service, path: string): boolean {
  return mountBackupAt(spec, path)?.mode === 'skip'
}

/** True for a service with at most one replica that is neither global nor a job. */
export function isSingleReplica(view: StoreView, { id, specVersion, spec }: Service): boolean {
  const mode = view.spec(id, specVersion)?.mode
  return mode !== undefined && !mode.isGlobal && mode.job === undefined && (spec.autoscale?.max ?? mode.replicas) <= 1
}

/** True if the service's next task mounts the volume, and if no mount around it carries its data. */
export function isMountedNext(view: StoreView, { id, specVersion }: Service, { name }: VolumeBinding): boolean {
  return movableVolumesOfTask(view, { service: id, specVersion, slot: slotOf(name) }).some((each) => each.name === name)
}

/** True if a database's marker file in this volume keeps its task on its node. */
export function mayHoldDatabase(view: StoreView, binding: VolumeBinding): boolean {
  const service = binding.automatic?.kind === 'image' ? view.service(binding.automatic.service) : undefined
  if (service === undefined || !isSingleReplica(view, service)) return false
  return !isSkipped(service, pathOf(binding.name)) && isMountedNext(view, service, binding)
}
