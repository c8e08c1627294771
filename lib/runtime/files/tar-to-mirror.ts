/**
 * Converts a tar archive for a volume import into the changes (`MirrorChange`) that make the volume equal to it. `remote` knows
 * the volume's current files, so only differences are sent. In entry paths, the volume's root is `0`. Entries that lead outside
 * the volume are rejected.
 */

import { type ArchiveItem, appleDoubleWarning, markAppleDoubles } from './apple-double.js'
import { adaptLayout, seenPathOf } from './import-layout.js'
import {
  displayPath,
  type Entry,
  type ImportDestination,
  isAtOrBelow,
  listPaths,
  type MirrorChange,
  mirrorBlockBytes,
  namedMax,
  PermanentMirrorError,
  parentOf,
  zeroBlock,
} from './mirror/changes.js'
import type { RemoteIndex } from './mirror/remote-index.js'
import { verifyTarChecksum } from './tar-checksum.js'
import { type ReadEntry, readTar } from './tar-reader.js'

/** As in Linux. */
const linksFollowedMax = 40
const pathBytesMax = 4_000

interface ImportRules {
  readonly allowsOutsideLinks: boolean
  /**
   * Describes the volume. With `isSent`, it holds files that a deploy uploaded, and tasks mount only one folder of it. `top` has
   * the owner and mode of the existing data, and whether it is empty.
   */
  readonly destination?: ImportDestination
  /** The archive is a backup's, so macOS's metadata files in it are data like any other. */
  readonly isBackup?: boolean
  readonly onWarning?: ((text: string) => void) | undefined
}

/** For a directory that an archive has files in, but no entry for. */
const impliedDirectory = { mode: 0o755, uid: 0, gid: 0 }

/** @throws {PermanentMirrorError}, and what `readTar` throws */
export async function* changesOfTar(
  archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  remote: Pick<RemoteIndex, 'key' | 'enter' | 'block'> & { end(totalBytes: number): Iterable<MirrorChange> },
  { allowsOutsideLinks, destination = { isSent: false }, isBackup, onWarning }: ImportRules,
): AsyncGenerator<MirrorChange> {
  const mountedPath = seenPathOf(destination)
  const directories = new Set<string>()
  const links = new Map<string, string>()
  function* parents(path: string, of: Entry): Generator<MirrorChange> {
    if (path === '' || directories.has(path)) return
    if (links.has(path))
      throw new PermanentMirrorError(
        `${displayPath(of.path)} lies behind the link ${displayPath(path)}, and may lead outside its directory`,
      )
    yield* parents(parentOf(path), of)
    directories.add(path)
    const { mode, uid, gid } = (isAtOrBelow(path, mountedPath) && destination.top) || impliedDirectory
    yield* remote.enter({
      path,
      type: 'directory',
      mode,
      uid,
      gid,
      modifiedUs: of.modifiedUs,
      sizeBytes: 0,
      link: '',
      isSparse: false,
    })
  }
  const withAttributes: string[] = []
  const appleDoubles: string[] = []
  let [totalBytes, hasFiles, attributed, appleDoubleCount] = [0, false, 0, 0]
  // AppleDouble entries are imported like other files, as GNU tar extracts them, because a restored backup must not lose any. Only
  // the one that macOS's tar writes before the top directory is left out: the import of an empty directory must stay empty.
  async function* items(): AsyncGenerator<ArchiveItem> {
    let isFirst = true
    for await (const item of markAppleDoubles(itemsOf(archive))) {
      if (item.describes !== undefined && appleDoubleCount++ < namedMax) appleDoubles.push(item.entry.path)
      if (!isFirst || item.describes !== '0') yield item
      isFirst = false
    }
  }
  for await (const { entry, read, describes } of adaptLayout(isBackup ? itemsOf(archive) : items(), destination)) {
    const { path, type, link } = entry
    // An entry with a `mask` has an ACL or extended attributes that are not imported. The warning names the first few.
    if (read.mask !== undefined && attributed++ < namedMax) withAttributes.push(path)
    // A folder that looks empty in Finder can still hold its view settings.
    const isMetadata = !isBackup && (describes !== undefined || path === `${mountedPath}/.DS_Store`)
    hasFiles ||= !isMetadata && isAtOrBelow(path, mountedPath) && (path !== mountedPath || type === 'file')
    yield* parents(parentOf(path), entry)
    if (type !== 'directory' && ((path === '0' && !destination.mayBeFile) || directories.has(path)))
      throw new PermanentMirrorError(`${displayPath(path)} is both a directory and a ${type}`)
    // Some archivers store a file that they meet twice as a link to itself.
    if (type === 'hard-link' && link === path) continue
    if (type === 'directory') directories.add(path)
    if (type === 'link') links.set(path, link)
    else links.delete(path)
    yield* remote.enter(entry)
    if (type !== 'file') continue
    for await (const [at, bytes] of blocksOf(read, entry.sizeBytes)) yield* remote.block(at, bytes)
    totalBytes += read.sizeBytes
  }
  // An archive without files is accepted for an empty destination, because disaster recovery also imports the exports of empty
  // volumes.
  const wouldEmpty = !hasFiles && (destination.top?.holds ?? 'nothing') !== 'nothing'
  if ((directories.size === 0 && !hasFiles) || wouldEmpty) throw new PermanentMirrorError('the archive is empty')
  const [outside] = allowsOutsideLinks ? [] : [...links].filter(([path]) => leadsOutside(path, links, mountedPath))
  if (outside !== undefined) {
    const [path, link] = [displayPath(outside[0]), displayPath(outside[1])]
    throw new PermanentMirrorError(
      `the link ${path} leads outside its directory, to ${link}; remove it, or accept it with --outside-links`,
    )
  }
  if (attributed > 0)
    onWarning?.(
      `some ACLs or extended attributes of ${listPaths(withAttributes, attributed)} are not kept; create the archive with GNU tar's --xattrs and without --acls, or set them again`,
    )
  const appleWarning = appleDoubleWarning(appleDoubles, appleDoubleCount)
  if (appleWarning !== undefined) onWarning?.(appleWarning)
  // The key identifies the listing that these changes are based on. The receiver rejects them if another import has begun since.
  yield { type: 'key', key: remote.key }
  yield* remote.end(totalBytes)
}

