/**
 * Maintains a copy, in a Docker volume, of the files that a deploy uploaded for a mount. Tasks may change the copy, so a new
 * version is merged into it. For that, the volume also records what skein last wrote there.
 *
 * All access uses the engine's archive API, as `docker cp` does. The peer therefore needs no permissions on the volume, and need
 * not share a file system with the engine.
 */
import { createHash } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { filesLimits } from '../../../model/data/files.js'
import { type FileListing, type FileState, isSame, pathsToInspect, planMerge } from '../../files/merge.js'
import { parentOf, readSent, rootName, senderPath, stateFile } from '../../files/sent-archive.js'
import { archiveEnd, headerOf, paddingOf } from '../../files/tar.js'
import { type ReadEntry, readTar } from '../../files/tar-reader.js'
import { type Engine, ignoreStatuses } from './engine.js'

/** A container that mounts the volume at the path `at`. It need not be running. */
export interface CopyLocation {
  readonly engine: Engine
  readonly container: string
  readonly at: string
  readonly signal?: AbortSignal
}

export interface FilesCopyState {
  /** Counts the writes. They alternate between two files, so that a full disk or a crash leaves the earlier state. */
  readonly serial: number
  /** The digest of the version that was last merged in. Absent while a merge is under way. */
  readonly digest?: string
  /** What skein last wrote, by path: the base of the next three-way merge. */
  readonly base: readonly (readonly [string, FileState])[]
  /** The paths that an unfinished merge may have written or removed. */
  readonly pending: readonly string[]
}

const noState: FilesCopyState = { serial: 0, base: [], pending: [] }
/** A copy that tasks have made larger than this is not read as a whole. */
const listingLimit = { bytes: 2 * filesLimits.mount.bytesMax, entries: 2 * filesLimits.mount.entriesMax }

export async function stateOf(location: CopyLocation): Promise<FilesCopyState> {
  let newest = noState
  for (const serial of [0, 1]) {
    for await (const { content } of entriesAt(location, stateFile(serial))) {
      const state = parseState(String(await buffer(content)))
      if (state !== undefined && state.serial > newest.serial) newest = state
    }
  }
  return newest
}

/**
 * Merges a version of the files into the copy. Returns the paths at which the tasks' changes were kept.
 * @param archive Is read twice.
 */
export async function mergeInto(
  location: CopyLocation,
  state: FilesCopyState,
  version: { readonly name: string; readonly digest: string; readonly archive: () => AsyncIterable<Uint8Array> },
): Promise<readonly string[]> {
  const entries = () => readSent(version.archive(), version.name, filesLimits.mount)
  const next = new Map<string, FileState>()
  for await (const entry of entries()) next.set(entry.path, await fileStateOf(entry))
  const [base, pending] = [new Map(state.base), new Set(state.pending)]
  // A three-way merge of what skein last wrote (`base`), the new version (`next`) and what the volume holds now.
  const merge = planMerge({ base, next, pending, ...(await listCopy(location, base, next, pending)) })
  const touched = [...merge.write.keys(), ...merge.remove]
  await writeState(location, { serial: state.serial + 1, base: state.base, pending: [...new Set([...pending, ...touched])] })
  const modifiedMs = Date.now()
  async function* written(): AsyncGenerator<Uint8Array> {
    for await (const { path, type, link, sizeBytes, content } of entries()) {
      const shape = merge.write.get(path)
      if (shape === undefined) continue
      yield headerOf({ ...shape, path, type, link, sizeBytes, modifiedMs })
      yield* content
      yield paddingOf(sizeBytes)
    }
  }
  if (merge.write.size > 0) await put(location, written())
  for (const path of merge.remove) await remove(location, path)
  await writeState(location, { serial: state.serial + 2, digest: version.digest, base: [...merge.base], pending: [] })
  return merge.retained.map(senderPath)
}

/** Whether the copy holds exactly what skein has put there. Stops at the first difference. */
export async function isUnchanged(location: CopyLocation, state?: FilesCopyState): Promise<boolean> {
  const { digest, base: listed } = state ?? (await stateOf(location))
  const base = new Map(listed)
  let count = 0
  for await (const entry of entriesAt(location, rootName)) {
    if (!isSame(await fileStateOf(entry, [base]), base.get(entry.path))) return false
    count++
  }
  return digest !== undefined && count === base.size
}

