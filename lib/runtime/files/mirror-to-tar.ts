/**
 * Produces the tar archive of a volume export. The input is the stream of entries and data blocks (`MirrorChange`) that would
 * copy the volume to an empty receiver. Sparse files use GNU's format 1.0, which GNU tar and bsdtar read.
 */

import { createHash } from 'node:crypto'
import { sumBy } from '../../base/values/sum.js'
import { type Entry, type FileExtent, type MirrorChange, zeroBlock } from './mirror/changes.js'
import { rootName } from './sent-archive.js'
import { archiveEnd, headerOf, paddingOf } from './tar.js'
import { recordsOf } from './tar-attributes.js'
import { checksumBlockOf, checksumComment, newChecksum } from './tar-checksum.js'

/** An interrupted export is compared and continued in pieces of this size. */
export const exportPieceBytes = 1024 * 1024
export const pieceDigestBytes = 16

export function pieceDigestOf(piece: Uint8Array): Buffer {
  return createHash('sha256').update(piece).digest().subarray(0, pieceDigestBytes)
}

/**
 * The archive as `data` at its positions, with `progress`, and an `end` that has its size.
 * @param have The digests of the pieces that the reader has already. Those pieces are left out.
 */
export async function* tarOf(
  changes: AsyncIterable<MirrorChange> | Iterable<MirrorChange>,
  have: Uint8Array,
  { withChecksum = true } = {},
): AsyncGenerator<MirrorChange> {
  const piece = Buffer.allocUnsafe(exportPieceBytes)
  let [at, filled, changedBytes] = [0, 0, 0]
  function* flush(): Generator<MirrorChange> {
    const bytes = piece.subarray(0, filled)
    const from = (at / exportPieceBytes) * pieceDigestBytes
    if (from >= have.length || !pieceDigestOf(bytes).equals(have.subarray(from, from + pieceDigestBytes))) {
      changedBytes += filled
      yield { type: 'data', at, bytes: Buffer.from(bytes) }
    }
    at += filled
    filled = 0
  }
  function* write(bytes: Buffer): Generator<MirrorChange> {
    for (let from = 0; from < bytes.length;) {
      const count = bytes.copy(piece, filled, from)
      from += count
      filled += count
      if (filled === exportPieceBytes) yield* flush()
    }
  }
  const checksum = withChecksum ? newChecksum() : undefined
  for await (const part of partsOf(changes, checksum && checksumComment)) {
    if (Buffer.isBuffer(part)) {
      checksum?.update(part)
      yield* write(part)
    } else yield part
  }
  if (checksum !== undefined) yield* write(checksumBlockOf(checksum))
  if (filled > 0) yield* flush()
  yield { type: 'end', totalBytes: at, changedBytes }
}

async function* partsOf(
  changes: AsyncIterable<MirrorChange> | Iterable<MirrorChange>,
  comment: string | undefined,
): AsyncGenerator<Buffer | MirrorChange> {
  let content: Content | undefined
  for await (const change of changes) {
    if (change.type === 'progress' || change.type === 'warning') yield change
    if (change.type === 'data') yield* content?.write(change.at, change.bytes) ?? []
    if (change.type !== 'entry') continue
    yield* content?.end() ?? []
    const { entry, extents } = change
    content = new Content(extents ?? [[0, entry.sizeBytes]])
    yield headOf(entry, extents, comment)
  }
  yield* content?.end() ?? []
  yield archiveEnd
}

function headOf(entry: Entry, extents: readonly FileExtent[] | undefined, comment: string | undefined): Buffer {
  // An entry's path begins with the index of its volume, which becomes `.` in the archive. `extents` are the `[offset, length]`
  // ranges in which a sparse file has data.
  const { type, modifiedUs, sizeBytes } = entry
  const isTop = !entry.path.includes('/')
  // An archive cannot have a file as its top, so a single file gets the name that it has in an export of uploaded files.
  const relative = (path: string): string => path.replace(/^\d+/, isTop && type !== 'directory' ? `./${rootName}` : '.')
  const path = relative(entry.path) + (type === 'directory' ? '/' : '')
  const link = type === 'hard-link' ? relative(entry.link) : entry.link
  const time = modifiedUs % 1e6 === 0 && modifiedUs >= 0 ? {} : { mtime: (modifiedUs / 1e6).toFixed(6) }
  // A reader looks for the comment in the first block of records, so the attributes follow it.
  const more = { ...time, ...(isTop && comment !== undefined && { comment }), ...recordsOf(entry.attributes) }
  const plain = { ...entry, path, link, modifiedMs: modifiedUs / 1000, more }
  if (extents === undefined) return headerOf(plain)
  const map = Buffer.from(`${[extents.length + 1, ...extents.flat(), sizeBytes, 0].join('\n')}\n`)
  const padding = paddingOf(map.length)
  const sparse = { major: '1', minor: '0', name: path, realsize: String(sizeBytes) }
  const header = headerOf({
    ...plain,
    path: `./GNUSparseFile.0/${path.replace(/.*\/|[^!-~]/gs, '').slice(0, 80)}`,
    sizeBytes: extents.reduce((sum, [, bytes]) => sum + bytes, map.length + padding.length),
    more: { ...more, ...Object.fromEntries(Object.entries(sparse).map(([key, value]) => [`GNU.sparse.${key}`, value])) },
  })
  return Buffer.concat([header, map, padding])
}

/** Yields exactly the bytes that the header has announced, also if the file changes meanwhile. */
class Content {
  readonly #extents: readonly FileExtent[]
  #index = 0
  #at = 0

  constructor(extents: readonly FileExtent[]) {
    this.#extents = extents
  }

  /** Extents begin and end at the edges of blocks. */
  *write(at: number, bytes: Buffer): Generator<Buffer> {
    yield* this.#zerosUpTo(at)
    if (at < (this.#extents[this.#index]?.[0] ?? Number.POSITIVE_INFINITY)) return
    this.#at = at + bytes.length
    yield bytes
  }

  *end(): Generator<Buffer> {
    yield* this.#zerosUpTo(Number.POSITIVE_INFINITY)
    yield paddingOf(sumBy(this.#extents, ([, bytes]) => bytes))
  }

  *#zerosUpTo(position: number): Generator<Buffer> {
    for (; this.#index < this.#extents.length; this.#index++) {
      const [from, sizeBytes] = this.#extents[this.#index] as FileExtent
      const end = Math.min(position, from + sizeBytes)
      for (let at = Math.max(this.#at, from); at < end; at += zeroBlock.length) yield zeroBlock.subarray(0, end - at)
      if (position < from + sizeBytes) return
    }
  }
}
