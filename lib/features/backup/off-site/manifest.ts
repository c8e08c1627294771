/**
 * The metadata of one off-site backup (a "run"). The head is an unencrypted line with the format version and the key's salt. The
 * manifest lists what was saved, and which numbered objects hold it. See docs/reference/backup-format.md. Pure.
 */
import { SkeinError } from '../../../base/errors.js'
import { releaseLevel } from '../../../base/version.js'
import { array, boolean, natural, object, oneOf, optional, type Read, string } from '../../../base/wire/decode.js'
import { type InNamespace, qualifiedName } from '../../../model/tenants/namespace.js'
import type { BackupRun } from '../../../protocol/contract/data/off-site.js'
import { ofNewerRelease } from '../faults.js'
import { checksum } from '../header.js'
import { objectName } from './layout.js'

const newestFormat = 2
/**
 * The size of one data object, and so the amount that a failed upload repeats. Smaller objects cost more requests and longer
 * listings.
 */
export const objectBytes = 16 * 1024 * 1024
/** Encryption adds a nonce and an authentication tag to each object. */
export const sealBytes = 28

/**
 * `level` is the cluster's feature level. `origin` is the id of the first cluster in a chain of restores. `check` is an encrypted
 * empty message, by which a passphrase is tested.
 */
const readHead = object({ run: string, release: string, level: natural, origin: string, salt: string, check: string })
/**
 * A stream is the cluster state or one archive, split into consecutively numbered objects. `gzipBytes` is the compressed size,
 * and is absent if the stream is not compressed.
 */
const stream = object({ first: natural, count: natural, sizeBytes: natural, gzipBytes: optional(natural) })
const named = { namespace: optional(string), name: string }
/**
 * `binding` is the data's name in the cluster state. Volumes with the same `group` were read together. A directory with `heldBy`
 * has no archive, because that binding's archive contains it. `isUnchanged` marks an uploaded folder that no task had changed.
 */
const volume = object({
  ...named,
  binding: string,
  kind: oneOf('volume', 'directory', 'sent-folder'),
  nodeName: string,
  services: array(string),
  group: natural,
  sizeBytes: natural,
  omissions: array(string),
  archive: optional(stream),
  heldBy: optional(string),
  isUnchanged: optional(boolean),
  isOutput: optional(boolean),
  pausedMs: optional(natural),
})
const files = object({ namespace: optional(string), stack: string, path: string, services: array(string), archive: stream })
export const readManifest = object({
  run: string,
  cluster: string,
  release: string,
  level: natural,
  startedAtMs: natural,
  endedAtMs: natural,
  state: stream,
  volumes: array(volume),
  /**
   * Archives that would be restored to the wrong directory. Their volumes also count as `missing`, and only a restore that names
   * this backup reads them.
   */
  misplaced: optional(array(volume)),
  files: optional(array(files)),
  /** The Compose files, `.env` and the files that they refer to. No task mounts them. */
  composeFiles: optional(array(files)),
  withoutData: array(string),
  /** The volumes that could not be saved. Any entry makes the backup incomplete. */
  missing: array(object({ ...named, binding: string, why: string })),
  /** The mounts of a kind that backups do not cover, each with a remedy (`cure`). */
  leftOut: array(object({ namespace: optional(string), service: string, mount: string, why: string, cure: string })),
  /** The data with the backup mode `skip`. */
  skipped: optional(array(string)),
  warnings: array(string),
})

export type BackupRunHeader = Read<typeof readHead>
export type ManifestStream = Read<typeof stream>
export type ManifestVolume = Read<typeof volume>
export type SavedFiles = Read<typeof files>
export type BackupManifest = Read<typeof readManifest>

export function headLine(head: BackupRunHeader): string {
  const json = JSON.stringify(head)
  return `skein run ${newestFormat} ${checksum(json)} ${json}\n`
}

/**
 * Parses the head. Returns undefined if the line is damaged.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if a newer release wrote it
 */
export function parseHeadLine(line: string, location: string): BackupRunHeader | undefined {
  if (Number(/^skein run (\d{1,9}) /.exec(line)?.[1]) > newestFormat) throw ofNewerRelease(location, undefined)
  const [, crc, json = ''] = /^skein run [12] ([0-9a-f]{8}) (\{.*\})\n$/.exec(line) ?? []
  let head: BackupRunHeader | undefined
  try {
    if (crc === checksum(json)) head = readHead(JSON.parse(json), 'head')
  } catch {
    return undefined // the caller names the object
  }
  if (head !== undefined && head.level > releaseLevel) throw ofNewerRelease(location, head.release)
  return head
}

export function objectsOf({ first, count }: ManifestStream): readonly string[] {
  return Array.from({ length: count }, (_, at) => objectName(first + at))
}

/** The size that each object must have on the target, by its name. All but the last are full. */
export function objectSizesOf(stream: ManifestStream): readonly (readonly [name: string, sizeBytes: number])[] {
  const storedBytes = stream.gzipBytes ?? stream.sizeBytes
  return objectsOf(stream).map((name, at) => [name, sealBytes + Math.min(objectBytes, storedBytes - at * objectBytes)])
}

/** The project files and the Compose files. */
export function savedPathsOf({ files = [], composeFiles = [] }: BackupManifest): readonly SavedFiles[] {
  return [...files, ...composeFiles]
}

export function streamsOf(manifest: BackupManifest): readonly ManifestStream[] {
  const { state, volumes, misplaced = [] } = manifest
  return [state, ...[...volumes, ...misplaced, ...savedPathsOf(manifest)].flatMap(({ archive }) => archive ?? [])]
}

export function labelOf(data: InNamespace & { readonly name: string }): string {
  return qualifiedName(data, data.name)
}

/** Builds the `projectFiles` property of a backup plan or result. It is omitted if there are no files. */
export function presentProjectFiles(
  files: readonly (InNamespace & { readonly path: string })[] = [],
): Pick<BackupRun, 'projectFiles'> {
  return files.length === 0 ? {} : { projectFiles: files.map((each) => qualifiedName(each, each.path)) }
}

/**
 * Converts a manifest to the public description of a complete backup.
 * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the backup lacks a volume
 */
export function completeRun(manifest: BackupManifest, sizeBytes: number): BackupRun {
  const { run: name, cluster, startedAtMs, volumes, missing, leftOut, skipped } = manifest
  const warnings = [...new Set([...manifest.warnings, ...volumes.flatMap(({ omissions }) => omissions)])]
  if (missing.length === 0)
    return {
      name,
      cluster,
      startedAt: new Date(startedAtMs),
      sizeBytes,
      volumes: volumes.map(labelOf),
      ...presentProjectFiles(manifest.files),
      ...(manifest.composeFiles && { composeFiles: manifest.composeFiles.map((each) => qualifiedName(each, each.path)) }),
      leftOut,
      ...(skipped && { skipped }),
      warnings,
    }
  const lacks = missing.map((each) => `${labelOf(each)} (${each.why})`).join(', ')
  const message = `the backup ${name} is incomplete: it lacks ${lacks}; fix the cause, and back up again`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'incomplete run', reason: 'backup-incomplete' })
}
