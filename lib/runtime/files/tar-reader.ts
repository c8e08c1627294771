/** Reads a tar archive as it arrives, in constant memory. @see POSIX.1-2001, the pax interchange format; GNU tar's long names */
import { SkeinError } from '../../base/errors.js'
import { type Attributes, attributesBytesMax } from './mirror/changes.js'
import { blockBytes, type TarEntry, typeFlags } from './tar.js'
import { attributeOfRecord, maskOfRecord } from './tar-attributes.js'

export interface ReadEntry extends Required<Omit<TarEntry, 'type' | 'more'>> {
  /** `other` is a device, a pipe, a sparse file or an unknown type. */
  readonly type: TarEntry['type'] | 'other'
  readonly isPipe?: boolean
  readonly attributes?: Attributes
  /** Set if the entry has an ACL or attributes that `attributes` lacks: the bits of its mode that are safe without them. */
  readonly mask?: number
  /** Of a sparse file in GNU's old format or its format 1.0. `content` and `sizeBytes` are those of the extents alone. */
  readonly sparse?: Sparse
  /** Valid until the next entry is asked for. What is not read is skipped. */
  readonly content: AsyncIterable<Buffer>
}

interface Sparse {
  readonly sizeBytes: number
  readonly extents: readonly (readonly [at: number, sizeBytes: number])[]
}

/** The map of a sparse file is held in memory. */
const extentsMax = 1_000_000
/** For all extended headers of one entry. Paths have at most 4 KiB. */
const extensionBytesMax = attributesBytesMax + 128 * 1024
const types = new Map<string, TarEntry['type']>([
  ['\0', 'file'],
  ...(['file', 'hard-link', 'link', 'directory'] as const).map((type) => [typeFlags[type], type] as const),
])

/**
 * Paths are as the archive has them, less a final slash. The caller must check where they lead. The source is read to its end, so
 * that it can report a wrong digest.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE
 */
