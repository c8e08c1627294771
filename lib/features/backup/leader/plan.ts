/** Finds what a run saves, pauses and leaves out. Pure. */
import {
  backupModesOf,
  choicesOf,
  commandTasksOf,
  type DataMode,
  type ModeChoice,
} from '../../../control/orchestrator/volumes/backup-modes.js'
import { leftOverData } from '../../../control/orchestrator/volumes/left-over.js'
import { mountBackupAt } from '../../../model/data/backup-mode.js'
import { isCopyPath } from '../../../model/data/files.js'
import type { Mount } from '../../../model/data/mount.js'
import { isWithin } from '../../../model/data/transfer.js'
import { dataOf, imagePathsOf, isOnNodeDisk, isPath, mountAround, sourceOf, unscopedData } from '../../../model/data/volume.js'
import type { Service } from '../../../model/spec/service.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { inNamespace, qualifiedName } from '../../../model/tenants/namespace.js'
import type { LeftOut, RunBinding } from '../../../protocol/contract/data/off-site.js'
import { closureOf, slotsWithData, sourcesWithData, tasksWithData } from '../../../protocol/store/nouns/transfer/queries.js'
import { boundVolumesOfTask, dataOfTask, homeOf, namespaceOfData } from '../../../protocol/store/nouns/volume/queries.js'
import type { View } from '../../../protocol/store/view.js'

/** A sent folder that no task has changed is lost with its node at no cost, because the state holds its files. */
export function isSaved(view: View, name: string, modeOf = backupModesOf(view)): boolean {
  if (modeOf(name).mode === 'skip') return false
  // Data that a restore has yet to bring is missed. Otherwise a run without it would push out the runs that have it.
  if (view.volume(name)?.awaits === 'restore') return true
  const home = homeOf(view, name)
  if (home === undefined || sourcesWithData(view, [name]).length === 0) return false
  return view.volume(name)?.isUnchanged !== true || view.node(home.node)?.state === 'ready'
}

export function savedBindings(view: View): readonly string[] {
  const [leftOver, modeOf] = [leftOverData(view), backupModesOf(view)]
  return Array.from(view.volumes(), ({ name }) => name).filter((name) => isSaved(view, name, modeOf) && !leftOver.has(name))
}

/**
 * The choice by which the data is read without a pause now, if any. A slot that sleeps or was scaled away has no task for its
 * command, and would fail every backup. So its files are read instead, unless the command may dump data that lies elsewhere.
 */
function unpausedBy(view: View, { mode, by }: DataMode): ModeChoice | undefined {
  if (by === undefined || mode !== 'command') return mode === 'live' ? by : undefined
  const mayBeDump = by.setting.file !== undefined || by.service.spec.backupModes?.some((each) => each.mode === 'skip')
  const isAtRest =
    commandTasksOf(view, by).length === 0 && writersOf(view, [by.binding]).every(({ observed }) => isTerminal(observed))
  return isAtRest && !mayBeDump ? undefined : by
}

/** The bindings of a group that are read together with `name`. Without a `choice`, they come from one moment. */
export function readingOf(view: View, name: string, group: readonly string[]) {
  const modeOf = backupModesOf(view)
  const choice = unpausedBy(view, modeOf(name))
  return { choice, names: group.filter((each) => unpausedBy(view, modeOf(each)) === choice) }
}

/** The bindings and mounts that have the mode `skip`. */
export function skippedData(view: View): readonly string[] {
  const modeOf = backupModesOf(view)
  const names = Array.from(view.volumes(), ({ name }) => name).filter((name) => modeOf(name).mode === 'skip')
  const unbound = [...view.services()].flatMap((service) =>
    (service.spec.backupModes ?? [])
      .filter((setting) => setting.mode === 'skip' && !choicesOf(view, service).some((each) => each.setting === setting))
      .map(({ target }) => `${target} of ${qualifiedName(service, service.spec.name)}`),
  )
  return [...describeBindings(view, names).map((each) => qualifiedName(each, each.name)), ...unbound]
}

/** Names the data that is not read in the mode that a service asks for. */
export function modeWarnings(view: View, names: readonly string[]): readonly string[] {
  const warnings = names.map(backupModesOf(view)).flatMap((found) => {
    const { mode, by, conflict = [] } = found
    if (mode !== 'command' || by === undefined || unpausedBy(view, found)) return conflict
    return `no task uses ${unscopedData(by.binding)}, so its files are backed up instead of the output of its backup command`
  })
  return [...new Set(warnings)]
}

