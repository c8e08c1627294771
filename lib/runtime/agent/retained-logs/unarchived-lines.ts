/**
 * Finds the log lines that a task's driver has and the node's log archive lacks, so that copying can resume without duplicates.
 * There is no separate cursor: the position is derived from the last archived lines.
 */
import { crc32 } from 'node:zlib'
import { sumBy } from '../../../base/values/sum.js'
import { LogPosition } from '../../../model/tasks/log-position.js'
import type { LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import { decodeLines, isNotice } from '../../drivers/task-log.js'
import type { LogArchive } from './archive.js'
import type { ArchiveSegment } from './segments.js'

export type LineSource = (options: LogOptions) => AsyncIterable<UnitLogLine>

/** A segment, and the size that it had when a read began. */
export interface SegmentExtent {
  readonly segment: ArchiveSegment
  readonly sizeBytes: number
}

/** An engine timestamps stdout and stderr separately, so their lines may be out of order by this much. */
const disorderMs = 1_000

/** Repeats are noticed in files with fewer lines than this. */
const rememberedLinesMax = 16_384

/** To find a time, an engine reads all its files. So the newest lines of a large log are tried first. */
const shortcut = { fromBytes: 2 * 1024 * 1024, lines: 2_000 }

export function extentsOf(segments: readonly ArchiveSegment[] = []): readonly SegmentExtent[] {
  return segments.flatMap((segment) => (segment.sizeBytes === 0 ? [] : [{ segment, sizeBytes: segment.sizeBytes }]))
}

/** The lines of the source that come after those in the extents of its task. `onGap` is called where the source has lost some. */
export async function* linesAfter(
  archive: LogArchive,
  extents: readonly SegmentExtent[],
  source: LineSource,
  options: Pick<LogOptions, 'follow' | 'tail' | 'signal'>,
  onGap?: () => void,
): AsyncGenerator<UnitLogLine> {
  const { sinceMs, position } = await positionAfter(archive, extents)
  const repeats = new RepeatDetector()
  const start = sinceMs !== undefined && { since: new Date(sinceMs), ...(await tailFor(extents, source, options, sinceMs)) }
  let isFirst = true
  for await (const line of source({ ...options, ...start })) {
    const { stream, at } = line
    // A source that has lost nothing still has the last kept line.
    if (isNotice(line) || (isFirst && at.getTime() > (sinceMs ?? Infinity) + disorderMs)) onGap?.()
    isFirst = false
    // If the engine begins to repeat itself, skip again everything up to the position reached.
    if (repeats.beginAt(line)) position.request()
    // A notice is a line from skein that reports lost output. `isNew` also advances the position.
    if (!isNotice(line) && at.getTime() >= (sinceMs ?? -Infinity) && position.isNew({ task: '', stream, at })) yield line
  }
}

/** A tail that reaches beyond the last kept line, with room for lines that are out of order or written meanwhile. */
async function tailFor(extents: readonly SegmentExtent[], source: LineSource, options: LogOptions, sinceMs: number) {
  const retainedBytes = sumBy(extents, ({ sizeBytes }) => sizeBytes)
  if (options.follow || options.tail !== undefined || retainedBytes < shortcut.fromBytes) return undefined
  for await (const { at } of source({ ...options, tail: shortcut.lines }))
    return at.getTime() < sinceMs + disorderMs ? { tail: 5 * shortcut.lines } : undefined
  return undefined
}

/**
 * Docker 20.10 sends its newest file to a follower again if it has rotated twice meanwhile. The time then steps back to a line that
 * came before, which it does not when a clock is set back.
 */
class RepeatDetector {
  readonly #lastMs = { stdout: -Infinity, stderr: -Infinity }
  /** Checksums of the latest lines, as a ring. */
  readonly #sums: number[] = []
  #count = 0

  beginAt({ stream, at, text }: UnitLogLine): boolean {
    const atMs = at.getTime()
    const sum = crc32(text, atMs >>> 0) >> 1
    const isRepeat = atMs < this.#lastMs[stream] && this.#sums.includes(sum)
    this.#lastMs[stream] = atMs
    this.#sums[this.#count++ % rememberedLinesMax] = sum
    return isRepeat
  }
}

/**
 * Finds where the archive ends. `sinceMs` is the time from which to ask the driver, and undefined if nothing is archived.
 * `position.isNew` returns false for the lines that are archived already.
 */
async function positionAfter(archive: LogArchive, extents: readonly SegmentExtent[]) {
  /** For each stream, the time of its last line and the number of lines with that time. */
  const last = new Map<string, { readonly at: Date; count: number }>()
  let sinceMs: number | undefined
  for (const { segment, sizeBytes } of extents.toReversed()) {
    if (sinceMs !== undefined && segment.lastMs < sinceMs) break
    const lines = decodeLines(await archive.read(segment, sizeBytes)).filter((line) => !isNotice(line))
    for (const { stream, at } of lines.reverse()) {
      sinceMs ??= at.getTime() - disorderMs
      const reached = last.get(stream) ?? { at, count: 0 }
      last.set(stream, reached)
      if (reached.at.getTime() === at.getTime()) reached.count++
    }
  }
  const position = new LogPosition({})
  // `isNew` records each line as read. `request` then begins a new read, which skips the recorded lines.
  for (const [stream, { at, count }] of last) for (let line = 0; line < count; line++) position.isNew({ task: '', stream, at })
  position.request()
  return { sinceMs, position }
}

/** The lines of a driver that are older than those in the archive. */
export async function* linesBefore(beforeMs: number, lines: AsyncIterable<UnitLogLine>): AsyncGenerator<UnitLogLine> {
  for await (const line of lines) {
    if (isNotice(line)) continue
    if (line.at.getTime() >= beforeMs) return
    yield line
  }
}
