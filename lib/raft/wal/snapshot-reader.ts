/**
 * Reads a Raft snapshot file sequentially, and verifies all data before returning it. The file is `snapshotMagic` followed by
 * records: the metadata, the chunks of state, and an end record with the totals. Each record's checksum continues that of the
 * record before, so the last one covers all records.
 */
import { codeOf, isSkeinError, messageOf, type SkeinError } from '../../base/errors.js'
import { decodeSnapshotMeta, type SnapshotMeta } from './batch.js'
import type { WalFile, WalFiles } from './files.js'
import { claimedBytes, intactRecord, paddedBytes, recordHeaderBytes, type WalRecord } from './record.js'
import { corruptFileError, storageFailure } from './recover.js'

export const snapshotMagic = Buffer.from('skeinsn1')
export const chunkTag = 1
export const endTag = 2
/** Bytes of an end record's payload: its tag, chunks, bytes. */
export const endPayloadBytes = 17
const endRecordBytes = paddedBytes(endPayloadBytes)
const failureAdvice = 'The snapshot is unavailable, but the log is unaffected. Check the disk'
/** Small records are read together. */
const readAheadBytes = 256 * 1024
const positionsApartBytes = 64 * 1024

/** What identifies a snapshot's file. */
export interface SnapshotId {
  /** The index of the last log entry that the snapshot includes. */
  readonly index: number
  /** The term of that entry. */
  readonly term: number
}

/** Identifies a snapshot's contents. Files with the same digest are identical. */
export interface SnapshotDigest extends SnapshotId {
  /** Size of the file. */
  readonly sizeBytes: number
  /** The final chained checksum, which covers the whole file. */
  readonly crc: number
}

type Part =
  | { readonly type: 'meta'; readonly meta: SnapshotMeta }
  | { readonly type: 'chunk'; readonly chunk: Uint8Array }
  | { readonly type: 'end'; readonly crc: number }

/** Where a record starts, and the checksum it continues. */
interface RecordPosition {
  readonly offset: number
  readonly crc: number
}

export class SnapshotReader {
  readonly path: string
  readonly #file: WalFile
  readonly #id: SnapshotId
  /** Reads never go past this offset. */
  readonly #sizeBytes: number
  #next: RecordPosition = { offset: 0, crc: 0 }
  #chunks = 0
  #chunkBytes = 0
  /** Buffered file contents, starting at offset `#bufferOffset`. */
  #buffered: Buffer = Buffer.alloc(0)
  #bufferOffset = 0
  /** A reusable read buffer. Undefined when chunks are handed to callers, which may keep them. */
  #reusableBuffer: Buffer | undefined
  /** A sparse index of verified records, from which `into` can seek. */
  readonly #positions: RecordPosition[] = []
  #isAtEnd = false

  private constructor(path: string, file: WalFile, id: SnapshotId, sizeBytes: number) {
    this.path = path
    this.#file = file
    this.#id = id
    this.#sizeBytes = sizeBytes
  }

  /** @throws {SkeinError} ERR_SKEIN_CORRUPT (it is missing), ERR_SKEIN_STORAGE */
  static async open(files: WalFiles, path: string, id: SnapshotId): Promise<SnapshotReader> {
    try {
      const file = await files.open(path)
      return new SnapshotReader(path, file, id, await file.size())
    } catch (error) {
      if (codeOf(error) === 'ENOENT') {
        throw corruptFileError(path, undefined, 'the snapshot that the log refers to is missing')
      }
      throw storageFailure(path, error, failureAdvice)
    }
  }

  /** A reader that verifies a file while it grows to `sizeBytes`. The caller owns the file and must not keep the chunks. */
  static of(file: WalFile, path: string, id: SnapshotDigest): SnapshotReader {
    const reader = new SnapshotReader(path, file, id, id.sizeBytes)
    reader.#reusableBuffer = Buffer.alloc(0)
    return reader
  }

  /** All bytes before this offset have been verified. */
  get offset(): number {
    return this.#next.offset
  }

