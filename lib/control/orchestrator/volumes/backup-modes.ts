/**
 * Resolves the backup mode of each volume or host directory, which several services may mount with different settings. An
 * off-site backup can store the output of a `command`, `pause` the tasks while it reads, read the data `live`, or `skip` it. Data
 * is identified by its binding: the record of which node has it. A slot is one replica.
 */

import { type BackupMode, type MountBackup, mountBackupAt } from '../../../model/data/backup-mode.js'
import { storageLocationsOf } from '../../../model/data/storage-locations.js'
import { displaySourceOf, isPath, sourceOf } from '../../../model/data/volume.js'
import { resolveServiceSpec } from '../../../model/spec/resolve-service.js'
import type { Service } from '../../../model/spec/service.js'
import type { Task } from '../../../model/tasks/task.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import { scopedIn } from '../../../protocol/store/resources/namespace/queries.js'
import { stackKey } from '../../../protocol/store/resources/stack/rows.js'
import { closureOf, slotsWithData } from '../../../protocol/store/resources/transfer/queries.js'
import { locationsOfSlot } from '../../../protocol/store/resources/volume/locations.js'
import {
  boundVolumesOfTask,
  namespaceOfData,
  type SlotRef,
  slotsInUse,
  volumeOwnerOf,
} from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'

/** A service's choice of a mode, and the binding as that service names it. */
export interface BackupModeChoice {
  readonly service: Service
  readonly binding: string
  readonly setting: MountBackup
}

export interface DataMode {
  readonly mode: BackupMode
  /** Absent for the default. */
  readonly by?: BackupModeChoice
  /** Explains why a service does not get the mode that it asks for. */
  readonly conflict?: string
}

/** If services disagree, the mode that risks the least wins. */
const precedence: readonly BackupMode[] = ['command', 'pause', 'live', 'skip']

/** Returns a lookup by binding name. A service that names no mode accepts the choice of another. */
export function backupModesOf(view: StoreView): (binding: string) => DataMode {
  const rank = ({ setting }: BackupModeChoice): number => precedence.indexOf(setting.mode)
  const all = [...view.services()].flatMap((service) => choicesOf(view, service)).sort((a, b) => rank(a) - rank(b))
  const skipped = skippedWhileDown(view)
  return (name) => {
    if (all.length === 0 && skipped.size === 0) return { mode: 'pause' }
    // Directories that overlap share one archive, and therefore one mode.
    const names = isPath(name) ? closureOf(view, [name], volumeOwnerOf(view, name)?.node ?? '') : [name]
    const choices = all.filter(({ binding }) => names.includes(binding))
    const [by] = choices
    if (by === undefined) return { mode: names.every((each) => skipped.has(each)) ? 'skip' : 'pause' }
    const { mode } = by.setting
    const isSameData = (a: string, b: string) =>
      sourceOf(a) === sourceOf(b) && namespaceOfData(view, a) === namespaceOfData(view, b)
    // A command's output stands only for its own mount.
    const agreeing = mode === 'command' ? [by] : choices
    const other = names.find((each) => !agreeing.some(({ binding }) => isSameData(binding, each)))
    const data = displaySourceOf(by.binding)
    if (other !== undefined && mode !== 'pause')
      return { mode: 'pause', conflict: `${data} uses the backup mode pause, because it overlaps ${displaySourceOf(other)}` }
    const loser = choices.find(({ setting }) => setting.mode !== mode)
    if (loser === undefined) return { mode, by }
    const overruled = `${loser.service.spec.name} asks for ${loser.setting.mode}`
    return { mode, by, conflict: `${data} uses the backup mode ${mode} of ${by.service.spec.name}, although ${overruled}` }
  }
}

/**
 * The bindings that `compose down` has left without a service, and for which all their removed services chose `skip`. A service
 * without a mode prevents the skip, because it may have taken over the data from the one that skipped it. So does a backup command
 * of the stack, which may have dumped the skipped data and can no longer run.
 */
function skippedWhileDown(view: StoreView): ReadonlySet<string> {
  const all = [...view.retainedServices()]
  if (!all.some(({ removed }) => removed?.backupModes !== undefined)) return new Set()
  const skips = new Map<string, boolean>()
  const dumping = new Set(all.filter(({ removed }) => removed?.backupModes?.some(({ mode }) => mode === 'command')).map(stackKey))
  for (const retained of all) {
    const { removed } = retained
    if (removed === undefined) continue
    const { resolved } = resolveServiceSpec(removed)
    const spec = { ...resolved, task: { ...resolved.task, ...scopedIn(view, namespaceOf(retained)) } }
    for (let slot = 1; slot <= Math.max(1, spec.mode.replicas); slot++)
      for (const { target, data } of storageLocationsOf(spec, [], { service: '', slot })) {
        const mode = mountBackupAt(removed, target)?.mode
        if (data === undefined || namespaceOfData(view, data.name) !== namespaceOf(retained)) continue
        skips.set(data.name, mode === 'skip' && !dumping.has(stackKey(retained)) && skips.get(data.name) !== false)
      }
  }
  // A service that has taken over the data has not agreed to lose it.
  for (const slot of skips.size === 0 ? [] : slotsWithData(view))
    for (const name of boundVolumesOfTask(view, slot)) skips.delete(name)
  return new Set([...skips].flatMap(([name, isSkipped]) => (isSkipped ? name : [])))
}

/** The tasks in which a backup command runs or will run, including a failed one that has not been replaced. */
export function commandTasksOf(view: StoreView, { service, binding }: BackupModeChoice): readonly Task[] {
  if (service.stopped && view.runningOfService(service.id).size === 0) return []
  return [...view.tasksOfService(service.id)].filter(
    (task) => task.desired !== 'remove' && choicesOfSlot(view, service, task).some((each) => each.binding === binding),
  )
}

/** The bindings of a slot for which its service names a mode. A tenant has no say over the data of another namespace. */
function choicesOfSlot(
  view: StoreView,
  service: Service,
  { specVersion, slot }: Omit<SlotRef, 'service'>,
): readonly BackupModeChoice[] {
  return locationsOfSlot(view, { service: service.id, specVersion, slot }).flatMap(({ target, data }) => {
    const [setting, binding] = [mountBackupAt(service.spec, target), view.volume(data?.name ?? '')]
    // Backups leave out `automatic` bindings, which are a slot's own volumes that nobody has bound.
    if (setting === undefined || binding === undefined || binding.automatic !== undefined) return []
    return namespaceOfData(view, binding.name) === namespaceOf(service) ? { service, binding: binding.name, setting } : []
  })
}

export function choicesOf(view: StoreView, service: Service): readonly BackupModeChoice[] {
  if (service.spec.backupModes === undefined) return []
  const found = new Map<string, BackupModeChoice>()
  const add = (slot: number): boolean => {
    const { size } = found
    for (const each of choicesOfSlot(view, service, { specVersion: service.specVersion, slot }))
      found.set(`${each.binding}\n${each.setting.target}`, each)
    return found.size > size
  }
  // A service that was scaled down has no record of its former slots, but their bindings remain.
  for (let slot = 1; add(slot); slot++);
  for (const slot of slotsInUse(view, service)) add(slot)
  return [...found.values()]
}
