/** Reads a tar archive as it arrives, in constant memory. @see POSIX.1-2001, the pax interchange format; GNU tar's long names */
import { SkeinError } from '../base/errors.js'
import { blockBytes, type TarEntry, typeFlags } from './tar.js'

export interface ReadEntry extends Required<Omit<TarEntry, 'type'>> {
  /** `other` is a device, a pipe or an unknown type. */
  readonly type: TarEntry['type'] | 'other'
  /** Valid until the next entry is asked for. What is not read is skipped. */
  readonly content: AsyncIterable<Buffer>
}

/** Paths have at most 4 KiB, and extended attributes 64 KiB. */
const extensionBytesMax = 128 * 1024
const types = new Map<string, TarEntry['type']>([
  ['\0', 'file'],
  ...Object.entries(typeFlags).map(([type, flag]) => [flag, type as TarEntry['type']] as const),
])

/**
 * Paths are as the archive has them, less a final slash. The caller must check where they lead. The source is read to its end, so
 * that it can report a wrong digest.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export async function* readTar(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<ReadEntry, void> {
  const source = new Source(chunks)
  try {
    let extended = new Map<string, string>()
    for (let block = await source.whole(blockBytes); block.some(Boolean); block = await source.whole(blockBytes)) {
      checkSum(block)
      const flag = block.toString('latin1', 156, 157)
      const isExtension = 'xgLK'.includes(flag)
      const entry = entryOf(block, flag, isExtension ? new Map() : extended)
      const end = source.position + Math.ceil(entry.sizeBytes / blockBytes) * blockBytes
      if (!isExtension) {
        extended = new Map()
        yield { ...entry, content: source.upTo(source.position + entry.sizeBytes) }
      } else if (entry.sizeBytes > extensionBytesMax) throw damaged('an extended header is too long')
      else if (flag !== 'g') extend(extended, flag, (await source.whole(entry.sizeBytes)).toString('latin1'))
      for await (const _skipped of source.upTo(end));
    }
    await source.drain()
  } finally {
    await source.close()
  }
}

function entryOf(block: Buffer, flag: string, extended: ReadonlyMap<string, string>): Omit<ReadEntry, 'content'> {
  const text = (at: number, length: number): string => untilNul(block.toString('latin1', at, at + length))
  const number = (key: string, at: number, length: number): number => {
    const value = extended.has(key) ? Number(extended.get(key)) : numberIn(block.subarray(at, at + length))
    if (key === 'mtime') return value || 0
    if (!Number.isSafeInteger(value) || value < 0) throw damaged(`a header has no valid ${key}`)
    return value
  }
  const prefix = text(257, 6) === 'ustar' ? text(345, 155) : ''
  const path = extended.get('path') ?? (prefix === '' ? text(0, 100) : `${prefix}/${text(0, 100)}`)
  return {
    path: path.endsWith('/') ? path.slice(0, -1) : path,
    type: types.get(flag) ?? 'other',
    link: extended.get('linkpath') ?? text(157, 100),
    mode: number('mode', 100, 8) & 0o7777,
    uid: number('uid', 108, 8),
    gid: number('gid', 116, 8),
    sizeBytes: '123456'.includes(flag) ? 0 : number('size', 124, 12),
    modifiedMs: number('mtime', 136, 12) * 1000,
  }
}

/** Octal digits, or base 256 if the first bit is set. */
function numberIn(field: Buffer): number {
  if (field[0] === 0x80) return field.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0)
  const digits = untilNul(field.toString('latin1')).trim()
  return /^[0-7]*$/.test(digits) ? Number.parseInt(digits || '0', 8) : Number.NaN
}

function checkSum(block: Buffer): void {
  const sum = block.reduce((total, byte, at) => total + (at >= 148 && at < 156 ? 32 : byte), 0)
  if (sum !== numberIn(block.subarray(148, 156))) throw damaged('a header has a wrong checksum')
}

const usedKeys = new Set(['path', 'linkpath', 'size', 'uid', 'gid', 'mtime'])

function extend(extended: Map<string, string>, flag: string, text: string): void {
  if (flag !== 'x') extended.set(flag === 'L' ? 'path' : 'linkpath', untilNul(text))
  for (let at = 0; flag === 'x' && at < text.length; ) {
    const length = Number.parseInt(text.slice(at, at + 8), 10)
    const [, key = '', value] = /^\d+ ([^=]*)=(.*)\n$/s.exec(text.slice(at, at + Math.max(0, length))) ?? []
    if (value === undefined) throw damaged('an extended header is malformed')
    if (usedKeys.has(key)) extended.set(key, value)
    at += length
  }
}

function untilNul(text: string): string {
  const end = text.indexOf('\0')
  return end < 0 ? text : text.slice(0, end)
}

function damaged(why: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `the archive is damaged: ${why}`, { path: 'archive' })
}

class Source {
  position = 0
  readonly #chunks: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  #held: Buffer = Buffer.alloc(0)

  constructor(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>) {
    this.#chunks = Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]()
  }

  async *upTo(position: number): AsyncGenerator<Buffer> {
    while (this.position < position) {
      if (this.#held.length === 0) {
        const { done, value } = await this.#chunks.next()
        if (done) throw damaged('it ends too early')
        this.#held = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
      }
      const part = this.#held.subarray(0, position - this.position)
      this.#held = this.#held.subarray(part.length)
      this.position += part.length
      yield part
    }
  }

  async whole(bytes: number): Promise<Buffer> {
    const parts: Buffer[] = []
    for await (const part of this.upTo(this.position + bytes)) parts.push(part)
    return Buffer.concat(parts)
  }

  async drain(): Promise<void> {
    while (!(await this.#chunks.next()).done);
  }

  async close(): Promise<void> {
    await this.#chunks.return?.()
  }
}
