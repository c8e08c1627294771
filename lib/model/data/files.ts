/**
 * Limits and names for the files that a client uploads with a service, either as a mount or as the code of a process. For a
 * writable mount, the node keeps a "copy" of the files in a Docker volume, which tasks may change.
 */
import { sha256Hex } from '../../base/values/sha256.js'
import type { TaskTemplate } from '../spec/service.js'
import { type Scoped, scopeOf } from '../tenants/scope.js'
import { blobDigestForm } from './blob.js'
import type { FilesMount } from './mount.js'

export interface FilesLimit {
  readonly bytesMax: number
  /** Files, directories and links. */
  readonly entriesMax: number
}

/**
 * A node compares a mount with its new version while the task is down, so a higher limit would lengthen the downtime. The code of
 * a process is unpacked beforehand, and its limit must allow for dependencies.
 */
export const filesLimits = {
  mount: { bytesMax: 100 * 2 ** 20, entriesMax: 20_000 },
  code: { bytesMax: 2 ** 30, entriesMax: 200_000 },
} as const satisfies Record<string, FilesLimit>

/** The action of the event that names the files which tasks have changed. */
export const filesRetainedAction = 'files-kept'

/** What a node reports about the files of one of its tasks. */
export type FilesReport =
  /** A new version did not replace these paths. `count` includes those that are not listed. */
  | { readonly type: 'kept'; readonly source: string; readonly paths: readonly string[]; readonly count: number }
  /** A process wrote these paths into the folder of an earlier version. They remain below `dir`. */
  | { readonly type: 'left'; readonly dir: string; readonly paths: readonly string[]; readonly count: number }
  /** Whether tasks have changed the copy (`isData`). The node reports it for each new task, and when it changes. */
  | { readonly type: 'checked'; readonly copy: string; readonly isData: boolean }
  /** The last task that used the copy on this node has ended, and no task has changed it. */
  | { readonly type: 'unchanged'; readonly copy: string }

/** An event holds 300 characters. */
export const reportedPathsMax = 5

/** Distinguishes the digest of uploaded files from a local path that the client has yet to upload. */
export function isDigest(text: string): boolean {
  return blobDigestForm.test(text)
}

/** True if the client has yet to upload the mount's files. */
export function isUnsent({ digest, copy }: FilesMount): boolean {
  return digest === undefined && copy === undefined
}

/** The first spec field, such as `task.files`, that still names a local path that has not been uploaded. */
export function unsentPathOf({ files, mounts }: Pick<TaskTemplate, 'files' | 'mounts'>): string | undefined {
  if (typeof files === 'string' && !isDigest(files)) return 'task.files'
  const index = Array.isArray(mounts) ? mounts.findIndex((mount) => mount?.type === 'files' && isUnsent(mount)) : -1
  return index < 0 ? undefined : `task.mounts[${index}].source`
}

const copiesRoot = '/skein-files/'

/** Segments of a path, none of them a dot segment. */
export const copyForm = /^(?=.{1,900}$)(?!(?:.*\/)?\.\.?(?:\/|$))[-\w.%]+(?:\/[-\w.%]+)*$/

/**
 * Names a copy `OWNER/PATH`, with unsafe characters escaped.
 * @param path Relative, with slashes.
 */
export function copyNameOf(owner: string, path: string): string {
  const escaped = (text: string): string => [...Buffer.from(text)].map((byte) => `%${byte.toString(16)}`).join('')
  const segments = path.split('/').filter((segment) => segment !== '' && segment !== '.')
  return [owner, ...segments.map((segment) => segment.replace(/^\.\.$|[^-\w.]+/g, escaped))].join('/')
}

/**
 * The virtual path under which the cluster records which node has a copy, as it does for a host directory. It exists on no node.
 */
export function copyPathOf(copy: string): string {
  return copiesRoot + copy
}

export function isCopyPath(path: string): boolean {
  return path.startsWith(copiesRoot)
}

/** The name of the Docker volume that holds a copy, or a read-only version. It begins with the prefix of the owner's namespace. */
export function filesVolumeOf(owner: Scoped, path: string): string {
  const slug = path.slice(copiesRoot.length).replace(/\W+/g, '_').slice(0, 48)
  return `${scopeOf(owner)}skein-files-${slug}-${sha256Hex(path).slice(0, 32)}`
}

export function isFilesVolume(name: string): boolean {
  return /(?:^|\.)skein-files-\w*-[0-9a-f]{32}$/.test(name)
}
