/**
 * Encodes and decodes snapshots. A snapshot is a stream of length-prefixed frames: a header, one frame per row, and a footer with
 * the row count. The stream is cut into chunks of at most `snapshotChunkBytes`, regardless of frame boundaries.
 */

import { SkeinError } from '../../base/errors.js'
import { setImmediate } from '../../base/timers.js'
import { decode, encodeBorrowed } from '../../base/wire/codec.js'
import { anything, array, natural, read, string } from '../../base/wire/decode.js'
import { brokenInvariantsAsync } from './invariants.js'
import { packRow, unpackRow } from './row-codec.js'
import type { StoreRow } from './rows.js'
import { bulkKinds, Tables } from './tables.js'

export const snapshotChunkBytes = 256 * 1024
const format = 'skein store'
const formatVersion = 1
/** Large enough for the largest value of a key plus its framing. */
const frameBytesMax = 4 * 1024 * 1024
const lengthBytes = 4
/** A chunk can hold ten thousand small rows. This many take a millisecond or two. */
const rowsPerTick = 500

/** A snapshot of the tables at the time of the call. Rows are immutable, so chunks can be encoded lazily. */
export function snapshotChunks(tables: Tables): Iterable<Uint8Array> {
  return withoutPauses(chunksOf(tables.rows(), tables.version))
}

/** Like `snapshotChunks`, but yields to the event loop every few milliseconds. */
export function snapshotChunksAsync(tables: Tables): AsyncIterable<Uint8Array> {
  return withYields(chunksOf(tables.rows(), tables.version))
}

function* withoutPauses(steps: Iterable<Uint8Array | undefined>): Generator<Uint8Array> {
  for (const chunk of steps) if (chunk !== undefined) yield chunk
}

async function* withYields(steps: Iterable<Uint8Array | undefined>): AsyncGenerator<Uint8Array> {
  for (const chunk of steps) {
    if (chunk !== undefined) yield chunk
    await setImmediate()
  }
}

/** Yields undefined where the caller may pause. */
function* chunksOf(rows: Iterable<StoreRow>, version: number): Generator<Uint8Array | undefined> {
  const writer = new FrameWriter()
  let count = 0
  writer.add(encodeBorrowed([format, formatVersion, version]))
  for (const row of rows) {
    writer.add(encodeBorrowed(packRow(row)))
    if (++count % rowsPerTick === 0) yield undefined
    while (writer.sizeBytes >= snapshotChunkBytes) yield writer.takeChunk()
  }
  writer.add(encodeBorrowed(['end', count]))
  while (writer.sizeBytes > 0) yield writer.takeChunk()
}

class FrameWriter {
  #bytes = Buffer.allocUnsafe(0)
  sizeBytes = 0

  add(frame: Uint8Array): void {
    const end = this.sizeBytes + lengthBytes + frame.length
    if (end > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(end + snapshotChunkBytes)
      this.#bytes.copy(larger, 0, 0, this.sizeBytes)
      this.#bytes = larger
    }
    this.#bytes.set(frame, this.#bytes.writeUInt32BE(frame.length, this.sizeBytes))
    this.sizeBytes = end
  }

  takeChunk(): Uint8Array {
    const chunk = this.#bytes.subarray(0, Math.min(this.sizeBytes, snapshotChunkBytes))
    this.#bytes = this.#bytes.subarray(chunk.length)
    this.sizeBytes -= chunk.length
    return chunk
  }
}

/**
 * Rebuilds the tables from a snapshot. Chunks may have any size.
 * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE if the snapshot has another format, is incomplete, or violates an invariant
 */
export async function tablesFromChunks(chunks: AsyncIterable<Uint8Array>, rows: 'all' | 'without-bulk' = 'all'): Promise<Tables> {
  const tables = new Tables()
  tables.version = await readRows(chunks, (row) => {
    if (rows === 'all' || !bulkKinds.has(row.kind)) tables.write(row)
  })
  const broken = await brokenInvariantsAsync(tables)
  if (broken.length > 0) throw badSnapshotError(`it does not hold together: ${broken.join('; ')}`)
  return tables
}

/** Adds the rows that `tablesFromChunks` has verified but left out. */
export async function addBulkRows(tables: Tables, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  await readRows(chunks, (row) => {
    if (bulkKinds.has(row.kind)) tables.write(row)
  })
}

/** Resolves with the snapshot's version. */
async function readRows(chunks: AsyncIterable<Uint8Array>, take: (row: StoreRow) => void): Promise<number> {
  const reader = new SnapshotReader(take)
  let pending: Uint8Array = new Uint8Array()
  for await (const chunk of chunks) {
    // This also copies the chunk, whose buffer the caller may reuse.
    const bytes = Buffer.concat([pending, chunk])
    pending = bytes.subarray(takeFrames(bytes, reader))
  }
  if (pending.length > 0) throw badSnapshotError('it ends in the middle of a row')
  return reader.finish()
}

/** Passes each complete frame to the reader, and returns the offset after the last one. */
function takeFrames(bytes: Buffer, reader: SnapshotReader): number {
  let at = 0
  while (at + lengthBytes <= bytes.length) {
    const length = bytes.readUInt32BE(at)
    if (length > frameBytesMax) throw badSnapshotError(`a row of ${length} bytes, at most ${frameBytesMax} are accepted`)
    const start = at + lengthBytes
    if (start + length > bytes.length) break
    at = start + length
    reader.take(decode(bytes.subarray(start, at), frameBytesMax))
  }
  return at
}

class SnapshotReader {
  readonly #take: (row: StoreRow) => void
  #version = 0
  #state: 'header' | 'rows' | 'done' = 'header'
  #rows = 0

  constructor(take: (row: StoreRow) => void) {
    this.#take = take
  }

  take(frame: unknown): void {
    if (this.#state === 'done') throw badSnapshotError('it goes on after its end')
    if (this.#state === 'header') this.#takeHeader(frame)
    else if (Array.isArray(frame) && frame[0] === 'end') this.#takeFooter(frame)
    else this.#takeRow(unpackRow(frame, `snapshot[${this.#rows}]`))
  }

  finish(): number {
    if (this.#state !== 'done') throw badSnapshotError(`it ends early, after ${this.#rows} rows`)
    return this.#version
  }

  #takeHeader(frame: unknown): void {
    const [name, version, index] = read(array(anything), frame, 'snapshot header')
    if (string(name, 'snapshot format') !== format)
      throw badSnapshotError(`expected the format "${format}", got "${String(name)}"`)
    if (version !== formatVersion)
      throw badSnapshotError(`its format version is ${String(version)}, this version reads ${formatVersion}`)
    this.#version = natural(index, 'snapshot index')
    this.#state = 'rows'
  }

  #takeRow(row: StoreRow): void {
    this.#take(row)
    this.#rows++
  }

  #takeFooter(frame: readonly unknown[]): void {
    const rows = natural(frame[1], 'snapshot rows')
    if (rows !== this.#rows) throw badSnapshotError(`it has ${this.#rows} rows and should have ${rows}`)
    this.#state = 'done'
  }
}

function badSnapshotError(message: string): SkeinError<'ERR_SKEIN_BAD_MESSAGE'> {
  return new SkeinError('ERR_SKEIN_BAD_MESSAGE', `snapshot of the store: ${message}`, { path: 'snapshot' })
}
