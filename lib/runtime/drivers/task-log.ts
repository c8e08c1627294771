import { isUtf8 } from 'node:buffer'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { abortable } from '../../base/async/abort.js'
import { messageOf } from '../../base/errors.js'
import { sumBy } from '../../base/values/sum.js'
import { droppedText, missingText } from '../../model/legacy-text/markers.js'
import type { LogOptions, UnitLogLine } from '../../model/tasks/task-io.js'
import type { RecordSink } from './driver.js'
import { LineSplitter } from './line-splitter.js'
import { FileSegment, type LogSegment, MemorySegment } from './log-segment.js'

export interface TaskLogOptions {
  /** Directory of the files `1.log`, `2.log`, …; it must exist. Leave out: in memory. */
  readonly dir?: string | undefined
  /** Bytes per file, at least 2 × lineBytesMax. When the newest is full the oldest is dropped. */
  readonly bytesMax: number
  /** Files kept; a log never takes more than about bytesMax × filesMax. */
  readonly filesMax: number
}

const newline = 0x0a
const continuationMarker = 0x2b

/**
 * A task's bounded log. The oldest lines are dropped first, and the log can be read while it grows. Each record is `<ISO time>
 * <stream> <bytes>`. A `+` replaces the space after the stream if the line continues in the next record.
 */
export class TaskLog {
  readonly #options: TaskLogOptions
  /** Oldest first; the segment at position i has number `#first + i`. */
  #segments: LogSegment[] = []
  #first = 1
  /** Segments up to this number were written by an earlier process: nothing is added to them. */
  #oldUpTo = 0
  #closed = false
  #isDropped = false
  #changed: PromiseWithResolvers<void> = Promise.withResolvers<void>()
  /** Lines that could not be written, because the disk refused them. */
  linesLost = 0
  /** The error message of the latest failed write. */
  lossReason: string | undefined
  /** Gets every record that `append` makes. */
  copy: RecordSink | undefined

  constructor(options: TaskLogOptions) {
    this.#options = options
  }

