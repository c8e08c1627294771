/**
 * Decides whether each bind-mounted project path of a stack, such as `./conf`, is uploaded from the client ("sent") or stays a
 * path on the node. No file is read here.
 *
 * Tasks that write to an uploaded path get a writable "copy" on their node. A path is "bound" if the cluster has recorded which
 * node has its data.
 */

import { relative, sep } from 'node:path'
import { copyNameOf, copyPathOf, filesVolumeOf, isCopyPath } from '../../../model/data/files.js'
import type { BindMount, FilesMount, Mount } from '../../../model/data/mount.js'
import { isPath, namedSourceOf } from '../../../model/data/volume.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { dataVolumeOf } from '../../../model/stacks/folder-copies.js'
import type { StackPath } from '../../../model/stacks/loaded-stack.js'

/** One mount of one service. */
export interface PathUse extends StackPath {
  readonly mount: BindMount
}

/** All mounts of one path. Either all or none of them use the upload, so that they show the same data. */
export interface PathGroup extends Pick<StackPath, 'path' | 'name' | 'files'> {
  readonly uses: readonly PathUse[]
  /** The file's `x-skein-send`: true forces the upload, false forbids it, and undefined leaves it to `decideUpload`. */
  readonly send: boolean | undefined
  readonly isWritten: boolean
  /** The name of the copy that tasks would write. */
  readonly copy: string
  /** The volume that replaces the path in a namespace if it is not uploaded. */
  readonly volume: string
  /** The name as the file has it, such as `./conf`. */
  readonly source: string
}

export interface UploadContext {
  readonly specs: readonly ServiceSpec[]
  /** The specs of the cluster's services. */
  readonly running: readonly ServiceSpec[]
  /** The names of the cluster's volumes and bound paths. */
  readonly bound: readonly string[]
}

export type UploadDecision =
  | { readonly type: 'send' }
  | { readonly type: 'stay'; readonly why: 'declined' | 'shared' | 'on-node' }
  /** The path is part of this writable path, and shows whatever that shows. */
  | { readonly type: 'inside'; readonly outer: string }

/**
 * Groups the mounts by path, with parent directories first. A read-only mount can opt out of the upload on its own if no task
 * writes the path.
 */
export function groupsOf(stack: string, paths: readonly StackPath[], specs: readonly ServiceSpec[]): readonly PathGroup[] {
  const byName = new Map(specs.map((spec) => [spec.name, spec]))
  const byPath = new Map<string, PathUse[]>()
  for (const each of paths) {
    const mount = byName.get(each.service)?.task.mounts?.find(({ target }) => target === each.target)
    if (mount?.type === 'bind') byPath.set(each.path, [...(byPath.get(each.path) ?? []), { ...each, mount }])
  }
  const groups = [...byPath.values()].map((all): PathGroup => {
    const isWritten = all.some(({ mount }) => mount.readOnly !== true)
    const willing = all.filter(({ send }) => send !== false)
    const uses = isWritten || willing.length === 0 ? all : willing
    const { path, name, files } = all[0] as PathUse
    const send = uses.some((use) => use.send === false) ? false : uses.find((use) => use.send)?.send
    const source = /^\.\.?(?:\/|$)/.test(name) ? name : `./${name}`
    return {
      path,
      name,
      ...(files !== undefined && { files }),
      uses,
      send,
      isWritten,
      copy: copyNameOf(stack, name),
      volume: dataVolumeOf(stack, name),
      source,
    }
  })
  return groups.sort((a, b) => a.path.length - b.path.length)
}

export function decideUpload(group: PathGroup, around: UploadContext): UploadDecision {
  const { path, uses, send } = group
  if (send === false) return { type: 'stay', why: 'declined' }
  if (send === undefined && isOnNode(group, around)) return { type: 'stay', why: 'on-node' }
  const own = new Set(uses.map(({ mount }) => mount))
  const [outer] = writablePaths(around.specs, own)
    .filter((other) => isInside(path, other))
    .sort((a, b) => a.length - b.length)
  if (outer !== undefined) return { type: 'inside', outer }
  const isNodes = uses.some(({ mount }) => mount.shared === true || mount.propagation !== undefined)
  return send === undefined && isNodes ? { type: 'stay', why: 'shared' } : { type: 'send' }
}