/** The type of the copy's top entry, which is stored in the volume as `rootName`. Undefined if it is missing. */
export async function rootTypeOf(location: CopyLocation): Promise<FileState['type'] | undefined> {
  for await (const { type } of entriesAt(location, rootName)) return type
  return undefined
}

/**
 * Lists what the copy holds now. Beyond `listingLimit`, it reads only the paths that the merge needs, and `isComplete` is false.
 */
async function listCopy(
  location: CopyLocation,
  base: FileListing,
  next: FileListing,
  pending: ReadonlySet<string>,
): Promise<{ readonly now: FileListing; readonly isComplete: boolean }> {
  const seen = new Map<string, FileState>()
  let [bytes, isComplete] = [0, true]
  for await (const entry of entriesAt(location, rootName)) {
    seen.set(entry.path, await fileStateOf(entry, [base, next]))
    bytes += entry.sizeBytes
    isComplete = bytes <= listingLimit.bytes && seen.size <= listingLimit.entries
    if (!isComplete) break
  }
  if (isComplete) return { now: seen, isComplete }
  // A path that the new version does not touch may count as unchanged.
  const now = new Map([...base, ...seen])
  for (const path of pathsToInspect(base, next, pending).filter((each) => !seen.has(each))) {
    now.delete(path)
    if (path !== rootName && now.get(parentOf(path))?.type !== 'directory') continue
    for await (const entry of entriesAt(location, path)) {
      now.set(path, await fileStateOf({ ...entry, path }, [base, next]))
      break
    }
  }
  return { now, isComplete }
}

/** @param known A file is read only if it has the size that one of these listings expects. */
async function fileStateOf(entry: ReadEntry, known?: readonly FileListing[]): Promise<FileState> {
  const { path, type, mode, uid, gid, link, sizeBytes, content } = entry
  if (type !== 'file') return { type, content: link, mode, uid, gid }
  const hash = createHash('sha256')
  if (known?.some((listing) => listing.get(path)?.content.startsWith(`${sizeBytes}:`)) ?? true)
    for await (const chunk of content) hash.update(chunk)
  return { type, content: `${sizeBytes}:${hash.digest('base64url')}`, mode, uid, gid }
}

/** The entry at a path and those below it. Nothing if the path does not exist. */
async function* entriesAt({ engine, container, at, signal }: CopyLocation, path: string): AsyncGenerator<ReadEntry, void> {
  const query = { path: `${at}/${Buffer.from(path, 'latin1').toString()}` }
  const response = await engine.stream('GET', `/containers/${container}/archive`, { query, signal }).catch(ignoreStatuses(404))
  if (response === undefined) return
  try {
    yield* readTar(response)
  } finally {
    response.destroy()
  }
}

async function put({ engine, container, at, signal }: CopyLocation, entries: AsyncIterable<Uint8Array> | Iterable<Uint8Array>) {
  async function* archive(): AsyncGenerator<Uint8Array> {
    yield* entries
    yield archiveEnd
  }
  const file = Readable.from(archive(), { objectMode: false })
  try {
    await engine.call('PUT', `/containers/${container}/archive`, { query: { path: at }, file, signal, timeoutMs: 600_000 })
  } finally {
    file.destroy()
  }
}

/**
 * The engine has no call that deletes a file, and the image may have no `rm`. But the engine clears a path before it unpacks an
 * entry there, and a hard link to nothing then creates nothing. The request fails, so the result is checked instead.
 */
async function remove(location: CopyLocation, path: string): Promise<void> {
  const entry = { path, type: 'hard-link', link: 'nothing', mode: 0, sizeBytes: 0, modifiedMs: 0 } as const
  await put(location, [headerOf(entry)]).catch(ignoreStatuses(404, 500))
  for await (const _entry of entriesAt(location, path)) throw new Error(`the engine did not remove ${senderPath(path)}`)
}

async function writeState(location: CopyLocation, state: FilesCopyState): Promise<void> {
  const data = Buffer.from(JSON.stringify(state))
  const header = headerOf({ path: stateFile(state.serial), type: 'file', mode: 0o600, sizeBytes: data.length, modifiedMs: 0 })
  await put(location, [header, data, paddingOf(data.length)])
}

/** Undefined for a file whose write was cut off. */
function parseState(text: string): FilesCopyState | undefined {
  try {
    const state = JSON.parse(text) as FilesCopyState
    return Number.isSafeInteger(state.serial) && Array.isArray(state.base) && Array.isArray(state.pending) ? state : undefined
  } catch {
    return undefined
  }
}
