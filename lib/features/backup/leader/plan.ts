/**
 * Decides which data an off-site backup saves, and which tasks it pauses. Each volume or directory is named by its binding, the
 * record of which node has it. Its backup mode is `pause` (pause the writers for a snapshot), `live` (read it while in use),
 * `command` (store a command's output) or `skip`.
 */

import {
  type BackupModeChoice,
  backupModesOf,
  choicesOf,
  commandTasksOf,
  type DataMode,
} from '../../../control/orchestrator/volumes/backup-modes.js'
import { leftOverData } from '../../../control/orchestrator/volumes/left-over.js'
import { isCopyPath } from '../../../model/data/files.js'
import { checksumOfOutput, knownBackups, newestHolders } from '../../../model/data/known-backups.js'
import { isWithin } from '../../../model/data/transfer.js'
import { isPath, sourceOf, unscopedData } from '../../../model/data/volume.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { inNamespace, qualifiedName } from '../../../model/tenants/namespace.js'
import type { RunBinding } from '../../../protocol/contract/data/off-site.js'
import { closureOf, slotsWithData, sourcesWithData, tasksWithData } from '../../../protocol/store/resources/transfer/queries.js'
import {
  boundVolumesOfTask,
  dataOfTask,
  namespaceOfData,
  volumeOwnerOf,
} from '../../../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { errexitAdvice, ignoresFailures } from './script-risks.js'

/**
 * Whether a backup must include this data. An uploaded folder that no task has changed is skipped while its node is not ready,
 * because the cluster state has its files.
 */
export function isSaved(view: StoreView, name: string, modeOf = backupModesOf(view)): boolean {
  if (modeOf(name).mode === 'skip') return false
  // Of the volumes that skein bound automatically, only a database is worth a pause that nobody has asked for.
  if ((view.volume(name)?.automatic?.hold ?? 'database') !== 'database') return false
  // Data that is still awaiting a restore counts as required. Otherwise a backup without it would be complete, and retention
  // would delete the backups that have it.
  if (view.volume(name)?.awaits === 'restore') return true
  const owner = volumeOwnerOf(view, name)
  if (owner === undefined || sourcesWithData(view, [name]).length === 0) return false
  return view.volume(name)?.isUnchanged !== true || view.node(owner.node)?.state === 'ready'
}

/** The names of the bindings that a backup must include. Left-over data belonged to a removed replica of a restored cluster. */
export function savedBindings(view: StoreView): readonly string[] {
  const [leftOver, modeOf] = [leftOverData(view), backupModesOf(view)]
  return [...view.volumes(), ...view.automaticVolumes()]
    .map(({ name }) => name)
    .filter((name) => isSaved(view, name, modeOf) && !leftOver.has(name))
}

/**
 * The `live` or `command` setting by which the data is read without a pause now, if any. A replica that sleeps, is stopped or was
 * scaled away has no task to run its command, which would fail every backup. So its files are read instead, unless the command
 * may dump data that is stored elsewhere.
 */
function unpausedBy(view: StoreView, { mode, by }: DataMode): BackupModeChoice | undefined {
  if (by === undefined || mode !== 'command') return mode === 'live' ? by : undefined
  const mayBeDump = by.setting.file !== undefined || by.service.spec.backupModes?.some((each) => each.mode === 'skip')
  const isAtRest =
    commandTasksOf(view, by).length === 0 && writersOf(view, [by.binding]).every(({ observed }) => isTerminal(observed))
  return isAtRest && !mayBeDump ? undefined : by
}

/**
 * Selects from `group` (bindings that share a task or overlap) those that are read in the same way as `name`. `choice` is their
 * `live` or `command` setting. Without one, they are captured at the same point in time.
 */
export function readingOf(view: StoreView, name: string, group: readonly string[]) {
  const modeOf = backupModesOf(view)
  const choice = unpausedBy(view, modeOf(name))
  return { choice, names: group.filter((each) => unpausedBy(view, modeOf(each)) === choice) }
}

/**
 * The checksums of the command outputs that backups of these bindings' files do not replace, because the command's service is
 * stopped or removed. If a service writes the data without a backup command, its files are what the user wants saved.
 */
export function neededOutputs(view: StoreView, names: readonly string[]): readonly number[] {
  const modeOf = backupModesOf(view)
  const recorded = new Set(knownBackups(view.backupHistory()).flatMap(({ saved }) => saved))
  return names.flatMap((binding) => {
    const checksum = checksumOfOutput({ binding })
    return recorded.has(checksum) && (modeOf(binding).mode === 'command' || writersOf(view, [binding]).length === 0)
      ? checksum
      : []
  })
}

