/**
 * Selects a file or folder in the tar archive of a backed-up volume. The archive has no index, so it is read from its start, in
 * constant memory. In an entry's path, `0` is the top of the volume.
 */
import { SkeinError } from '../../base/errors.js'
import type { ArchiveItem } from '../../runtime/files/apple-double.js'
import { adaptLayout } from '../../runtime/files/import-layout.js'
import { isAtOrBelow, PermanentMirrorError } from '../../runtime/files/mirror/changes.js'
import { itemsOf } from '../../runtime/files/tar-to-mirror.js'

export interface Selection {
  /** Opens the archive. It may be called twice. */
  archive(): AsyncIterable<Uint8Array>
  /** The entry path of the file or folder. */
  readonly top: string
  /** A backup command wrote the archive, so a later version of a file may come anywhere. */
  readonly mayBeScattered: boolean
  notFound(): SkeinError
}

/**
 * The entries at and below `top`. A file that was truncated during a live backup comes several times in a row, and the last
 * version counts.
 * @throws {SkeinError} ERR_SKEIN_NOT_FOUND, ERR_SKEIN_BAD_MESSAGE
 */
export async function* selectedItems(selection: Selection): AsyncGenerator<ArchiveItem> {
  let [isFound, isFolder] = [false, false]
  for await (const item of allItems(selection)) {
    if (isAtOrBelow(item.entry.path, selection.top)) {
      isFound = true
      isFolder ||= item.entry.type === 'directory' || item.entry.path !== selection.top
      yield item
    } else if (isFound && !isFolder && !selection.mayBeScattered) return
  }
  if (!isFound) throw selection.notFound()
}

/** Like `selectedItems`, but a hard link to a file outside the selection comes last, as that file. */
export async function* selfContainedItems(selection: Selection): AsyncGenerator<ArchiveItem> {
  const linksTo = new Map<string, string[]>()
  for await (const item of selectedItems(selection)) {
    const { type, path, link } = item.entry
    if (type === 'hard-link' && !isAtOrBelow(link, selection.top)) linksTo.getOrInsert(link, []).push(path)
    else yield item
  }
  if (linksTo.size === 0) return
  const lacking = new Set(linksTo.keys())
  for await (const { entry, read } of allItems(selection)) {
    const [first, ...others] = linksTo.get(entry.path) ?? []
    if (first === undefined && lacking.size === 0) return
    if (first === undefined || entry.type !== 'file') continue
    lacking.delete(entry.path)
    yield { entry: { ...entry, path: first }, read }
    for (const path of others) yield { entry: { ...entry, type: 'hard-link', path, link: first, sizeBytes: 0 }, read }
  }
  if (lacking.size > 0) throw refusedError('a hard link leads to no file')
}

async function* allItems({ archive }: Selection): AsyncGenerator<ArchiveItem> {
  try {
    yield* adaptLayout(itemsOf(archive()), { isSent: false, mayBeFile: true })
  } catch (error) {
    throw error instanceof PermanentMirrorError ? refusedError(error.message) : error
  }
}

function refusedError(reason: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `the archive is refused: ${reason}`, { path: 'archive' })
}