/**
 * Whether the path's data is already on a node, other than as an upload. A binding counts too, because a removed stack leaves its
 * data on its node.
 */
export function isOnNode(group: PathGroup, around: UploadContext): boolean {
  const { path } = group
  const { running, bound } = around
  const isMounted = mountsOf(running).some((mount) => mount.type === 'bind' && mount.source === path)
  const isThere = isMounted || isBound(path, bound) || isInVolume(group, around) || pathsInUse(group, around).length > 0
  return isThere && sentBefore(group, running) === undefined
}

export function isInVolume({ volume }: PathGroup, { running, bound }: UploadContext): boolean {
  return isBound(volume, bound) || mountsOf(running).some((mount) => mount.type === 'volume' && mount.source === volume)
}

/** The copy of a global service is bound to no node, and is listed as the engine's volume. */
export function isCopied({ copy }: PathGroup, { bound }: UploadContext): boolean {
  return isBound(copyPathOf(copy), bound) || isBound(filesVolumeOf({}, copyPathOf(copy)), bound)
}

function isBound(source: string, bound: UploadContext['bound']): boolean {
  return bound.some((name) => namedSourceOf(name) === source)
}

/** Where the nodes have the data of a writable path, if it was first deployed from another checkout. */
export function otherCheckoutsOf(group: PathGroup, around: UploadContext): readonly string[] {
  if (!group.isWritten || group.files !== undefined || tailOf(group) === '') return []
  const paths = pathsInUse(group, around)
  return paths.includes(group.path) ? [] : paths
}

/**
 * The paths on the nodes that end with this relative path, and that its services mount at the same target. If they mount nothing
 * there, their former bound paths are used.
 */
function pathsInUse(group: PathGroup, around: UploadContext): readonly string[] {
  const { uses } = group
  const { running, bound } = around
  const tail = tailOf(group)
  const mounted = uses.flatMap(({ service, target }) =>
    mountsOf(running.filter(({ name }) => name === service)).filter((mount) => mount.target === target),
  )
  // A bound path is named `PATH@SERVICE.REPLICA`, and `namedSourceOf` extracts the PATH.
  const isOwn = (name: string): boolean =>
    isPath(name) && !isCopyPath(name) && uses.some(({ service }) => name.replace(/\.\d+$/, '').endsWith(`@${service}`))
  const left = tail === '' || isCopied(group, around) ? [] : bound.filter(isOwn).map(namedSourceOf)
  const paths =
    mounted.length === 0 ? left : mounted.flatMap((mount) => (mount.type === 'bind' && mount.createSource ? mount.source : []))
  return [...new Set(paths.filter((path) => tail === '' || path.endsWith(`/${tail}`)))]
}

/** The relative path without its leading `./` and `../`. Empty if nothing remains, as for `.`. */
function tailOf({ name }: PathGroup): string {
  return name.replace(/^(?:\.\.?(?:\/|$))+/, '')
}

function mountsOf(specs: readonly ServiceSpec[]): readonly Mount[] {
  return specs.flatMap(({ task }) => task.mounts ?? [])
}

/** The mount through which deployed services already use an upload of this path. Prefers a mount with a writable copy. */
export function sentBefore({ copy, source, uses }: PathGroup, running: readonly ServiceSpec[]): FilesMount | undefined {
  const sent = running.flatMap(({ name, task }) =>
    (task.mounts ?? []).flatMap((mount) => (mount.type === 'files' ? [{ name, mount }] : [])),
  )
  const isOwn = ({ name, mount }: (typeof sent)[number]): boolean =>
    mount.source === source && mount.subpath === undefined && uses.some(({ service }) => service === name)
  return (sent.find(({ mount }) => mount.copy === copy) ?? sent.find(isOwn))?.mount
}

export function writablePaths(specs: readonly ServiceSpec[], except: ReadonlySet<BindMount> = new Set()): readonly string[] {
  return specs.flatMap(({ task }) =>
    (task.mounts ?? []).flatMap((mount) => (mount.type === 'bind' && !mount.readOnly && !except.has(mount) ? mount.source : [])),
  )
}

/** Also true for the directory itself. */
export function isInside(path: string, directory: string): boolean {
  return relative(directory, path).split(sep)[0] !== '..'
}
