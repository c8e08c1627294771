/**
 * A service can back up a volume with its own command, such as a database dump, which prints a tar archive or a single file.
 * These functions convert that output to the form that a backup stores, and the stored form to a tar archive for a restore.
 */
import { posix } from 'node:path'
import { natural, object, string } from '../../base/wire/decode.js'
import { databaseMarkers } from '../../model/data/database-markers.js'
import { type Entry, type MirrorChange, PermanentMirrorError, type Top } from '../../runtime/files/mirror/changes.js'
import { tarOf } from '../../runtime/files/mirror-to-tar.js'
import { archiveEnd, headerOf, paddingOf } from '../../runtime/files/tar.js'
import { changesOfTar } from '../../runtime/files/tar-to-mirror.js'

type Bytes = AsyncIterable<Uint8Array>

/** A directory of the volume, with the owner and mode that it has on the node. The root's path is empty. */
export interface VolumeDirectory extends Top {
  readonly path: string
}

/** Learns what an archive holds while it is read. */
export interface ArchiveListener {
  onWarning(text: string): void
  /**
   * Called for each database marker (a file name that identifies a database's directory) that is nearer to the root than all
   * earlier ones. The path is relative to the volume.
   */
  onMarker(path: string): void
}

/** The check of an archive keeps the names of its directories and links in the leader's memory. */
const namesBytesMax = 128 * 1024 * 1024
const bytesPerName = 64

/** No stored archive begins like this, because its first entry is the top directory. */
const filePrefix = 'skein file '
const readFileHead = object({ file: string, mode: natural, uid: natural, gid: natural, modifiedMs: natural })

/** The top of a volume, and each directory down to `path`. */
export function directoriesTo(path: string | undefined): readonly string[] {
  const names = path?.split('/') ?? []
  return ['', ...names.map((_, at) => names.slice(0, at + 1).join('/'))]
}

/**
 * Reads the archive as a restore will, so that a bad one fails now, and moves its entries into the last of `directories`. These
 * keep their real owners and modes: pg_basebackup lists no top directory, and other commands list a temporary one.
 * @throws {PermanentMirrorError}, or ERR_SKEIN_BAD_MESSAGE for a damaged archive
 */
export async function* storedArchive(
  output: Bytes,
  directories: readonly VolumeDirectory[],
  wallMs: number,
  { onWarning, onMarker }: ArchiveListener,
): AsyncGenerator<Uint8Array> {
  const top = directories.at(-1)
  // In an entry's path, the archive's root is named `0`, so `slice(2)` gives the path relative to that root.
  const moved = (path: string): string => posix.join('0', top?.path ?? '', path.slice(2))
  const common = { type: 'directory', modifiedUs: Math.floor(wallMs) * 1000, sizeBytes: 0, link: '', isSparse: false } as const
  let namesBytes = 0
  let markerDepth = Number.POSITIVE_INFINITY
  const enter = (entry: Entry): readonly MirrorChange[] => {
    const { type, path, link } = entry
    if (type === 'directory' || type === 'link') namesBytes += bytesPerName + path.length + link.length
    if (namesBytes > namesBytesMax) throw new PermanentMirrorError('the archive has too many directories and links')
    if (path === '0') return []
    if (databaseMarkers.includes(posix.basename(path)) && path.split('/').length < markerDepth) {
      markerDepth = path.split('/').length
      // An entry's path has one character for each byte.
      onMarker(posix.join(top?.path ?? '', Buffer.from(path.slice(2), 'latin1').toString()))
    }
    return [{ type: 'entry', entry: { ...entry, path: moved(path), link: type === 'hard-link' ? moved(link) : link } }]
  }
  async function* changes(): AsyncGenerator<MirrorChange> {
    for (const { path, mode, uid, gid } of directories)
      yield { type: 'entry', entry: { ...common, path: posix.join('0', path), mode, uid, gid } }
    yield* changesOfTar(
      output,
      { key: '', enter, block: (at, bytes) => [{ type: 'data', at, bytes }], end: () => [] },
      { allowsOutsideLinks: true, destination: { isSent: false, top }, isBackup: true, onWarning },
    )
  }
  // The backup's encryption authenticates every byte, so a checksum would only cost the leader CPU time.
  for await (const change of tarOf(changes(), new Uint8Array(), { withChecksum: false }))
    if (change.type === 'data') yield change.bytes
}

/** A tar header needs the file's size, which is known only at the end. So one line of JSON precedes the content instead. */
export async function* storedFile(
  output: Bytes,
  file: string,
  { mode, uid, gid }: Top,
  wallMs: number,
): AsyncGenerator<Uint8Array> {
  yield Buffer.from(`${filePrefix}${JSON.stringify({ file, mode, uid, gid, modifiedMs: Math.floor(wallMs) })}\n`)
  yield* output
}

/**
 * A stored volume as a tar archive.
 * @param storedBytes The length of `stored`.
 * @param onFile Called before the first byte if the backup holds one file instead of an archive.
 */
export async function* restoredArchive(
  stored: Bytes,
  storedBytes: number,
  onFile?: (file: string) => void,
): AsyncGenerator<Uint8Array> {
  let start: Buffer | undefined = Buffer.alloc(0)
  let end: readonly Buffer[] = []
  for await (const chunk of stored) {
    if (start === undefined) {
      yield chunk
      continue
    }
    start = Buffer.concat([start, chunk])
    if (filePrefix.startsWith(start.toString('latin1', 0, filePrefix.length))) {
      const lineBytes = start.indexOf('\n') + 1
      if (lineBytes === 0) continue
      const { file, ...top } = readFileHead(JSON.parse(start.toString('latin1', filePrefix.length, lineBytes)), 'file')
      onFile?.(file)
      const sizeBytes = storedBytes - lineBytes
      for (const path of directoriesTo(file).slice(0, -1))
        yield headerOf({ ...top, path: `./${path}`, type: 'directory', sizeBytes: 0 })
      yield headerOf({ ...top, path: `./${file}`, type: 'file', mode: top.mode & 0o644, sizeBytes })
      yield start.subarray(lineBytes)
      end = [paddingOf(sizeBytes), archiveEnd]
    } else yield start
    start = undefined
  }
  yield* end
}