  /**
   * Reads size and checksum from the end of the file, without verifying the rest.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_STORAGE
   */
  async digest(): Promise<SnapshotDigest> {
    const sizeBytes = this.#sizeBytes
    const at = Math.max(0, sizeBytes - endRecordBytes)
    const end = Buffer.from(await this.#withStorageErrors(() => this.#file.read(at, endRecordBytes)))
    const isEnd = end.length === endRecordBytes && end.readUInt32LE(0) === endPayloadBytes && end[recordHeaderBytes] === endTag
    if (!isEnd) throw corruptFileError(this.path, at, 'the end of the snapshot is missing')
    return { index: this.#id.index, term: this.#id.term, sizeBytes, crc: end.readUInt32LE(8) }
  }

  /**
   * The next part, in the order meta, chunks, end. Undefined if the part is not complete before `limitBytes`.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_STORAGE
   */
  async next(limitBytes = this.#sizeBytes): Promise<Part | undefined> {
    return (await this.#advance(limitBytes))?.part
  }

  /**
   * Yields the remaining chunks, verifying each first and the totals at the end.
   * @throws as `next`
   */
  async *chunks(): AsyncGenerator<Uint8Array, void, undefined> {
    for (;;) {
      const part = await this.next()
      if (part === undefined) throw this.#damaged(this.offset)
      if (part.type === 'end') return
      if (part.type === 'chunk') yield part.chunk
    }
  }

  /**
   * Fills `target` with raw file bytes from `offset`, verifying all records up to there. Returns the byte count, which is short
   * only at the end of the file. May overwrite chunks returned earlier.
   * @throws as `next`
   */
  async into(target: Uint8Array, offset: number): Promise<number> {
    this.#reusableBuffer ??= Buffer.alloc(0)
    while (this.#next.offset < offset && !this.#isAtEnd) await this.#mustAdvance()
    const end = offset + target.length
    let at = offset
    if (at < snapshotMagic.length) {
      target.set(snapshotMagic.subarray(at, end))
      at = Math.min(end, snapshotMagic.length)
    }
    let position = this.#positionBefore(at)
    while (at < end && !(this.#isAtEnd && at === this.#next.offset)) {
      const record = await (position.offset === this.#next.offset ? this.#mustAdvance() : this.#reread(position))
      const next = position.offset + record.nextOffset
      if (next > at) {
        target.set(this.#buffered.subarray(at - this.#bufferOffset, Math.min(end, next) - this.#bufferOffset), at - offset)
        at = Math.min(end, next)
      }
      position = { offset: next, crc: record.crc }
    }
    return at - offset
  }

  /** Discards buffered bytes after the file was truncated. */
  wasCut(): void {
    this.#buffered = Buffer.alloc(0)
  }

  async close(): Promise<void> {
    await this.#file.close()
  }

  async #advance(limitBytes: number): Promise<{ readonly record: WalRecord; readonly part: Part } | undefined> {
    if (this.#next.offset === 0 && !(await this.#readMagic(limitBytes))) return undefined
    const position = this.#next
    const record = await this.#record(position, limitBytes)
    if (record === undefined) return undefined
    const part = this.#partOf(record, position.offset)
    if (position.offset - (this.#positions.at(-1)?.offset ?? Number.NEGATIVE_INFINITY) >= positionsApartBytes)
      this.#positions.push(position)
    this.#next = { offset: position.offset + record.nextOffset, crc: record.crc }
    this.#isAtEnd = part.type === 'end'
    return { record, part }
  }

  async #mustAdvance(): Promise<WalRecord> {
    const advanced = await this.#advance(this.#sizeBytes)
    if (advanced === undefined) throw this.#damaged(this.offset)
    return advanced.record
  }

  /** Rereads and verifies a record, because the disk may return different bytes. */
  async #reread(position: RecordPosition): Promise<WalRecord> {
    const record = await this.#record(position, this.#sizeBytes)
    if (record === undefined) throw this.#damaged(position.offset)
    return record
  }

  /** The nearest indexed record at or before `offset`. */
  #positionBefore(offset: number): RecordPosition {
    return this.#positions.findLast((position) => position.offset <= offset) ?? { offset: snapshotMagic.length, crc: 0 }
  }

  #damaged(offset: number): SkeinError {
    return corruptFileError(this.path, offset, 'a record of the snapshot is damaged or missing')
  }

  async #readMagic(limitBytes: number): Promise<boolean> {
    if (limitBytes < snapshotMagic.length) return false
    const head = await this.#readBuffered(0, snapshotMagic.length, limitBytes)
    if (!snapshotMagic.equals(head)) throw corruptFileError(this.path, 0, 'the file does not start as a snapshot')
    this.#next = { offset: snapshotMagic.length, crc: 0 }
    return true
  }

  async #record({ offset, crc }: RecordPosition, limitBytes: number): Promise<WalRecord | undefined> {
    if (offset + recordHeaderBytes > limitBytes) return undefined
    const head = await this.#readBuffered(offset, recordHeaderBytes, limitBytes)
    if (head.length < recordHeaderBytes) return undefined
    const claimed = claimedBytes(head)
    if (claimed === undefined) throw this.#damaged(offset)
    const totalBytes = paddedBytes(claimed)
    // Do not allocate for a damaged length that exceeds the file.
    if (offset + totalBytes > limitBytes) return undefined
    const buffer = await this.#readBuffered(offset, totalBytes, limitBytes)
    if (buffer.length < totalBytes) return undefined
    const record = intactRecord(buffer, crc)
    if (record === undefined) throw this.#damaged(offset)
    return record
  }

  #partOf({ payload, crc }: WalRecord, offset: number): Part {
    if (offset === snapshotMagic.length) return { type: 'meta', meta: this.#metaOf(payload, offset) }
    const body = payload.subarray(1)
    if (payload[0] === chunkTag) {
      this.#chunks++
      this.#chunkBytes += body.length
      return { type: 'chunk', chunk: body }
    }
    if (payload[0] !== endTag || payload.length !== endPayloadBytes)
      throw corruptFileError(this.path, offset, 'neither a chunk nor the end')
    const end = Buffer.from(body)
    if (end.readDoubleLE(0) === this.#chunks && end.readDoubleLE(8) === this.#chunkBytes) return { type: 'end', crc }
    throw corruptFileError(this.path, offset, 'chunks of the snapshot are missing')
  }

  #metaOf(payload: Uint8Array, offset: number): SnapshotMeta {
    try {
      const meta = decodeSnapshotMeta(payload)
      if (isSameSnapshot(meta, this.#id)) return meta
      throw corruptFileError(this.path, offset, `the file holds the snapshot at ${meta.index} of term ${meta.term}`)
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_CORRUPT')) throw error
      throw corruptFileError(this.path, offset, `the snapshot's head does not decode: ${messageOf(error)}`)
    }
  }

  /** Returns a range of the file, from the buffer if possible. Stops at the end of the file or at `limitBytes`. */
  async #readBuffered(offset: number, sizeBytes: number, limitBytes: number): Promise<Buffer> {
    const isBuffered = offset >= this.#bufferOffset && offset + sizeBytes <= this.#bufferOffset + this.#buffered.length
    if (!isBuffered) {
      const wanted = Math.min(Math.max(sizeBytes, readAheadBytes), limitBytes - offset)
      const read = await this.#read(offset, wanted)
      this.#buffered = read
      this.#bufferOffset = offset
    }
    return this.#buffered.subarray(offset - this.#bufferOffset, offset - this.#bufferOffset + sizeBytes)
  }

  async #read(offset: number, sizeBytes: number): Promise<Buffer> {
    const file = this.#file
    if (this.#reusableBuffer === undefined || file.readInto === undefined) {
      const read = await this.#withStorageErrors(() => file.read(offset, sizeBytes))
      return Buffer.from(read.buffer, read.byteOffset, read.length)
    }
    if (this.#reusableBuffer.length < sizeBytes) this.#reusableBuffer = Buffer.allocUnsafeSlow(sizeBytes)
    const target = this.#reusableBuffer.subarray(0, sizeBytes)
    return target.subarray(0, await this.#withStorageErrors(async () => (await file.readInto?.(target, offset)) ?? 0))
  }

  async #withStorageErrors<T>(action: () => Promise<T>): Promise<T> {
    try {
      return await action()
    } catch (error) {
      throw storageFailure(this.path, error, failureAdvice)
    }
  }
}

export function isSameSnapshot(a: SnapshotId, b: SnapshotId): boolean {
  return a.index === b.index && a.term === b.term
}
