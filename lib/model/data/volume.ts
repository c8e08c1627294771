/**
 * Decides which volumes and host directories tie a task to one node, and builds and parses the names of their bindings. A binding
 * is the cluster's record of which node has the data. A slot is one replica, such as `web.2`. A scope is the prefix that a
 * namespace adds to a name.
 */

import { posix } from 'node:path'
import { oneOffLabel, preDeployLabels } from '../spec/one-off.js'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { hasReason, type TaskWithReason } from '../tasks/task-status.js'
import { fillTemplates, hasTemplate, withServiceValues } from '../tasks/task-templates.js'
import { ownerOf, type Scoped, scopeOf } from '../tenants/scope.js'
import { copyNameOf, copyPathOf, filesVolumeOf, isCopyPath } from './files.js'
import type { Mount, VolumeMount } from './mount.js'
import { type AutomaticBinding, isSlotVolume, slotVolumeOf, withoutEngineName } from './slot-volume.js'

/** The label by which a volume names the cluster that created it. */
export const clusterLabel = 'skein.cluster'

/** The replicated record of where the data of a volume or a path is. */
export interface VolumeBinding {
  /**
   * A Docker volume's name, `PATH@SERVICE.SLOT` for a host path, or a name under `/skein-image` for a volume that skein creates
   * for one slot (an image's VOLUME, or an anonymous volume). In a namespace, the scope precedes the volume's or the service's
   * name.
   */
  readonly name: string
  /** The node's id. Undefined for an existing volume that turned out to be network storage. */
  readonly node: string | undefined
  /** Identifies the node once its id is gone: after a restore, or when the host has joined again. */
  readonly nodeName: string
  /** False until a task has started with the volume. Until then, a task that ends unprepared releases the binding. */
  readonly hasData: boolean
  /** Distinguishes the volume from a later one of the same name. Absent until the node has been asked. */
  readonly mark?: string
  /**
   * What the data is waiting for.
   * - `writers`: skein found the volume, and containers of other tools may still write it.
   * - `creation`: a start with empty data was accepted.
   * - `restore`: a restore has overwritten a part of the data.
   */
  readonly awaits?: 'writers' | 'creation' | 'restore'
  /** An operator has accepted that containers of other tools write the data too. */
  readonly acceptsWriters?: true
  /**
   * For a writable copy of uploaded files: no task had changed it at the last check. The binding is then dropped if the node is
   * lost.
   */
  readonly isUnchanged?: true
  /** The slot that had this data when its service was removed, and its position in the order in which the slots return. */
  readonly leftBy?: { readonly slot: number; readonly turn: number }
  /** Set for a slot's own volume that nobody has bound. Backups, scheduled snapshots and quotas of bindings leave it out. */
  readonly automatic?: AutomaticBinding
}

/** The mark of a path that the engine has, but that its peer cannot see. */
export const unseenMark = 'unseen'

/** True while the task's node may not mount its data. */
export function waitsForData(task: TaskWithReason): boolean {
  return hasReason(task, 'waiting-for-data')
}

/** The action of the event that names the data that does not follow a task. */
export const unboundAction = 'unbound'

/** A volume or a path on the node's disk, as one slot mounts it. */
export interface SlotData {
  /** The name of the slot's binding. */
  readonly name: string
  /** The volume's name, or the path. */
  readonly source: string
  readonly isWritten: boolean
  /** False for a path that is only read, or that a one-off job mounts. The task then follows the bindings of other services. */
  readonly binds: boolean
}

const none: readonly never[] = []

/** The names of a slot's volumes. A name that depends on the node or on the attempt keeps those templates. */
export function volumesOf(spec: ResolvedServiceSpec, service: string, slot: number): readonly string[] {
  if (spec.task.mounts === undefined) return none
  return (withServiceValues(spec).mounts ?? []).flatMap((mount) =>
    mount.type === 'volume' && mount.source !== undefined ? [fillForSlot(mount.source, spec, service, slot)] : [],
  )
}

/** The data that a slot's tasks must follow. A global service has separate data on each node instead. */
export function dataOf(spec: ResolvedServiceSpec, service: string, slot: number): readonly SlotData[] {
  if (spec.task.mounts === undefined || spec.mode.isGlobal) return none
  const isOneOff = spec.mode.job !== undefined && (oneOffLabel in spec.labels || preDeployLabels.service in spec.labels)
  return (withServiceValues(spec).mounts ?? []).flatMap((mount): readonly SlotData[] => {
    if (mount.type === 'tmpfs' || mount.source === undefined || mount.shared === true) return none
    // Uploaded files count only if there is a writable copy of them. The copy has a virtual path.
    if (mount.type === 'files' && mount.copy === undefined) return none
    const source = mount.type === 'files' ? copyPathOf(mount.copy ?? '') : fillForSlot(mount.source, spec, service, slot)
    const isWritten = mount.readOnly !== true
    // A remaining template depends on the node or the task, so there is no single volume to follow.
    if (hasTemplate(source)) return none
    if (mount.type === 'volume') return isOnNodeDisk(mount) ? [{ name: source, source, isWritten, binds: true }] : none
    if (mount.type === 'bind' && mount.createSource !== true) return none
    const path = posix.resolve(source)
    const name = `${path}@${scopeOf(spec.task)}${spec.name}.${slot}`
    return [{ name, source: sourceOf(name), isWritten, binds: isWritten && !isOneOff }]
  })
}

/** The named volumes among `dataOf`. */
export function boundVolumesOf(spec: ResolvedServiceSpec, service: string, slot: number): readonly string[] {
  return dataOf(spec, service, slot).flatMap(({ name }) => (isPath(name) ? [] : [name]))
}

