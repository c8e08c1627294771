/**
 * Validates an archive of sent files: the local files that a deploy uploads. It must stay within the size limits, and no path or
 * symbolic link may lead outside it. The client checks its folder, and every node checks the archive again.
 */
import { SkeinError } from '../../base/errors.js'
import { formatMemory } from '../../base/text/size-text.js'
import type { FilesLimit } from '../../model/data/files.js'
import { type ReadEntry, readTar } from './tar-reader.js'

/** The first entry, which is the file or directory that was sent. All other entries lie below it. */
export const rootName = 'skein-content'

/** The file next to `rootName` in which a volume records what was uploaded. Writes alternate between two such files. */
export function stateFile(serial: number): string {
  return `sent-${serial % 2}.json`
}

export type SentType = 'file' | 'directory' | 'link'
export type SentEntry = ReadEntry & { readonly type: SentType }

/** Linux gives up after 40 links, and refuses paths of more than 4,095 bytes. */
const hopsMax = 40
const pathBytesMax = 4095

export class ArchiveRules {
  readonly #name: string
  readonly #limit: FilesLimit
  readonly #types = new Map<string, string>()
  readonly #links = new Map<string, string>()
  #sizeBytes = 0

  /** @param name What errors call the folder. */
  constructor(name: string, limit: FilesLimit) {
    this.#name = name
    this.#limit = limit
  }

  /** @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_SPEC */
  add({ path, type, link = '', sizeBytes }: Pick<ReadEntry, 'path' | 'type' | 'sizeBytes'> & { readonly link?: string }): void {
    const name = path.slice(path.lastIndexOf('/') + 1)
    const isInside =
      this.#types.size === 0
        ? path === rootName
        : this.#types.get(parentOf(path)) === 'directory' && !/^\.{0,2}$|\0/.test(name) && !this.#types.has(path)
    if (!isInside || Math.max(path.length, link.length) > pathBytesMax) throw this.#rejection(path, 'lies outside the folder')
    if (type === 'other' || type === 'hard-link') throw this.#rejection(path, 'is not a file, a directory or a symbolic link')
    // Through a link that a running task has made, such an entry could replace the root. An engine follows a link there on the host.
    if (type === 'link' && name === rootName) throw this.#rejection(path, 'is a link with a reserved name; rename it')
    this.#types.set(path, type)
    if (type === 'link') this.#links.set(path, link)
    this.#sizeBytes += sizeBytes
    const { bytesMax, entriesMax } = this.#limit
    if (this.#sizeBytes > bytesMax) throw this.#tooLarge(formatMemory(bytesMax), this.#sizeBytes, bytesMax)
    if (this.#types.size > entriesMax) throw this.#tooLarge(`${entriesMax} files`, this.#types.size, entriesMax)
  }

  /** A link may lead through later links, so links are checked last. @throws {SkeinError} ERR_SKEIN_INVALID_SPEC */
  end(): void {
    if (this.#types.size === 0) throw this.#rejection(rootName, 'is missing')
    for (const [path, link] of this.#links)
      if (!this.#staysInside(path)) throw this.#rejection(path, `is a link to ${readable(link)}, which leads outside the folder`)
  }

  #staysInside(path: string): boolean {
    const ahead = path.split('/').slice(1).reverse()
    let [at, hops] = [rootName, 0]
    for (let name = ahead.pop(); name !== undefined; name = ahead.pop()) {
      if (name === '' || name === '.') continue
      if (name === '..' && at === rootName) return false
      const next = name === '..' ? parentOf(at) : `${at}/${name}`
      const link = this.#links.get(next)
      if (link === undefined) at = next
      else if (link.startsWith('/') || ++hops > hopsMax) return false
      else ahead.push(...link.split('/').reverse())
    }
    return true
  }

  #rejection(path: string, reason: string): SkeinError {
    return new SkeinError('ERR_SKEIN_INVALID_SPEC', `${this.#name}: ${senderPath(path)} ${reason}`, { path: 'files' })
  }

  #tooLarge(most: string, size: number, limit: number): SkeinError {
    return new SkeinError('ERR_SKEIN_TOO_LARGE', `${this.#name} holds more than ${most}, the limit`, {
      what: 'files',
      size,
      limit,
    })
  }
}

/** The checked entries of an archive. Nothing may follow their links before the last entry has been read. */
export async function* readSent(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
  limit: FilesLimit,
): AsyncGenerator<SentEntry, void> {
  const rules = new ArchiveRules(name, limit)
  for await (const entry of readTar(chunks)) {
    rules.add(entry)
    yield { ...entry, type: entry.type as SentType, mode: safeMode(entry.type as SentType, entry.mode) }
  }
  rules.end()
}

/** No file arrives with setuid or setgid. */
export function safeMode(type: SentType, mode: number): number {
  return type === 'link' ? 0o777 : mode & (type === 'directory' ? 0o3777 : 0o777)
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

/** A path of an archive as its sender knows it. */
export function senderPath(path: string): string {
  return path === rootName ? '.' : readable(path.startsWith(`${rootName}/`) ? path.slice(rootName.length + 1) : path)
}

/** Paths have one character for each byte. */
function readable(path: string): string {
  return Buffer.from(path, 'latin1').toString()
}