/** The archive's entries, with paths that stay inside the volume. @throws {PermanentMirrorError} */
export async function* itemsOf(archive: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<ArchiveItem> {
  for await (const read of readTar(verifyTarChecksum(archive))) yield { entry: entryOf(read), read }
}

function entryOf(read: ReadEntry): Entry {
  const { path, type, link, mode, mask = mode, uid, gid, modifiedMs, sizeBytes, sparse, isPipe, attributes } = read
  const inside = insidePath(path)
  const own = isPipe ? 'pipe' : sparse === undefined ? type : 'file'
  if (own === 'other')
    throw new PermanentMirrorError(`${displayPath(inside)} is a device or of an unknown type; leave it out of the archive`)
  return {
    path: inside,
    type: own,
    mode: attributes?.['system.posix_acl_access'] === undefined ? mode & mask : mode,
    uid,
    gid,
    modifiedUs: Math.round(modifiedMs * 1000),
    sizeBytes: own === 'file' ? (sparse?.sizeBytes ?? sizeBytes) : 0,
    link: own === 'hard-link' ? insidePath(link) : own === 'link' ? link : '',
    isSparse: sparse !== undefined,
    ...(attributes && own !== 'hard-link' && { attributes }),
  }
}

function insidePath(path: string): string {
  const names = path.split('/').filter((name) => name !== '' && name !== '.')
  if (path.startsWith('/') || names.includes('..'))
    throw new PermanentMirrorError(`${displayPath(path)} leads outside its directory`)
  if (path.length > pathBytesMax) throw new PermanentMirrorError(`${displayPath(path)} is longer than ${pathBytesMax} bytes`)
  return ['0', ...names].join('/')
}

/** Follows the archive's other links too, as the kernel will. A loop leads nowhere. */
function leadsOutside(path: string, links: ReadonlyMap<string, string>, top: string): boolean {
  const ahead = path.split('/').slice(1).reverse()
  let at = '0'
  for (let followed = 0; ahead.length > 0 && followed <= linksFollowedMax;) {
    const name = ahead.pop()
    if (name === '' || name === '.') continue
    const next = name === '..' ? parentOf(at) : `${at}/${name}`
    const link = links.get(next)
    if (!isAtOrBelow(next, top) || link?.startsWith('/')) return true
    if (link === undefined) at = next
    else {
      ahead.push(...link.slice(0, pathBytesMax).split('/').reverse())
      followed++
    }
  }
  return false
}

/** Cuts a file into `[offset, bytes]` blocks of `mirrorBlockBytes`, with zeros for the holes of a sparse file. */
export async function* blocksOf({ content, sparse }: ReadEntry, sizeBytes: number): AsyncGenerator<readonly [number, Buffer]> {
  const extents = (sparse?.extents ?? [[0, sizeBytes]]).values()
  let [blockAt, at, left] = [0, 0, 0]
  let block: Buffer | undefined
  function* upTo(position: number): Generator<readonly [number, Buffer]> {
    for (; blockAt < sizeBytes && Math.min(sizeBytes, blockAt + mirrorBlockBytes) <= position; blockAt += mirrorBlockBytes) {
      yield [blockAt, block ?? (sizeBytes - blockAt < mirrorBlockBytes ? zeroBlock.subarray(0, sizeBytes - blockAt) : zeroBlock)]
      block = undefined
    }
  }
  for await (const chunk of content) {
    for (let from = 0; from < chunk.length;) {
      while (left === 0) [at, left] = extents.next().value as readonly [number, number]
      yield* upTo(at)
      block ??= Buffer.alloc(Math.min(mirrorBlockBytes, sizeBytes - blockAt))
      const count = chunk.copy(block, at - blockAt, from, Math.min(chunk.length, from + left))
      from += count
      at += count
      left -= count
    }
  }
  yield* upTo(sizeBytes)
}