/** The image's VOLUME paths at which the task mounts nothing, or only an anonymous volume. */
export function imagePathsOf(declared: readonly string[], mounts: readonly Mount[] = []): readonly string[] {
  const covered = new Set(mounts.filter((mount) => !isPlainAnonymous(mount)).map(({ target }) => posix.resolve(target)))
  return [...new Set(declared.map((path) => posix.resolve('/', path)))].filter((path) => !covered.has(path))
}

/** True where the official images of PostgreSQL, MySQL, MariaDB and MongoDB keep their data. */
export function isDatabasePath(target: string): boolean {
  return /^\/(?:var\/lib\/(?:postgresql(?:\/data|\/\d+\/docker)?|mysql)|data\/db)$/.test(posix.resolve(target))
}

/** The innermost mount that holds a path of the container, if that mount keeps what tasks write. */
export function mountAround(path: string, mounts: readonly Mount[] = []): Mount | undefined {
  const around = mounts.filter(({ target }) => path.startsWith(`${posix.resolve(target)}/`))
  const [mount] = around.sort((a, b) => posix.resolve(b.target).length - posix.resolve(a.target).length)
  return mount?.type !== 'tmpfs' && mount?.source !== undefined && mount.readOnly !== true ? mount : undefined
}

function isPlainAnonymous(mount: Mount): boolean {
  return mount.type === 'volume' && Object.keys(mount).every((key) => key === 'type' || key === 'target')
}

/** With another driver or with driver options, the data is taken to be reachable from every node. */
export function isOnNodeDisk({ driver = 'local', driverOptions = {} }: Pick<VolumeMount, 'driver' | 'driverOptions'>): boolean {
  return driver === 'local' && Object.keys(driverOptions).length === 0
}

/** @param name The name or the source of a binding. */
export function isPath(name: string): boolean {
  return name.startsWith('/')
}

/** The volume's name or the path in a binding's name. */
export function namedSourceOf(binding: string): string {
  const name = withoutEngineName(binding)
  return isPath(name) && name.includes('@') ? name.slice(0, name.lastIndexOf('@')) : name
}

export function isRelative(input: string): boolean {
  return /^\.\.?(?:\/|$)/.test(input)
}

/** True if the user's `input` names this binding's data. An uploaded folder also matches its relative path in the stack file. */
export function matchesSourceName(binding: string, input: string): boolean {
  const source = namedSourceOf(binding)
  return source === (isRelative(input) ? copyPathOf(copyNameOf(source.split('/')[2] ?? '', input)) : input)
}

/**
 * The Docker volume or host path that holds a binding's data. Uploaded files and a slot's automatic volumes have path-like
 * binding names, but are stored in volumes.
 */
export function sourceOf(name: string): string {
  const source = slotVolumeOf(name)?.volume ?? namedSourceOf(name)
  return isCopyPath(source) ? filesVolumeOf(ownerOfData(name), source) : source
}

/** A binding's name without its service. Slots with the same key mean the same data. */
export function keyOf(name: string): string {
  return isPath(name) ? `${sourceOf(name)}@${scopeOf(ownerOfData(name))}${name.slice(name.lastIndexOf('.'))}` : name
}

/** @param name The name of a path's binding. */
export function slotOfPath(name: string): number {
  return Number(name.slice(name.lastIndexOf('.') + 1))
}

/** The name of the binding that a namespace's users know as `plain`. */
export function scopedData(owner: Scoped, plain: string): string {
  const at = scopeAt(plain)
  return plain.slice(0, at) + scopeOf(owner) + plain.slice(at)
}

/** The name of a binding as the users of its namespace know it. */
export function unscopedData(binding: string): string {
  const name = withoutEngineName(binding)
  const at = scopeAt(name)
  return name.slice(0, at) + name.slice(at + scopeOf(ownerOfData(name)).length)
}

export function ownerOfData(name: string): Scoped {
  return ownerOf(name.slice(scopeAt(name)))
}

function scopeAt(name: string): number {
  return isPath(name) ? name.lastIndexOf('@') + 1 : 0
}

/** `volume NAME` or `directory PATH`, for messages. */
export function describeData(name: string): string {
  return `${isPath(name) && !isSlotVolume(name) ? 'directory' : 'volume'} ${dataDisplayName(name)}`
}

/** The NAME or PATH in `describeData`. */
export function dataDisplayName(name: string): string {
  return isSlotVolume(name) ? unscopedData(name) : displaySourceOf(name)
}

/** The name of the volume or the path of the directory, as the task's spec has it. */
export function displaySourceOf(name: string): string {
  return namedSourceOf(unscopedData(name))
}

/** The command that binds the data, ready for a shell. */
export function bindCommand(binding: string, node = 'NODE'): string {
  return `skein volume bind ${shellName(binding)} ${node}`
}

/** A binding's name as its users type it. */
export function shellName(binding: string): string {
  const name = unscopedData(binding)
  return /^[-\w./@]+$/.test(name) ? name : `'${name.replaceAll("'", "'\\''")}'`
}

export function fillForSlot(text: string, spec: ResolvedServiceSpec, service: string, slot: number): string {
  return fillTemplates(text, { 'Service.ID': service, 'Service.Name': spec.name, 'Task.Slot': String(slot) })
}

/** The leader's response to a task that is about to mount data. */
export type Admission =
  /** With `refusal`, the driver rejects the task for that reason. A driver that ignores it keeps waiting. */
  | { readonly type: 'wait'; readonly refusal?: string }
  /** `existing`: the paths that have data, and that the engine must not create again. */
  | {
      readonly type: 'go'
      readonly existing: readonly string[]
      readonly isGlobal: boolean
      /** By path, the engine's name for each VOLUME and anonymous volume. If it is absent, the node chooses and deletes them. */
      readonly volumes?: Readonly<Record<string, string>>
    }
