/**
 * Finds the volumes and directories that several replicas, of one service or of several, may write. The alert about databases
 * with more than one writer is based on this.
 */

import { posix } from 'node:path'
import { isKnownServer } from '../../../model/data/database-servers.js'
import { copyPathOf, filesVolumeOf } from '../../../model/data/files.js'
import type { Mount } from '../../../model/data/mount.js'
import { isSystemPath } from '../../../model/data/storage-locations.js'
import { fillForSlot, isDatabasePath } from '../../../model/data/volume.js'
import type { ResolvedServiceSpec, Service } from '../../../model/spec/service.js'
import { isMeantToRun, isTerminal, type Task } from '../../../model/tasks/task.js'
import { fillTemplates, withServiceValues } from '../../../model/tasks/task-templates.js'
import { namespaceOf } from '../../../model/tenants/namespace.js'
import type { StoreView } from '../../../protocol/store/view.js'

export interface SharedData {
  /** Equal for mounts of the same data: the namespace, the node (`all` for network storage), the source and any subfolder. */
  readonly key: string
  /** A node that has the data. */
  readonly node: string
  /** The volume's name in the engine, or the path. */
  readonly source: string
  /** The data as the user knows it. */
  readonly name: string
  /** By task name, such as `db.1`. */
  readonly writers: Map<string, Service>
  /** The specs alone show that it is a database's. */
  isDatabase: boolean
  /** A running task has it mounted, so it exists. */
  isMounted: boolean
}

/** Jobs are left out, because they write only briefly. */
export function sharedData(view: StoreView): readonly SharedData[] {
  const found = new Map<string, SharedData>()
  for (const service of view.services()) {
    if (service.spec.mode?.job !== undefined || !service.spec.task.mounts?.some(isWritable)) continue
    for (const task of view.tasksOfService(service.id))
      for (const written of writtenBy(view, service, task)) {
        const data = found.get(written.key) ?? { ...written, writers: new Map() }
        data.writers.set(`${service.spec.name}.${task.slot}`, service)
        data.isDatabase ||= written.isDatabase
        data.isMounted ||= written.isMounted && written.node === data.node
        found.set(data.key, data)
      }
  }
  return [...found.values()].filter(({ writers }) => writers.size > 1)
}

/** A task in its restart delay counts too, because a second server often crashes on the first one's lock. */
function writtenBy(view: StoreView, service: Service, task: Task): readonly Omit<SharedData, 'writers'>[] {
  const { node } = task
  const spec = view.spec(task.service, task.specVersion)
  if (node === undefined || spec === undefined || !isMeantToRun(task) || isTerminal(task.observed)) return []
  const ids = { 'Node.ID': node, 'Task.ID': String(task.handle), 'Task.Name': String(task.handle) }
  const fill = (text: string) => fillTemplates(fillForSlot(text, spec, service.id, task.slot), ids)
  return (withServiceValues(spec).mounts ?? []).filter(isWritable).map((mount) => {
    const target = posix.resolve('/', mount.target)
    const name = fill(nameOf(mount))
    const source = mount.type === 'files' ? filesVolumeOf(spec.task, name) : name
    const part = fill((mount.type === 'files' && mount.subpath) || ownFolderOf(spec, target))
    const scope = isOnNetwork(mount) && !name.includes('{{') ? 'all' : node
    const isDatabase = isDatabasePath(target) || (target === '/data' && isKnownServer(service.spec))
    return {
      key: posix.join(namespaceOf(service), scope, source, part),
      node,
      source,
      name,
      isDatabase,
      isMounted: task.observed === 'running' && !name.includes('{{'),
    }
  })
}

function isWritable(mount: Mount): boolean {
  return mount.readOnly !== true && nameOf(mount) !== '' && !isSystemPath(nameOf(mount))
}

/** Empty for a mount that no other task can have. */
function nameOf(mount: Mount): string {
  if (mount.type === 'files') return mount.copy === undefined ? '' : copyPathOf(mount.copy)
  if (mount.type === 'bind') return posix.resolve('/', mount.source)
  return mount.type === 'volume' ? (mount.source ?? '') : ''
}

/** A variable such as `PGDATA=/data/{{.Task.Slot}}` gives each writer a directory of its own. */
function ownFolderOf({ task }: ResolvedServiceSpec, target: string): string {
  return Object.values(task.env).find((value) => value.startsWith(`${target}/`) && value.includes('{{')) ?? ''
}

function isOnNetwork(mount: Mount): boolean {
  if (mount.type === 'volume' && /^(?:nfs|cifs)/.test(mount.driverOptions?.type ?? '')) return true
  return mount.type !== 'tmpfs' && mount.shared === true
}
