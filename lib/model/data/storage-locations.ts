/**
 * Lists and classifies the storage that a task uses: its mounts, its image's VOLUME paths, and a process's folder. The kind
 * determines what happens to the data in an update, drain or removal. A binding records which node has the data, and keeps the
 * task on that node. A `shared` mount has none, because the user has declared that any node's data will do.
 */

import { posix } from 'node:path'
import type { ResolvedServiceSpec } from '../spec/service.js'
import { modeLabels, modeOfService } from '../stacks/stack-mode.js'
import { hasTemplate } from '../tasks/task-templates.js'
import { copyPathOf } from './files.js'
import type { BindMount, Mount, VolumeMount } from './mount.js'
import { isWithin } from './transfer.js'
import { dataOf, fillForSlot, imagePathsOf, isOnNodeDisk, mountAround, type SlotData } from './volume.js'

/** What kind of storage a task sees at a path. docs/reference/data-fates.md says what each operation does to each kind. */
export type PlaceKind =
  | 'volume'
  | 'directory'
  | 'image'
  | 'database'
  | 'inner'
  | 'anonymous'
  | 'compose-anonymous'
  | 'host'
  | 'read-only-host'
  | 'project'
  | 'upload'
  | 'per-node'
  | 'shared'
  | 'network'
  | 'process'
  | 'system'
  | 'scratch'
  | 'unknown'

export interface StorageLocation {
  /**
   * `database` cannot be derived from the spec, because it depends on the files. `locationsOfSlot` adds it from the cluster
   * state.
   */
  readonly kind: PlaceKind
  /** The normalised path in the container. */
  readonly target: string
  /** Names the data for messages, such as `the volume shop_db`. Two locations with equal descriptions show the same data. */
  readonly source: string
  /** `source` with the templates filled in, if the location is that of one replica. */
  readonly ownSource?: string
  /** Absent for a process's folder, and for a VOLUME of the image at which nothing is mounted. */
  readonly mount?: Mount
  /** Set if a binding records where the data is. */
  readonly data?: SlotData
}

/** A placeholder for the VOLUME paths of an image that no node has reported yet. */
const unknownTarget = '/…'

/**
 * The mounts in their order, and then the image's VOLUME paths and a process's folder. The last argument is the service id and
 * replica number for templates in mount sources. Its default is a placeholder, for callers that have only a spec.
 * @param declared The image's VOLUME paths, or `unknown`.
 */
export function storageLocationsOf(
  spec: ResolvedServiceSpec,
  declared: readonly string[] | 'unknown' = [],
  replica?: { readonly service: string; readonly slot: number },
): readonly StorageLocation[] {
  const { service, slot } = replica ?? { service: 'new', slot: 1 }
  const { mounts = [], files } = spec.task
  const imagePaths = declared === 'unknown' ? [] : imagePathsOf(declared, mounts)
  const mounted = mounts.flatMap((mount): StorageLocation[] => {
    const target = posix.resolve('/', mount.target)
    // Undefined unless this mount is data on one node's disk that the replica must follow.
    const [data] = dataOf({ ...spec, task: { ...spec.task, mounts: [mount] } }, service, slot)
    // A plain anonymous volume at a VOLUME path is that VOLUME.
    if (imagePaths.includes(target)) return []
    const source = describeMountSource(mount)
    const filled = replica && { ownSource: fillForSlot(source, spec, service, slot) }
    return [{ kind: kindOf(spec, mount, data), target, source, mount, ...filled, ...(data && { data }) }]
  })
  const ofImage = imagePaths.map((target): StorageLocation => {
    // A VOLUME is `inner` if it lies inside a mount that keeps the task on its node.
    const around = mounted.find(({ mount }) => mount === mountAround(target, mounts))
    return { kind: around?.data?.binds ? 'inner' : 'image', target, source: `the image's VOLUME ${target}` }
  })
  const others: StorageLocation[] = []
  if (declared === 'unknown') others.push({ kind: 'unknown', target: unknownTarget, source: "the image's VOLUME paths" })
  if (files !== undefined) others.push({ kind: 'process', target: '.', source: "the process's folder" })
  return [...mounted, ...ofImage, ...others]
}

/**
 * The kinds of mount that hold none of a service's data: read-only paths and uploads, a process's code folder, system paths such
 * as sockets, and temporary storage.
 */
const withoutData: readonly PlaceKind[] = ['read-only-host', 'project', 'upload', 'process', 'system', 'scratch']

/** The paths at which a spec mounts its data. */
export function dataPathsOf(spec: ResolvedServiceSpec): readonly string[] {
  return storageLocationsOf(spec).flatMap(({ kind, target }) => (withoutData.includes(kind) ? [] : target))
}

function kindOf(spec: ResolvedServiceSpec, mount: Mount, data: SlotData | undefined): PlaceKind {
  if (mount.type === 'tmpfs') return 'scratch'
  if (mount.type === 'volume') return kindOfVolume(spec, mount, data)
  if (mount.type === 'bind') return kindOfPath(spec, mount, data)
  // The remaining type, `files`, mounts files that the client has uploaded.
  if (mount.readOnly === true) return 'upload'
  if (mount.shared === true) return 'shared'
  return spec.mode.isGlobal ? 'per-node' : 'volume'
}

function kindOfVolume(spec: ResolvedServiceSpec, mount: VolumeMount, data: SlotData | undefined): PlaceKind {
  if (!isOnNodeDisk(mount)) return 'network'
  if (mount.source === undefined) {
    if (mount.readOnly === true) return 'scratch'
    return modeOfService(spec) === 'compose' ? 'compose-anonymous' : 'anonymous'
  }
  if (mount.shared === true) return 'shared'
  return data === undefined ? 'per-node' : 'volume'
}

function kindOfPath(spec: ResolvedServiceSpec, mount: BindMount, data: SlotData | undefined): PlaceKind {
  if (isSystemPath(mount.source)) return 'system'
  if (mount.shared === true) return 'shared'
  if (mount.readOnly === true) {
    // A stack that runs with Docker Compose's semantics records its project directory in a label.
    const project = modeOfService(spec) === 'compose' ? spec.labels[modeLabels.dir] : undefined
    // A path that depends on the task cannot be copied ahead of it.
    const isInProject = project !== undefined && isWithin(posix.resolve(mount.source), project) && !hasTemplate(mount.source)
    return isInProject ? 'project' : 'read-only-host'
  }
  // A writable path that skein creates has a binding. Other host paths do not.
  if (data?.binds) return 'directory'
  return spec.mode.isGlobal ? 'per-node' : 'host'
}

/** Every host has its own sockets, devices and clock, so mounting these does not tie a task to one node. */
export function isSystemPath(path: string): boolean {
  return /^\/(?:dev|proc|sys|lib\/modules|etc\/(?:localtime|timezone))(?:\/|$)|\.sock$/.test(path)
}

/** Names the data of a mount, for messages. */
export function describeMountSource(mount: Mount): string {
  if (mount.type === 'files') return mount.copy === undefined ? `the sent ${mount.source}` : `the copy ${copyPathOf(mount.copy)}`
  if (mount.type === 'bind') return `the node's ${mount.source}`
  return mount.type === 'volume' && mount.source !== undefined ? `the volume ${mount.source}` : 'a temporary directory'
}