export async function* readTar(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): AsyncGenerator<ReadEntry, void> {
  const source = new Source(chunks)
  try {
    let [extended, extendedBytes] = [new Map<string, string>(), 0]
    for (let block = await source.readExactly(blockBytes); block.some(Boolean); block = await source.readExactly(blockBytes)) {
      checkSum(block)
      const flag = block.toString('latin1', 156, 157)
      // `x` and `g` are pax headers, for the next entry and for all. `L` and `K` hold GNU's long path and long link target.
      const isExtension = 'xgLK'.includes(flag)
      const entry = entryOf(block, flag, isExtension ? new Map() : extended)
      const oldMap = flag === 'S' ? await oldMapOf(block, source) : undefined
      const contentEnd = source.position + entry.sizeBytes
      const end = source.position + Math.ceil(entry.sizeBytes / blockBytes) * blockBytes
      extendedBytes = isExtension ? extendedBytes + entry.sizeBytes : 0
      if (!isExtension) {
        const map = oldMap ?? (extended.has('GNU.sparse.realsize') ? await newMapOf(extended, source) : undefined)
        const sizeBytes = contentEnd - source.position
        extended = new Map()
        yield { ...entry, sizeBytes, ...(map && { sparse: sparseOf(map, sizeBytes) }), content: source.upTo(contentEnd) }
      } else if (extendedBytes > extensionBytesMax) throw damagedArchiveError('an extended header is too long')
      else if (flag !== 'g') extend(extended, flag, (await source.readExactly(entry.sizeBytes)).toString('latin1'))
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
    if (!Number.isSafeInteger(value) || value < 0) throw damagedArchiveError(`a header has no valid ${key}`)
    return value
  }
  const prefix = text(257, 6) === 'ustar' ? text(345, 155) : ''
  const path =
    extended.get('GNU.sparse.name') ?? extended.get('path') ?? (prefix === '' ? text(0, 100) : `${prefix}/${text(0, 100)}`)
  const attributes = [...extended].flatMap(([key, value]) => {
    const name = attributeOfRecord(key)
    return name === undefined ? [] : [[name, value] as const]
  })
  return {
    path: path.endsWith('/') ? path.slice(0, -1) : path,
    type: (!sparseKeys.some((key) => extended.has(key)) && types.get(flag)) || 'other',
    ...(flag === typeFlags.pipe && { isPipe: true }),
    ...(attributes.length > 0 && { attributes: Object.fromEntries(attributes) }),
    ...(extended.has('mask') && { mask: Number(extended.get('mask')) }),
    link: extended.get('linkpath') ?? text(157, 100),
    mode: number('mode', 100, 8) & 0o7777,
    uid: number('uid', 108, 8),
    gid: number('gid', 116, 8),
    sizeBytes: '123456'.includes(flag) ? 0 : number('size', 124, 12),
    modifiedMs: number('mtime', 136, 12) * 1000,
  }
}

/**
 * Reads a sparse map in GNU's old format. Returns the file's size, then the position and size of each extent. Further blocks
 * follow the header while their continuation flag is set.
 */
async function oldMapOf(header: Buffer, source: Source): Promise<readonly number[]> {
  const map = [numberIn(header.subarray(483, 495))]
  for (
    let [block, from, to] = [header, 386, 482];
    map.length <= 2 * extentsMax;
    [block, from, to] = [await source.readExactly(blockBytes), 0, 504]
  ) {
    for (let at = from; at < to && block[at] !== 0; at += 12) map.push(numberIn(block.subarray(at, at + 12)))
    if (block[to] === 0) return map
  }
  throw damagedArchiveError('a sparse file has too many extents')
}

/**
 * Reads a sparse map in GNU's format 1.0. The content begins with decimal lines: the number of extents, then their positions and
 * sizes.
 */
async function newMapOf(extended: ReadonlyMap<string, string>, source: Source): Promise<readonly number[]> {
  const numbers: number[] = []
  for (let rest = ''; numbers.length <= 2 * (numbers[0] ?? 0);) {
    const lines = (rest + untilNul((await source.readExactly(blockBytes)).toString('latin1'))).split('\n')
    rest = lines.pop() ?? ''
    numbers.push(...lines.map(Number))
    if (lines.length === 0 || !((numbers[0] ?? 0) <= extentsMax))
      throw damagedArchiveError('the map of a sparse file is malformed')
  }
  return [Number(extended.get('GNU.sparse.realsize')), ...numbers.slice(1)]
}

function sparseOf([sizeBytes = 0, ...numbers]: readonly number[], storedBytes: number): Sparse {
  const extents: [number, number][] = []
  let [end, sum] = [0, 0]
  for (let index = 0; index < numbers.length; index += 2) {
    const [at = 0, bytes = Number.NaN] = numbers.slice(index, index + 2)
    if (!Number.isSafeInteger(at) || !Number.isSafeInteger(bytes) || at < end || bytes < 0) sum = Number.NaN
    end = at + bytes
    sum += bytes
    extents.push([at, bytes])
  }
  if (sum !== storedBytes || !Number.isSafeInteger(sizeBytes) || end > sizeBytes)
    throw damagedArchiveError('the map of a sparse file is malformed')
  return { sizeBytes, extents }
}

/** Octal digits, or base 256 if the first bit is set. */
function numberIn(field: Buffer): number {
  if (field[0] === 0x80) return field.subarray(1).reduce((sum, byte) => sum * 256 + byte, 0)
  const digits = untilNul(field.toString('latin1')).trim()
  return /^[0-7]*$/.test(digits) ? Number.parseInt(digits || '0', 8) : Number.NaN
}

function checkSum(block: Buffer): void {
  const sum = block.reduce((total, byte, at) => total + (at >= 148 && at < 156 ? 32 : byte), 0)
  if (sum !== numberIn(block.subarray(148, 156))) throw damagedArchiveError('a header has a wrong checksum')
}

const sparseKeys = ['GNU.sparse.name', 'GNU.sparse.realsize', 'GNU.sparse.size']
const usedKeys = new Set(['path', 'linkpath', 'size', 'uid', 'gid', 'mtime', ...sparseKeys])

function extend(extended: Map<string, string>, flag: string, text: string): void {
  if (flag !== 'x') extended.set(flag === 'L' ? 'path' : 'linkpath', untilNul(text))
  for (let at = 0; flag === 'x' && at < text.length;) {
    const length = Number.parseInt(text.slice(at, at + 8), 10)
    const [, key = '', value] = /^\d+ ([^=]*)=(.*)\n$/s.exec(text.slice(at, at + Math.max(0, length))) ?? []
    if (value === undefined) throw damagedArchiveError('an extended header is malformed')
    const isUsed = usedKeys.has(key) || attributeOfRecord(key) !== undefined
    if (isUsed) extended.set(key, value)
    const mask = isUsed ? undefined : maskOfRecord(key, value)
    if (mask !== undefined) extended.set('mask', String(mask & Number(extended.get('mask') ?? mask)))
    at += length
  }
}

function untilNul(text: string): string {
  const end = text.indexOf('\0')
  return end < 0 ? text : text.slice(0, end)
}

export function damagedArchiveError(reason: string): SkeinError {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `the archive is damaged: ${reason}`, { path: 'archive' })
}

class Source {
  position = 0
  readonly #chunks: AsyncIterator<Uint8Array> | Iterator<Uint8Array>
  #buffered: Buffer = Buffer.alloc(0)

  constructor(chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>) {
    this.#chunks = Symbol.asyncIterator in chunks ? chunks[Symbol.asyncIterator]() : chunks[Symbol.iterator]()
  }

  async *upTo(position: number): AsyncGenerator<Buffer> {
    while (this.position < position) {
      if (this.#buffered.length === 0) {
        const { done, value } = await this.#chunks.next()
        if (done) throw damagedArchiveError('it ends too early')
        this.#buffered = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
      }
      const part = this.#buffered.subarray(0, position - this.position)
      this.#buffered = this.#buffered.subarray(part.length)
      this.position += part.length
      yield part
    }
  }

  async readExactly(bytes: number): Promise<Buffer> {
    const parts: Buffer[] = []
    for await (const part of this.upTo(this.position + bytes)) parts.push(part)
    return Buffer.concat(parts)
  }

  /**
   * Reads to the end, and throws unless only zeros remain. A header that was overwritten with zeros would otherwise look like the
   * archive's end.
   */
  async drain(): Promise<void> {
    for (let rest: Uint8Array | undefined = this.#buffered; rest !== undefined; rest = (await this.#chunks.next()).value)
      if (rest.some(Boolean)) throw damagedArchiveError(`it goes on after an empty block at byte ${this.position - blockBytes}`)
  }

  async close(): Promise<void> {
    await this.#chunks.return?.()
  }
}