  /** Continues the log that an earlier process left in the directory. Starts empty if there is none or it is unreadable. */
  static async reopen(options: TaskLogOptions & { readonly dir: string }): Promise<TaskLog> {
    const taskLog = new TaskLog(options)
    const numbers = await segmentNumbers(options.dir)
    // Use the newest consecutive segments. Segments before a gap were being dropped when the process ended.
    const first = numbers.findLastIndex((number, index) => numbers[index - 1] !== number - 1)
    for (const number of numbers.slice(Math.max(0, first))) {
      const segment = await FileSegment.reopen(join(options.dir, fileOf(number))).catch(() => undefined)
      if (segment === undefined) return new TaskLog(options)
      if (taskLog.#segments.length === 0) taskLog.#first = number
      taskLog.#segments.push(segment)
      taskLog.#oldUpTo = number
    }
    return taskLog
  }

  /** Adds lines as `LineSplitter` makes them; await what it returns before reading more from the task, so that memory stays bounded. Never rejects. */
  append(stream: UnitLogLine['stream'], lines: readonly Uint8Array[], at: Date = new Date()): Promise<void> | undefined {
    if (lines.length === 0 || this.#closed) return undefined
    const head = Buffer.from(`${at.toISOString()} ${stream} `)
    const writes: Promise<void>[] = []
    for (const group of groupsOf(lines, head.length + 1, this.#options.bytesMax)) {
      const record = recordOf(head, group)
      const written = this.#segmentFor(record.length).append(record)
      if (written !== undefined) writes.push(written.catch((error: unknown) => this.#lost(group.length, error)))
      const copied = this.copy?.(record)
      if (copied !== undefined) writes.push(copied)
    }
    if (writes.length > 0) return Promise.all(writes).then(() => this.#wake())
    this.#wake()
    return undefined
  }

  /** Adds whole records that already have their time and stream, at most `bytesMax` of them. Never rejects. */
  async appendRecords(records: Uint8Array): Promise<void> {
    if (this.#closed) return
    await this.#segmentFor(records.length)
      .append(records)
      ?.catch((error: unknown) => this.#lost(1, error))
    this.#wake()
  }

  /** Ends the log. Readers that follow it finish. */
  async close(): Promise<void> {
    this.#closed = true
    await this.#segments.at(-1)?.seal()
    this.#wake()
  }

  /** The total size of the retained segments. */
  get sizeBytes(): number {
    return sumBy(this.#segments, (segment) => segment.sizeBytes)
  }

  /** Deletes the lines to free space for other logs. Readers get a notice instead. */
  async drop(): Promise<void> {
    this.#isDropped = true
    await this.remove()
  }

  async remove(): Promise<void> {
    await this.close()
    await Promise.all(this.#segments.map((segment) => segment.remove()))
    this.#first += this.#segments.length
    this.#segments = []
  }

  /** Lines, oldest first. Ends when the log does (`follow`) or at its present end; an aborted signal ends it quietly. */
  async *read(options: LogOptions = {}): AsyncGenerator<UnitLogLine, void, undefined> {
    const { follow = false, tail, signal } = options
    if (this.#isDropped) yield { stream: 'stderr', at: new Date(), text: droppedText }
    const isAborted = (): boolean => signal?.aborted === true
    const wanted = (line: UnitLogLine): boolean =>
      (options.streams?.includes(line.stream) ?? true) && (options.since === undefined || line.at >= options.since)
    const reader = new Reader(
      () => this.#segments,
      () => this.#first,
    )
    // Remember the current end, because a task may write faster than the reader reads.
    const end = { number: this.#first + this.#segments.length - 1, offset: this.#segments.at(-1)?.sizeBytes ?? 0 }
    if (tail !== undefined) {
      const retained: UnitLogLine[] = []
      while (!reader.isPast(end)) {
        const lines = await reader.next()
        if (lines.length === 0) break
        retained.push(...lines.filter(wanted))
        retained.splice(0, Math.max(0, retained.length - tail))
      }
      yield* retained
    }
    for (;;) {
      if (isAborted() || (!follow && reader.isPast(end))) return
      // Take the promise before reading, so that an append during the read is not missed.
      const changed = this.#changed.promise
      const wasClosed = this.#closed
      const lines = await reader.next()
      for (const line of lines) {
        if (isAborted()) return
        if (wanted(line)) yield line
      }
      if (lines.length > 0) continue
      if (!follow || wasClosed) return
      // An abort is seen at the top of the loop.
      await (signal === undefined ? changed : abortable(changed, signal, 'log').catch(() => {}))
    }
  }

  #segmentFor(recordBytes: number): LogSegment {
    const last = this.#segments.at(-1)
    const number = this.#first + this.#segments.length
    const isOld = number - 1 <= this.#oldUpTo
    if (last !== undefined && !isOld && (last.sizeBytes === 0 || last.sizeBytes + recordBytes <= this.#options.bytesMax))
      return last
    // Sealing and removing run in the background. They touch only files that receive no more appends.
    if (last !== undefined) void last.seal().catch(() => {})
    const { dir } = this.#options
    const segment = dir === undefined ? new MemorySegment() : new FileSegment(join(dir, fileOf(number)))
    this.#segments.push(segment)
    while (this.#segments.length > this.#options.filesMax) {
      const oldest = this.#segments.shift()
      this.#first++
      // If this fails, the file is removed later with the task's directory.
      void oldest?.remove().catch(() => {})
    }
    return segment
  }

  /** Counts lost lines. A full disk must not fail the task. */
  #lost(lines: number, error: unknown): void {
    this.linesLost += lines
    this.lossReason = messageOf(error)
  }

  #wake(): void {
    const { resolve } = this.#changed
    this.#changed = Promise.withResolvers<void>()
    resolve()
  }
}

/** Whether a line is skein's notice about dropped or missing lines, rather than output of the task. */
export function isNotice({ text }: UnitLogLine): boolean {
  return text === droppedText || text === missingText
}

/** The records for a line of any driver. Such a line may be too long for one record, or contain line breaks. */
export function recordsOf({ stream, at, text, bytes, continues }: UnitLogLine): Uint8Array {
  const lines = new LineSplitter().push(bytes ? Buffer.concat([bytes, Uint8Array.of(newline)]) : Buffer.from(`${text}\n`))
  if (continues) lines.push((lines.pop() as Uint8Array).subarray(0, -1))
  return recordOf(Buffer.from(`${at.toISOString()} ${stream === 'stderr' ? stream : 'stdout'} `), lines)
}

/** A record that tells readers of lost lines before the given records. */
export function gapRecord(records: Uint8Array): Uint8Array {
  return recordsOf({ stream: 'stderr', at: new Date(recordAt(Buffer.from(records), 0).atMs), text: missingText })
}

/** The header of the record that begins at `offset`. */
export function recordAt(records: Buffer, offset: number) {
  const atMs = Date.parse(records.toString('latin1', offset, offset + 24)) || 0
  const isIndented = [0x09, 0x20].includes(records[offset + headChars] ?? 0)
  return { atMs, continues: records[offset + headChars - 1] === continuationMarker, isIndented }
}

function fileOf(number: number): string {
  return `${number}.log`
}

/** The numbers of the segment files, in ascending order. */
async function segmentNumbers(dir: string): Promise<readonly number[]> {
  const names = await readdir(dir).catch(() => [])
  const numbers = names.flatMap((name) => (/^[1-9]\d{0,14}\.log$/.test(name) ? [Number.parseInt(name, 10)] : []))
  return numbers.sort((a, b) => a - b)
}

/** One allocation for all lines: a flood arrives here as ten thousand short ones at a time. */
function recordOf(head: Uint8Array, lines: readonly Uint8Array[]): Uint8Array {
  let sizeBytes = 0
  for (const line of lines) sizeBytes += head.length + line.length + (isComplete(line) ? 0 : 1)
  const record = Buffer.allocUnsafe(sizeBytes)
  let at = 0
  for (const line of lines) {
    record.set(head, at)
    record.set(line, at + head.length)
    at += head.length + line.length
    if (isComplete(line)) continue
    record[at - line.length - 1] = continuationMarker
    record[at++] = newline
  }
  return record
}

function isComplete(line: Uint8Array): boolean {
  return line[line.length - 1] === newline
}

/** Cuts the lines into runs that each fit into one file. */
function* groupsOf(lines: readonly Uint8Array[], extraBytes: number, bytesMax: number): Generator<readonly Uint8Array[]> {
  let from = 0
  let sizeBytes = 0
  for (let index = 0; index < lines.length; index++) {
    const lineBytes = (lines[index]?.length ?? 0) + extraBytes
    if (index > from && sizeBytes + lineBytes > bytesMax) {
      yield lines.slice(from, index)
      from = index
      sizeBytes = 0
    }
    sizeBytes += lineBytes
  }
  yield lines.slice(from)
}

/** One reader's position in a log that grows at one end and is dropped at the other. */
class Reader {
  readonly #segments: () => readonly LogSegment[]
  readonly #first: () => number
  #number = 1
  #offset = 0

  constructor(segments: () => readonly LogSegment[], first: () => number) {
    this.#segments = segments
    this.#first = first
    this.#number = first()
  }

  isPast({ number, offset }: { readonly number: number; readonly offset: number }): boolean {
    return this.#number > number || (this.#number === number && this.#offset >= offset)
  }

  /** Returns the next lines, or none at the current end. If rotation dropped unread lines, returns a notice in their place. */
  async next(): Promise<UnitLogLine[]> {
    for (;;) {
      if (this.#number < this.#first()) {
        this.#number = this.#first()
        this.#offset = 0
        return [{ stream: 'stderr', at: new Date(), text: missingText }]
      }
      const segments = this.#segments()
      const segment = segments[this.#number - this.#first()]
      if (segment === undefined) return []
      const bytes = await segment.read(this.#offset)
      if (bytes === undefined) {
        if (this.#number < this.#first()) continue
        return []
      }
      if (bytes.length > 0) {
        this.#offset += bytes.length
        return decodeLines(bytes)
      }
      const isLast = this.#number === this.#first() + this.#segments().length - 1
      if (isLast || this.#offset < segment.sizeBytes) return []
      this.#number++
      this.#offset = 0
    }
  }
}

/** Decodes whole records. */
export function decodeLines(bytes: Uint8Array): UnitLogLine[] {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  // Decoding all at once is several times as fast as line by line.
  if (isUtf8(buffer)) return buffer.toString('utf8').slice(0, -1).split('\n').flatMap(decodeLine)
  const lines: UnitLogLine[] = []
  for (let from = 0; from < buffer.length;) {
    const end = buffer.indexOf(newline, from)
    const record = buffer.subarray(from, end)
    const isText = isUtf8(record)
    for (const line of decodeLine(record.toString('utf8')))
      lines.push(isText ? line : { ...line, bytes: Uint8Array.prototype.slice.call(record, headChars) })
    from = end + 1
  }
  return lines
}

/** The length of the ASCII header `2030-01-31T12:00:00.000Z stdout `: 24 + 1 + 6 + 1 characters. */
const headChars = 32

/** Skips a record without a valid time, because a power cut may leave blocks of zeros in a file. */
function decodeLine(record: string): UnitLogLine[] {
  const at = new Date(record.slice(0, 24))
  if (Number.isNaN(at.getTime())) return []
  const stream = record.slice(25, 31) === 'stderr' ? 'stderr' : 'stdout'
  return [{ stream, at, text: record.slice(headChars), ...(record[headChars - 1] === '+' && { continues: true as const }) }]
}
