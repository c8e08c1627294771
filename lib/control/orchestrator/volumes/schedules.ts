/**
 * Derives the schedules and retention of volume snapshots (called copies here) from the services' `backup` settings, whether or
 * not a task runs. Data is named by its binding, the record of which node has a volume or directory. `before` is a command that
 * runs in the task ahead of a snapshot.
 */

import { defaultTimezone, nextCronMs } from '../../../model/apps/cron.js'
import { coversNames, isActive, sharesName, type Transfer } from '../../../model/data/transfer.js'
import { backupDefaults, type VolumeBackup } from '../../../model/data/volume-backup.js'
import type { Service } from '../../../model/spec/service.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import { isRehearsal } from '../../../protocol/store/resources/cluster/rebuild.js'
import { closureOf, copiesOf, newestGoodCopies, sourcesWithData } from '../../../protocol/store/resources/transfer/queries.js'
import { boundDataOfTask, type SlotRef, volumeOwnerOf } from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { isServing } from '../task-predicates.js'

/** The data of one slot (replica) on one node, which is copied together. */
export interface SlotSnapshotSchedule {
  readonly service: Service
  readonly backup: VolumeBackup
  readonly node: string
  readonly names: readonly string[]
}

/** A copy may begin this late, as after an election. */
const lateMs = 30_000

/** Schedules with more data come first, because their copies also serve the schedules that they cover. */
export function schedulesOf(view: StoreView): readonly SlotSnapshotSchedule[] {
  // A cluster that is only a test restore takes no scheduled snapshots.
  if (isRehearsal(view)) return []
  const all: SlotSnapshotSchedule[] = []
  for (const service of view.services()) if (service.spec.backup) all.push(...ofService(view, service, service.spec.backup))
  return all.sort((a, b) => b.names.length - a.names.length)
}

function ofService(view: StoreView, service: Service, backup: VolumeBackup): readonly SlotSnapshotSchedule[] {
  const { id, specVersion, parked = [] } = service
  const found = new Map<string, SlotSnapshotSchedule>()
  const add = (slot: SlotRef): boolean => {
    const { size } = found
    for (const node of new Set(boundDataOfTask(view, slot).flatMap(({ name }) => volumeOwnerOf(view, name)?.node ?? []))) {
      const names = copiedWith(view, { ...slot, node })
      found.set(names.join('\n'), { service, backup, node, names })
    }
    return found.size > size
  }
  // A service that was scaled down has no record of its former slots, but their bindings remain.
  for (let slot = 1; add({ service: id, specVersion, slot }); slot++);
  // Parked slots were scaled away, but keep their data.
  for (const { slot } of parked) add({ service: id, specVersion, slot })
  for (const task of view.tasksOfService(id)) if (task.desired === 'running') add(task)
  return [...found.values()].filter(({ names }) => sourcesWithData(view, names).length > 0)
}

/** The ordinary bindings that the slot writes on its node, and the paths that overlap them. */
export function copiedWith(view: StoreView, slot: SlotRef & Pick<Task, 'node'>): readonly string[] {
  const { node = '' } = slot
  const written = boundDataOfTask(view, slot).filter(
    ({ name, isWritten }) => isWritten && volumeOwnerOf(view, name)?.node === node && view.volume(name)?.automatic === undefined,
  )
  return closureOf(
    view,
    written.map(({ name }) => name),
    node,
  )
}

/** The task in which the schedule's `before` runs. */
export function servingTaskOf(view: StoreView, schedule: SlotSnapshotSchedule): Task | undefined {
  return [...view.tasksOfService(schedule.service.id)].find(
    (task) => isServing(task) && coversNames({ names: copiedWith(view, task) }, schedule),
  )
}

/**
 * The ids of the tasks whose `before` precedes a copy: one of each service that schedules the data and runs now.
 * @param share How much of a schedule's data the copy must hold. An off-site backup reads volumes of different modes separately.
 */
export function tasksToPrepare(
  view: StoreView,
  { names, task = '' }: Pick<Transfer, 'names' | 'task'>,
  share: 'all' | 'any' = 'all',
): readonly string[] {
  const schedules = schedulesOf(view).filter((schedule) => (share === 'all' ? coversNames : sharesName)({ names }, schedule))
  const tasks = [view.taskById(task), ...schedules.map((schedule) => servingTaskOf(view, schedule))]
  return [...new Map(tasks.flatMap((each) => (each && isServing(each) ? [[each.service, taskId(each)] as const] : []))).values()]
}

/** The largest `keep` among the data's schedules. Data that has lost its schedule keeps its last retention. */
export function keepOf(view: StoreView, names: readonly string[]): number {
  const schedules = schedulesOf(view)
  const ofName = (name: string): readonly number[] => {
    const own = schedules.filter((schedule) => sharesName(schedule, { names: [name] }))
    if (own.length > 0) return own.map(({ backup }) => backup.keep ?? backupDefaults.keep)
    const copies = copiesOf(view, name)
    return [copies[0]?.keep ?? Math.max(backupDefaults.keep, copies.length)]
  }
  return Math.max(1, ...names.flatMap(ofName))
}

/** By binding, a schedule whose time has passed without a copy that can be restored. */
export function overdueCopies(view: StoreView, wallMs: number): ReadonlyMap<string, SlotSnapshotSchedule> {
  const overdue = new Map<string, SlotSnapshotSchedule>()
  const newest = newestGoodCopies(view)
  const running = [...view.transfers()].filter((each) => each.keep !== undefined && isActive(each))
  for (const schedule of schedulesOf(view))
    for (const name of schedule.names) {
      const copiedAtMs = newest.get(name)?.atMs ?? schedule.service.createdAtMs
      // A large copy takes long, so it has until the schedule's next time. Later attempts get no such time. The schedule may be
      // only as old as the service's last change.
      const sinceMs = running.some(({ names }) => names.includes(name))
        ? dueAfter(schedule, Math.max(copiedAtMs, schedule.service.updatedAtMs))
        : copiedAtMs
      if (sinceMs <= wallMs && wallMs >= dueAfter(schedule, sinceMs) + lateMs) overdue.set(name, schedule)
    }
  return overdue
}

/** The planner runs at every change, and reading a cron expression takes a tenth of a millisecond. */
const dueTimes = new WeakMap<VolumeBackup, Map<number, number>>()

/** Infinity if the schedule has no further time. */
export function dueAfter({ backup }: SlotSnapshotSchedule, lastMs: number): number {
  const known = dueTimes.get(backup) ?? new Map<number, number>()
  if (known.size > 1_000) known.clear()
  const dueMs =
    known.get(lastMs) ?? nextCronMs(backup.cron, backup.timezone ?? defaultTimezone, lastMs) ?? Number.POSITIVE_INFINITY
  dueTimes.set(backup, known.set(lastMs, dueMs))
  return dueMs
}
