/**
 * Lists the entries of a file or directory that a deploy uploads, on the client. It applies `.skeinignore`, and rejects a folder
 * over the size limit before any content is read. Entry paths begin with `rootName`, the archive's single top entry.
 */

import { createReadStream, type Stats } from 'node:fs'
import { lstat, readdir, readFile, realpath, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { relative } from '../../base/paths.js'
import { decodeCommented } from '../../base/text/decode-text.js'
import { type FilesLimit, filesLimits } from '../../model/data/files.js'
import { invalidSpecError } from '../../model/validate.js'
import { IgnoreRules } from './ignore-rules.js'
import { withoutPeerFiles } from './peer-files.js'
import { ArchiveRules, parentOf, rootName, type SentType, safeMode, senderPath } from './sent-archive.js'
import type { TarEntry } from './tar.js'
import { modeByContent, readLink, usualOwner } from './windows-files.js'

export interface Folder {
  readonly name: string
  /** Parents come first, and the order depends on the names alone. */
  readonly entries: readonly TarEntry[]
  read(entry: TarEntry): Promise<Uint8Array> | AsyncIterable<Uint8Array>
}

export interface FolderOptions {
  /** What errors call the folder. */
  readonly name: string
  /**
   * The purpose of the files, which selects their limits. Files for a mount keep their owners, while code will belong to the
   * peer's user.
   */
  readonly use: keyof typeof filesLimits
  /** Absolute paths that are not sent. */
  readonly withheld?: readonly string[]
}

export const ignoreFile = '.skeinignore'
/** Larger files are streamed. */
const bufferedBytesMax = 256 * 1024
/** Keeps the thread pool busy, without a long queue for a peer's own writes. */
export const fileReadConcurrency = 16

/**
 * Undefined if nothing is at the path, or a socket or a device. A link at the path itself is followed, as an engine does.
 * @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC; and the error of a file that cannot be read
 */
export async function folderOnDisk(
  path: string,
  { name, use, withheld = [] }: FolderOptions,
  platform = process.platform,
): Promise<Folder | undefined> {
  const top = await stat(path).catch(ignoreMissing)
  if (top === undefined || typeOf(top) === undefined) return undefined
  const root = await realpath(path)
  const onDisk = (at: string): Buffer => Buffer.concat([Buffer.from(root), Buffer.from(at.slice(rootName.length), 'latin1')])
  const ignored = top.isDirectory() ? await readFile(join(root, ignoreFile)).catch(ignoreMissing) : undefined
  const rules = rulesOf(ignored)
  const isWindows = platform === 'win32'
  const keyOf = (inside: string): string => (isWindows ? inside.toLowerCase() : inside)
  const skipped = new Set((await namesInside(resolve(path), root, withheld)).map(keyOf))
  const list = new EntryList(name, filesLimits[use])
  const visit = async (at: string, stats: Stats, isExcluded: boolean): Promise<void> => {
    const type = typeOf(stats)
    if (type === undefined) return
    const entry = {
      ...entryOf(at, type, isWindows ? 0o755 : stats.mode, type === 'file' ? stats.size : 0),
      ...(use === 'mount' && (isWindows ? usualOwner : { uid: stats.uid, gid: stats.gid })),
      ...(type === 'link' && { link: await readLink(onDisk(at)) }),
    }
    list.add(entry, { isExcluded })
    if (type !== 'directory') return
    const names = withoutPeerFiles((await readdir(onDisk(at), 'latin1')).sort())
    const children = names.flatMap((each) => {
      const displayPath = senderPath(`${at}/${each}`)
      const excluded = rules.excludes(displayPath)
      const isLeftOut = skipped.has(keyOf(displayPath)) || (excluded && !rules.mayIncludeBelow(displayPath))
      return isLeftOut ? [] : [{ path: `${at}/${each}`, excluded }]
    })
    for (let from = 0; from < children.length; from += fileReadConcurrency) {
      const some = children.slice(from, from + fileReadConcurrency)
      const found = await Promise.all(some.map(async (child) => ({ ...child, stats: await lstat(onDisk(child.path)) })))
      for (const child of found) await visit(child.path, child.stats, child.excluded)
    }
  }
  await visit(rootName, top, false)
  const read: Folder['read'] = ({ path: at, sizeBytes }) =>
    sizeBytes <= bufferedBytesMax ? readFile(onDisk(at)) : streamOf(onDisk(at), sizeBytes)
  return { name, entries: isWindows ? await withModesByContent(list.end(), onDisk) : list.end(), read }
}

/**
 * The paths of `files` relative to the folder, both as given and as the disk lists them. The two differ after a link, a Windows
 * short name, or another letter case.
 */
async function namesInside(folder: string, realFolder: string, files: readonly string[]): Promise<readonly string[]> {
  const real = await Promise.all(files.map((file) => realpath(file).catch(() => []))) // a pipe has no real path
  return [...files.map((file) => relative(folder, file)), ...real.flat().map((file) => relative(realFolder, file))]
}

function withModesByContent(entries: readonly TarEntry[], onDisk: (path: string) => Buffer): Promise<readonly TarEntry[]> {
  const limit = limitConcurrency(fileReadConcurrency)
  const withMode = async (entry: TarEntry): Promise<TarEntry> =>
    entry.type === 'file' ? { ...entry, mode: await limit(() => modeByContent(onDisk(entry.path))) } : entry
  return Promise.all(entries.map(withMode))
}

/** Files in memory have no modes or owners. Everybody may read them, and a script with `#!` may be run. */
export function folderInMemory(input: Uint8Array | Readonly<Record<string, Uint8Array>>, { name, use }: FolderOptions): Folder {
  const files = new Map<string, Uint8Array>()
  const list = new EntryList(name, filesLimits[use])
  const addFile = (path: string, data: Uint8Array): void => {
    files.set(path, data)
    list.add(entryOf(path, 'file', data[0] === 0x23 && data[1] === 0x21 ? 0o755 : 0o644, data.length), { isExcluded: false })
  }
  if (ArrayBuffer.isView(input)) addFile(rootName, input)
  else {
    const rules = rulesOf(input[ignoreFile])
    list.add(entryOf(rootName, 'directory', 0o755, 0), { isExcluded: false })
    for (const [path, data] of Object.entries(input).sort(([a], [b]) => (a < b ? -1 : 1)))
      if (!rules.excludes(path)) addFile(`${rootName}/${Buffer.from(path).toString('latin1')}`, data)
  }
  return { name, entries: list.end(), read: async ({ path }) => files.get(path) ?? new Uint8Array() }
}

/** Checks entries as they come. A directory that is excluded or implied is listed once something inside it is. */
class EntryList {
  readonly #rules: ArchiveRules
  readonly #entries = new Map<string, TarEntry>()
  readonly #excluded = new Map<string, TarEntry>()

  constructor(name: string, limit: FilesLimit) {
    this.#rules = new ArchiveRules(name, limit)
  }

  add(entry: TarEntry, { isExcluded }: { readonly isExcluded: boolean }): void {
    const parent = parentOf(entry.path)
    if (isExcluded) return void this.#excluded.set(entry.path, entry)
    if (parent !== '' && !this.#entries.has(parent))
      this.add(this.#excluded.get(parent) ?? entryOf(parent, 'directory', 0o755, 0), { isExcluded })
    this.#rules.add(entry)
    this.#entries.set(entry.path, entry)
  }

  end(): readonly TarEntry[] {
    this.#rules.end()
    return [...this.#entries.values()]
  }
}

/** As in `.gitignore`, a pattern without a slash in it matches at any depth. */
function rulesOf(file: Uint8Array = new Uint8Array()): IgnoreRules {
  const text = decodeCommented(file)
  if (typeof text !== 'string') throw invalidSpecError(ignoreFile, text.why, undefined)
  const patterns = text.split('\n').map((line) => line.trim())
  const lines = ['.git', '.skein', ...patterns].map((line) => line.replace(/^(!?)([^#!/][^/]*\/?)$/, '$1**/$2'))
  return new IgnoreRules(lines.join('\n'), ignoreFile)
}

/** Times are left out, so that a fresh checkout of the same files is no new version. */
function entryOf(path: string, type: SentType, mode: number, sizeBytes: number): TarEntry {
  return { path, type, mode: safeMode(type, mode), sizeBytes, modifiedMs: 0 }
}

function typeOf(stats: Stats): SentType | undefined {
  if (stats.isSymbolicLink()) return 'link'
  return stats.isDirectory() ? 'directory' : stats.isFile() ? 'file' : undefined
}

/** Reads one byte more than expected, so that the caller notices a file that has grown. */
async function* streamOf(file: Buffer, sizeBytes: number): AsyncGenerator<Uint8Array> {
  yield* createReadStream(file, { end: sizeBytes, highWaterMark: bufferedBytesMax })
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') throw error
  return undefined
}
