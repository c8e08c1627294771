/** Rejects the entries of an archive that could write outside the directory in which it is unpacked. Pure. */
import { SkeinError } from '../../../base/errors.js'
import { escapeControls } from '../../../base/text/escape-controls.js'
import type { ReadEntry } from '../tar-reader.js'

/** The names of an archive's symbolic links are held in memory. */
const linkCharsMax = 16 * 1024 ** 2

export class EntryRules {
  readonly #links = new Set<string>()
  #linkChars = 0

  /** Returns the parts of the entry's path. @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE */
  add({ path, type, link, isPipe, sparse }: Pick<ReadEntry, 'path' | 'type' | 'link' | 'isPipe' | 'sparse'>): readonly string[] {
    const parts = this.#partsOf(path)
    if (type === 'other' && !isPipe && !sparse) throw rejectedEntry(path, 'is a device, or of an unknown type')
    if (type !== 'directory' && parts.length === 0) throw rejectedEntry(path, 'would replace the destination')
    // A hard link to a symbolic link is a symbolic link too.
    if (type === 'link' || (type === 'hard-link' && this.#links.has(this.#partsOf(link).join('/')))) {
      this.#links.add(parts.join('/'))
      this.#linkChars += path.length
      if (this.#linkChars > linkCharsMax) throw rejectedEntry(path, 'is one symbolic link too many; copy fewer at once')
    }
    return parts
  }

  #partsOf(path: string): readonly string[] {
    if (path.length > 4096) throw rejectedEntry(`${path.slice(0, 100)}…`, 'is longer than 4,096 bytes')
    const parts = partsOf(path)
    if (parts.includes('..')) throw rejectedEntry(path, 'leads outside the destination')
    if (parts.some((_part, at) => at > 0 && this.#links.has(parts.slice(0, at).join('/'))))
      throw rejectedEntry(path, 'lies beneath a symbolic link')
    return parts
  }
}

/** As in `tar`, an absolute path starts at the destination. */
export function partsOf(path: string): readonly string[] {
  return path.split('/').filter((part) => part !== '' && part !== '.')
}

/** @param path One character for each byte. */
export function rejectedEntry(path: string, reason: string): SkeinError {
  const displayPath = escapeControls(Buffer.from(path, 'latin1').toString())
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `the archive is refused: ${displayPath} ${reason}`, { path: 'archive' })
}