export function describeBindings(view: View, names: readonly string[]): readonly RunBinding[] {
  const users = new Map(names.map((name) => [name, new Set<string>()]))
  for (const slot of slotsWithData(view))
    for (const name of boundVolumesOfTask(view, slot)) users.get(name)?.add(view.spec(slot.service, slot.specVersion)?.name ?? '')
  const outermostFirst = names.filter(isPath).sort((a, b) => sourceOf(a).length - sourceOf(b).length)
  return names.map((binding) => {
    const { node, nodeName = '' } = homeOf(view, binding) ?? {}
    const holds = (other: string) => homeOf(view, other)?.node === node && isWithin(sourceOf(binding), sourceOf(other))
    const heldBy = (isPath(binding) && outermostFirst.find(holds)) || binding
    return {
      binding,
      ...inNamespace(namespaceOfData(view, binding)),
      name: unscopedData(binding),
      kind: isCopyPath(binding) ? 'sent-folder' : isPath(binding) ? 'directory' : 'volume',
      nodeName,
      services: [...(users.get(binding) ?? [])].sort(),
      ...(heldBy !== binding && { heldBy }),
      ...(view.volume(binding)?.isUnchanged && { isUnchanged: true }),
    }
  })
}

/** The tasks that write the data, also those that have ended. */
export function writersOf(view: View, names: readonly string[]): readonly Task[] {
  const writes = (task: Task): boolean => {
    const written = dataOfTask(view, task).flatMap(({ name, isWritten }) => (isWritten ? name : []))
    return closureOf(view, written, task.node ?? '').some((name) => names.includes(name))
  }
  return tasksWithData(view, names).filter(writes)
}

export function pausedTasks(view: View, names: readonly string[]): readonly string[] {
  const modeOf = backupModesOf(view)
  const paused = names.filter((name) => modeOf(name).mode === 'pause')
  const tasks = writersOf(view, paused).filter(({ observed }) => !isTerminal(observed))
  const nameOf = ({ service: id, slot }: Task, service = view.service(id)) =>
    service ? `${qualifiedName(service, service.spec.name)}.${slot}` : []
  return [...new Set(tasks.flatMap((task) => nameOf(task)))].sort()
}

/** @param imagePaths The VOLUME paths of a service's image, for which its nodes have volumes. */
export function leftOutMounts(view: View, imagePaths: (service: Service) => readonly string[]): readonly LeftOut[] {
  return [...view.services()].flatMap((service) => {
    const { name, task } = service.spec
    const found = new Map<string, Pick<LeftOut, 'why' | 'cure'>>()
    for (const mount of task.mounts ?? []) {
      const reason = mount.type === 'tmpfs' || mount.readOnly ? undefined : reasonOf(view, service, mount)
      if (reason !== undefined) found.set(mount.target, { why: reason[0], cure: reason[1] })
    }
    for (const path of imagePathsOf(imagePaths(service), task.mounts))
      if (mountAround(path, task.mounts) === undefined && !found.has(path))
        found.set(path, { why: "the image's own VOLUME is not bound", cure: mountNamed })
    for (const path of found.keys()) if (mountBackupAt(service.spec, path)?.mode === 'skip') found.delete(path)
    return [...found].map(([mount, reason]) => ({ ...inNamespace(service.namespace), service: name, mount, ...reason }))
  })
}

const mountNamed = 'mount a named volume there'
const networkStorage = ['it is network storage', 'back it up on its server'] as const

function reasonOf(view: View, { id, specVersion }: Service, mount: Exclude<Mount, { type: 'tmpfs' }>) {
  const spec = view.spec(id, specVersion)
  if (spec === undefined) return undefined
  const [data] = dataOf({ ...spec, task: { ...spec.task, mounts: [mount] } }, id, 1)
  const binding = data && view.volume(data.name)
  if (data?.binds) return binding !== undefined && binding.node === undefined ? networkStorage : undefined
  if (mount.source === undefined) return ['it is an anonymous volume', mountNamed] as const
  if (mount.type === 'volume' && !isOnNodeDisk(mount)) return networkStorage
  if (spec.mode.isGlobal)
    return ['a global service has its own data on each node', 'run a replicated service, or back it up on each host'] as const
  if (mount.shared) return ['it is marked as shared', 'remove that mark, or back it up where it is stored'] as const
  if (mount.type === 'bind' && !mount.createSource)
    return [
      `${mount.source} is a path of the host`,
      `${mountNamed}, bind it with create_host_path, or make it read-only`,
    ] as const
  // A one-off job follows the bindings of other services.
  if (data !== undefined && savedBindings(view).some((name) => isWithin(data.source, sourceOf(name)))) return undefined
  return ['its data is bound to no node', `${mountNamed}, whose name depends on no node or task`] as const
}
