/**
 * Recognises the entries that macOS's tar adds to an archive. Before each file with extended attributes, it writes a file `._NAME`
 * that holds them in the AppleDouble format. On many Macs, every new file has such an attribute.
 * @see RFC 1740, appendix B
 */
import { posix } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Entry } from './mirror/changes.js'
import { listPaths } from './mirror/changes.js'
import type { ReadEntry } from './tar-reader.js'

export interface ArchiveItem {
  readonly entry: Entry
  readonly read: ReadEntry
  /** Set for an AppleDouble entry: the path whose attributes it holds. Its content is in memory, and stays valid. */
  readonly describes?: string
}

const magic = Buffer.from([0x00, 0x05, 0x16, 0x07])
/** A possible AppleDouble entry is held in memory until the next entry is known. Only a resource fork makes one larger. */
const heldBytesMax = 1024 * 1024

/** Passes all items on, and sets `describes` on the AppleDouble entries. A user's own file may begin with `._` too. */
export async function* markAppleDoubles(items: AsyncIterable<ArchiveItem>): AsyncGenerator<ArchiveItem> {
  let held: HeldItem | undefined
  for await (const item of items) {
    if (held !== undefined) yield marked(held, item.entry.path)
    const { type, path, sizeBytes, isSparse } = item.entry
    const isCandidate = type === 'file' && !isSparse && sizeBytes <= heldBytesMax && posix.basename(path).startsWith('._')
    held = isCandidate ? { item, content: await buffer(item.read.content) } : undefined
    if (held === undefined) yield item
  }
  if (held !== undefined) yield marked(held, undefined)
}

/** @param paths The first few of `count` entries. */
export function appleDoubleWarning(paths: readonly string[], count: number): string | undefined {
  if (count === 0) return undefined
  const named = listPaths(paths, count)
  return `the archive has macOS metadata files (${named}); if you created it on a Mac, use COPYFILE_DISABLE=1 tar to leave them out`
}

interface HeldItem {
  readonly item: ArchiveItem
  readonly content: Buffer
}

function marked({ item, content }: HeldItem, nextPath: string | undefined): ArchiveItem {
  const { path } = item.entry
  const subject = posix.join(posix.dirname(path), posix.basename(path).slice('._'.length))
  const hasMagic = content.subarray(0, magic.length).equals(magic)
  // `._.` describes the top directory. Its place alone shows that, because no file is archived before its directory. At the end
  // of an archive, its content does.
  const isAppleDouble =
    path === '0/._.' ? nextPath === subject || (hasMagic && nextPath === undefined) : hasMagic && nextPath === subject
  return { ...item, read: { ...item.read, content: chunksOf(content) }, ...(isAppleDouble && { describes: subject }) }
}

async function* chunksOf(content: Buffer): AsyncGenerator<Buffer> {
  yield content
}
