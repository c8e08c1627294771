/**
 * Adjusts the paths of an imported archive to the layout of the destination volume, whose root is `0` in entry paths. Tasks see
 * all of an ordinary volume. In a volume of sent files, those that a deploy uploads, they see only one folder, next to which
 * skein keeps two state files.
 */
import type { ArchiveItem } from './apple-double.js'
import { displayPath, type Entry, type ImportDestination, isAtOrBelow, PermanentMirrorError } from './mirror/changes.js'
import { rootName, stateFile } from './sent-archive.js'

const content = `0/${rootName}`
const stateFiles = [0, 1].map((serial) => `0/${stateFile(serial)}`)

/** The entry path of the directory that tasks mount. */
export function seenPathOf({ isSent }: ImportDestination): string {
  return isSent ? content : '0'
}

/**
 * Rewrites the entries' paths for the destination. An export of sent files includes the state files and the folder, while any
 * other archive holds only the folder's contents. Either kind of archive can go into either kind of volume.
 * @throws {PermanentMirrorError}
 */
export async function* adaptLayout(
  items: AsyncIterable<ArchiveItem>,
  destination: ImportDestination,
): AsyncGenerator<ArchiveItem> {
  const to = seenPathOf(destination)
  const buffered: ArchiveItem[] = []
  let from: string | undefined
  for await (const item of items) {
    buffered.push(item)
    // The first entry below the top tells the kinds apart.
    if (from === undefined && mayWait(item, buffered.length)) continue
    from ??= isOfSentFiles(item.entry) ? content : '0'
    if (from === '0' && destination.top?.holds === 'one-file')
      throw new PermanentMirrorError('tasks mount it as a single file, and the archive holds a directory')
    for (const each of buffered.splice(0)) yield* moved(each, from, to)
  }
  for (const each of buffered) yield* moved(each, '0', to)
}

/** Whether the item says nothing about the kind of archive. @param count Its position, from 1. */
function mayWait({ entry, describes }: ArchiveItem, count: number): boolean {
  // An AppleDouble entry leaves the decision to the file that it describes, which comes next.
  return describes === undefined ? entry.path === '0' && count === 1 : count <= 2
}

/** Whether the entry shows that the archive is an export of sent files. skein writes its state files with mode 0600 and time 0. */
function isOfSentFiles({ path, mode, modifiedUs }: Entry): boolean {
  return isAtOrBelow(path, content) || (stateFiles.includes(path) && mode === 0o600 && modifiedUs === 0)
}

function moved(item: ArchiveItem, from: string, to: string): readonly ArchiveItem[] {
  const { path, type, link } = item.entry
  if (!isAtOrBelow(path, from)) {
    // macOS's tar has added this entry for the top, the folder or a state file.
    if (item.describes !== undefined && ['0', content, ...stateFiles].includes(item.describes)) return []
    if (path === '0' || stateFiles.includes(path)) return from === to ? [item] : []
    throw new PermanentMirrorError(
      `the archive is an export of uploaded files, and ${displayPath(path)} lies outside its ${rootName}; move it there`,
    )
  }
  // The top entry must not be a link, because the engine would follow it on the host.
  if (path === from && type !== 'directory' && type !== 'file')
    throw new PermanentMirrorError(`${displayPath(path)} leads outside its directory`)
  const move = (each: string): string => to + each.slice(from.length)
  return [{ ...item, entry: { ...item.entry, path: move(path), link: type === 'hard-link' ? move(link) : link } }]
}
