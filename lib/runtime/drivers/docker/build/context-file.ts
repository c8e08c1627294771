/**
 * Stores a build context's tar archive in an unlinked temporary file and indexes it, because BuildKit requests its entries in any
 * order.
 */

import { randomUUID } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, posix } from 'node:path'
import { openForWriting, unlink } from '../../../../base/storage/queued-files.js'
import { archiveEnd, headerOf, paddingOf } from '../../../files/tar.js'

export interface ContextEntry {
  /** One character for each byte, because a file's name need not be UTF-8. The same holds for `link`. */
  readonly path: string
  readonly type: 'file' | 'directory' | 'link'
  readonly mode: number
  readonly sizeBytes: number
  readonly modifiedSeconds: number
  readonly link: string
  content(): AsyncIterable<Buffer> | Iterable<Buffer>
}

type SmallFile = readonly [path: string, content: string]

const blockBytes = 512
/** BuildKit's messages may have 4 MiB. */
const pieceBytes = 256 * 1024
const types: Readonly<Record<string, ContextEntry['type']>> = { 0: 'file', 2: 'link', 5: 'directory' }
/** An extended header holds two paths and a size. */
const extendedBytesMax = 64 * 1024

export class ContextFile {
  readonly #file: FileHandle
  #sizeBytes = 0
  /** Where each entry ends, in the archive's order. Known after `entries`. */
  #ends: { readonly path: string; readonly at: number }[] = []

  private constructor(file: FileHandle) {
    this.#file = file
  }

  /** The kernel frees the file when it is closed, also after a crash. */
  static async of(archive: AsyncIterable<Uint8Array>, dir = tmpdir()): Promise<ContextFile> {
    const path = join(dir, `skein-build-${randomUUID()}`)
    const context = new ContextFile(await openForWriting(path, 'ax+', 0o600))
    try {
      await unlink(path)
      for await (const data of archive) {
        await context.#file.appendFile(data)
        context.#sizeBytes += data.length
      }
      return context
    } catch (error) {
      await context.close()
      throw error
    }
  }

  archive(): AsyncIterable<Buffer> {
    return this.#read(0, this.#sizeBytes)
  }

  /**
   * The archive with `first` added before its entries and `last` after them, and with the path `without` left out. Call `entries`
   * first.
   */
  async *archiveBetween(first: SmallFile, last: SmallFile, without: string | undefined): AsyncGenerator<Buffer> {
    yield tarOf(first)
    for (const [index, { path, at }] of this.#ends.entries()) {
      const from = this.#ends[index - 1]?.at ?? 0
      if (path !== without) yield* this.#read(from, at - from)
    }
    yield Buffer.concat([tarOf(last), archiveEnd])
  }

  /** Reads the format that `runtime/files/tar` writes. Parents come before their children, and missing parents are added. */
  async entries(): Promise<readonly ContextEntry[]> {
    const entries = new Map<string, ContextEntry>()
    this.#ends = []
    let extended = new Map<string, string>()
    for (let at = 0; ;) {
      const header = await this.#text(at, blockBytes)
      if (header.startsWith('\0')) return inTreeOrder(entries)
      const field = (from: number, length: number): string => header.slice(from, from + length).replace(/\0.*/s, '')
      const octal = (from: number, length: number): number => Number.parseInt(field(from, length), 8)
      const [start, sizeBytes] = [at + blockBytes, Number(extended.get('size') ?? octal(124, 12))]
      if (!(sizeBytes >= 0 && start + sizeBytes <= this.#sizeBytes)) throw damaged()
      at = start + Math.ceil(sizeBytes / blockBytes) * blockBytes
      if (header[156] === 'x' && sizeBytes <= extendedBytesMax) {
        extended = paxRecords(await this.#text(start, sizeBytes))
        continue
      }
      const [path, type] = [extended.get('path') ?? field(0, 100), types[field(156, 1)]]
      if (type === undefined || path.split('/').some((part) => ['', '.', '..'].includes(part))) throw damaged()
      const link = extended.get('linkpath') ?? field(157, 100)
      const content = (): AsyncIterable<Buffer> => this.#read(start, sizeBytes)
      entries.set(path, { path, type, mode: octal(100, 8), sizeBytes, modifiedSeconds: octal(136, 12) || 0, link, content })
      this.#ends.push({ path, at })
      extended = new Map()
    }
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  async #text(from: number, length: number): Promise<string> {
    let text = ''
    for await (const piece of this.#read(from, length)) text += piece.toString('latin1')
    return text
  }

  async *#read(from: number, length: number): AsyncGenerator<Buffer> {
    for (let done = 0; done < length;) {
      const piece = Buffer.allocUnsafe(Math.min(pieceBytes, length - done))
      const { bytesRead } = await this.#file.read(piece, 0, piece.length, from + done)
      if (bytesRead === 0) throw damaged()
      done += bytesRead
      yield piece.subarray(0, bytesRead)
    }
  }
}

export function fileEntry(path: string, data: Buffer): ContextEntry {
  return { path, type: 'file', mode: 0o644, sizeBytes: data.length, modifiedSeconds: 0, link: '', content: () => [data] }
}

function tarOf([path, content]: SmallFile): Buffer {
  const data = Buffer.from(content)
  return Buffer.concat([
    headerOf({ path, type: 'file', mode: 0o644, sizeBytes: data.length, modifiedMs: 0 }),
    data,
    paddingOf(data.length),
  ])
}

function damaged(): Error {
  return new Error('the build context is not a whole tar archive; build again')
}

function paxRecords(text: string): Map<string, string> {
  const records = new Map<string, string>()
  for (let rest = text; rest !== '';) {
    const [head, length, key = ''] = /^(\d+) ([^=]+)=/.exec(rest) ?? []
    if (head === undefined || Number(length) <= head.length) throw damaged()
    records.set(key, rest.slice(head.length, Number(length) - 1))
    rest = rest.slice(Number(length))
  }
  return records
}

function inTreeOrder(entries: Map<string, ContextEntry>): readonly ContextEntry[] {
  // The loop also visits the parents that it adds.
  for (const path of entries.keys()) {
    const parent = posix.dirname(path)
    if (parent !== '.' && !entries.has(parent))
      entries.set(parent, { ...fileEntry(parent, Buffer.alloc(0)), type: 'directory', mode: 0o755 })
  }
  const keyed = [...entries.values()].map((entry) => [entry.path.replaceAll('/', '\0'), entry] as const)
  return keyed.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, entry]) => entry)
}