/** For an archive of a binding's files. The warning is stored with the archive, so that a restore shows it too. */
export function lastOutputWarnings(view: StoreView, name: string): readonly string[] {
  return newestHolders(knownBackups(view.backupHistory()), neededOutputs(view, [name])).map(
    ({ run }) =>
      `this backup has only the files of ${unscopedData(name)}; if its backup command saved data from elsewhere, restore that with --run ${run}`,
  )
}

/** The bindings and mounts that have the mode `skip`. */
export function skippedData(view: StoreView): readonly string[] {
  const modeOf = backupModesOf(view)
  const names = Array.from(view.volumes(), ({ name }) => name).filter((name) => modeOf(name).mode === 'skip')
  const unbound = [...view.services()].flatMap((service) =>
    (service.spec.backupModes ?? [])
      .filter((setting) => setting.mode === 'skip' && !choicesOf(view, service).some((each) => each.setting === setting))
      .map(({ target }) => `${target} of ${qualifiedName(service, service.spec.name)}`),
  )
  return [...describeBindings(view, names).map((each) => qualifiedName(each, each.name)), ...unbound]
}

/** Names the data that is not read in the mode that a service asks for, and the scripts that hide a failure. */
export function modeWarnings(view: StoreView, names: readonly string[]): readonly string[] {
  const warnings = names.map(backupModesOf(view)).flatMap((found) => {
    const { mode, by, conflict = [] } = found
    if (mode !== 'command' || by === undefined || unpausedBy(view, found)) return conflict
    return `no task uses ${unscopedData(by.binding)}, so its files are backed up instead of the output of its backup command`
  })
  const scripts = carelessScripts(view, names).map(
    ({ binding }) =>
      `the backup script of ${unscopedData(binding)} continues after a failed command, so a partial dump counts as complete; ${errexitAdvice}`,
  )
  return [...new Set([...warnings, ...scripts])]
}

/** The backup commands in effect for these bindings that hide a failure. */
export function carelessScripts(view: StoreView, names: readonly string[]): readonly BackupModeChoice[] {
  const choices = names.map(backupModesOf(view)).flatMap(({ mode, by }) => (mode === 'command' && by) || [])
  return choices.filter(({ setting }) => ignoresFailures(setting.command ?? []))
}

/**
 * Describes bindings for the backup's manifest. `heldBy` names the outermost directory on the same node whose archive contains
 * this one too.
 */
export function describeBindings(view: StoreView, names: readonly string[]): readonly RunBinding[] {
  const users = new Map(names.map((name) => [name, new Set<string>()]))
  for (const slot of slotsWithData(view))
    for (const name of boundVolumesOfTask(view, slot)) users.get(name)?.add(view.spec(slot.service, slot.specVersion)?.name ?? '')
  const outermostFirst = names.filter(isPath).sort((a, b) => sourceOf(a).length - sourceOf(b).length)
  return names.map((binding) => {
    const { node, nodeName = '' } = volumeOwnerOf(view, binding) ?? {}
    const holds = (other: string) => volumeOwnerOf(view, other)?.node === node && isWithin(sourceOf(binding), sourceOf(other))
    const heldBy = (isPath(binding) && outermostFirst.find(holds)) || binding
    return {
      binding,
      ...inNamespace(namespaceOfData(view, binding)),
      name: unscopedData(binding),
      kind: isCopyPath(binding) ? 'sent-folder' : isPath(sourceOf(binding)) ? 'directory' : 'volume',
      nodeName,
      services: [...(users.get(binding) ?? [])].sort(),
      ...(heldBy !== binding && { heldBy }),
      ...(view.volume(binding)?.isUnchanged && { isUnchanged: true }),
    }
  })
}

/** The tasks that write the data, also those that have ended. */
export function writersOf(view: StoreView, names: readonly string[]): readonly Task[] {
  const writes = (task: Task): boolean => {
    const written = dataOfTask(view, task).flatMap(({ name, isWritten }) => (isWritten ? name : []))
    return closureOf(view, written, task.node ?? '').some((name) => names.includes(name))
  }
  return tasksWithData(view, names).filter(writes)
}

export function pausedTasks(view: StoreView, names: readonly string[]): readonly string[] {
  const modeOf = backupModesOf(view)
  const paused = names.filter((name) => modeOf(name).mode === 'pause')
  const tasks = writersOf(view, paused).filter(({ observed }) => !isTerminal(observed))
  const nameOf = ({ service: id, slot }: Task, service = view.service(id)) =>
    service ? `${qualifiedName(service, service.spec.name)}.${slot}` : []
  return [...new Set(tasks.flatMap((task) => nameOf(task)))].sort()
}
