/**
 * Serves a request for a service's logs on one node. It combines the node's log archive with the lines that only the drivers
 * have, scans from the requested end, and stops when it has enough. A "listed" task is one that the node still has. Marker lines
 * tell the reader that the scan ran out of time (`late`) or hit a size limit (`full`).
 */

import { isUtf8 } from 'node:buffer'
import { messageOf } from '../../../base/errors.js'
import { HeapShare } from '../../../base/heap-share.js'
import { setImmediate } from '../../../base/timers.js'
import { missingText } from '../../../model/legacy-text/markers.js'
import { parseTaskId } from '../../../model/tasks/task.js'
import type { UnitLogLine } from '../../../model/tasks/task-io.js'
import {
  BoundedLines,
  isSearch,
  LineMatcher,
  type LogFilter,
  linesPerTick,
  matchingLines,
  searchResultBuffer,
  tailLimit,
  textTest,
} from '../../../protocol/contract/insight/log-search.js'
import type { LogRequest, NodeLine } from '../../../protocol/contract/insight/logs.js'
import { decodeLines, isNotice } from '../../drivers/task-log.js'
import type { LogArchive } from './archive.js'
import type { LogCollector } from './collector.js'
import { type RetainedLog, streamLogs } from './stream.js'
import { extentsOf, linesAfter, linesBefore } from './unarchived-lines.js'

interface SearchedLog extends RetainedLog {
  readonly unfinished: readonly UnitLogLine[]
}

/**
 * Keeps the newest lines (`sign` 1) or the oldest (-1) within a limit. `wants(firstMs, lastMs)` says whether a line of that
 * period could still be kept. The second argument of `add` is a rank, which orders the lines of one millisecond.
 */
type Found = BoundedLines<NodeLine>

/** The time limit of a scan, which is enough for several times the default archive size. The leader waits longer. */
const scanMs = 15_000
/**
 * Extra lines to request with a tail, which an engine serves much faster than a query by time. The margin covers one millisecond,
 * whose lines `linesAfter` has to count.
 */
const tailMargin = 1_000

export async function* searchRetainedLogs(
  collector: LogCollector,
  service: string,
  request: LogRequest,
  signal: AbortSignal,
): AsyncGenerator<NodeLine> {
  const { archive } = collector
  const { clock } = archive.options
  const beganMs = clock.wallMs()
  const marked = (mark: NodeLine['mark'] & string): NodeLine => ({ mark, stream: 'stderr', at: new Date(beganMs), text: '' })
  // The first marker carries this node's time. A reader that follows gets the earlier lines here, and streams the later ones.
  const isStreamed = !isSearch(request) && request.tail === undefined
  yield { ...marked('begin'), ...(isStreamed && { isSorted: true }) }
  if (request.tail === 0) return
  await archive.flush()
  const logs = logsOf(collector, service, request.kept ?? {})
  const listed = logs.filter(({ source }) => source !== undefined)
  // A search (a request with `grep`, `untilMs` or `head`) has one limit for all tasks. A tail has one for each group.
  const groups = isSearch(request) ? [logs] : [...listed.map((log) => [log]), logs.filter(({ source }) => source === undefined)]
  const filter = request.follow ? { ...request, untilMs: beganMs - 1 } : request
  if (isStreamed && (yield* streamLogs(archive, logs, filter, signal)) && !signal.aborted) yield marked('late')
  const bufferFor = (share: HeapShare): Found =>
    isSearch(request) ? searchResultBuffer(request, share) : new BoundedLines(tailLimit, request.tail, 'newest', share)
  for (const group of isStreamed ? [] : groups) {
    const mark = yield* searchGroup(archive, group, filter, bufferFor, signal)
    if (signal.aborted) return
    if (mark !== undefined) yield marked(mark)
  }
  // The closing marker says up to when lines may have been deleted, for their age or to free space.
  yield { ...marked('begin'), agedMs: beganMs - archive.options.keepMs, deletedMs: archive.deletedMs(service) }
}

/** Yields the lines of tasks that share a limit. Returns the mark that says why some are missing. */
async function* searchGroup(
  archive: LogArchive,
  logs: readonly SearchedLog[],
  filter: LogRequest,
  bufferFor: (share: HeapShare) => Found,
  signal: AbortSignal,
): AsyncGenerator<NodeLine, NodeLine['mark']> {
  const [share, late] = [new HeapShare(), new AbortController()]
  const found = bufferFor(share)
  const abort = (): void => late.abort()
  const cancel = archive.options.clock.after(scanMs, abort)
  signal.addEventListener('abort', abort)
  try {
    if (!signal.aborted) await scan(archive, logs, filter, found, late.signal)
    cancel()
    if (signal.aborted) return undefined
    const { lines, isCut } = found.result()
    for (const [index, line] of lines.entries()) {
      if (index % linesPerTick === linesPerTick - 1) await setImmediate()
      yield line
    }
    if (late.signal.aborted) return 'late'
    return isCut ? 'full' : undefined
  } finally {
    cancel()
    signal.removeEventListener('abort', abort)
    share.release()
  }
}

function logsOf(
  collector: LogCollector,
  service: string,
  { slot, generation }: LogRequest['kept'] & object,
): readonly SearchedLog[] {
  const segments = collector.archive.segmentsOf(service)
  const sources = new Map(collector.tasksOf(service).map((listed) => [listed.task.id, listed]))
  return [...new Set([...segments.keys(), ...sources.keys()])]
    .filter((task) => {
      const parts = parseTaskId(task)
      return (slot === undefined || parts?.slot === slot) && (generation === undefined || parts?.generation === generation)
    })
    .map((task) => {
      const { source, unit, isHandedOver = false } = sources.get(task) ?? {}
      const extents = extentsOf(segments.get(task))
      // `isHandedOver` means that the driver pushes all output to the archive as it is written.
      const isCurrent = isHandedOver && extents.length > 0 && !collector.archive.hasLost(service, task)
      return { task, extents, source, isCurrent, unfinished: unit?.unfinishedLines?.() ?? [] }
    })
}

/**
 * The driver of a listed task may have lines that the archive lacks: newer ones that are not copied yet or met a full disk, and
 * older ones that the archive has deleted.
 */
async function scan(archive: LogArchive, logs: readonly SearchedLog[], filter: LogRequest, found: Found, signal: AbortSignal) {
  const take = async (task: string, lines: AsyncIterable<UnitLogLine>, rank: number): Promise<void> => {
    try {
      for await (const line of matchingLines(paced(lines, signal), filter)) found.add({ ...line, task }, rank)
    } catch (error) {
      const text = `[skein] the driver's lines of ${task} are unavailable: ${messageOf(error)}`
      if (!signal.aborted && rank > 0) found.add({ task, stream: 'stderr', at: new Date(), text }, rank)
    }
  }
  const tail = isSearch(filter) || filter.streams ? undefined : filter.tail
  const newest = { signal, ...(tail !== undefined && { tail: tail + tailMargin }) }
  for (const { task, extents, source, isCurrent } of logs)
    if (source && !isCurrent && !signal.aborted)
      await take(task, linesAfter(archive, extents, source, newest), Number.MAX_SAFE_INTEGER)
  // Include lines that have no newline yet. A reader that follows gets such a line once it is complete.
  for (const { task, unfinished } of isSearch(filter) && !filter.follow ? logs : [])
    for (const line of unfinished.flatMap((each) => new LineMatcher(filter).push(each)))
      found.add({ ...line, task, unfinished: true }, Number.MAX_SAFE_INTEGER)
  await scanSegments(archive, logs, filter, found, signal)
  for (const { task, extents, source } of logs) {
    const firstMs = extents[0]?.segment.firstMs ?? -Infinity
    if (source && !signal.aborted && firstMs > (filter.sinceMs ?? -Infinity) && found.wants(-Infinity, firstMs - 1))
      await take(task, linesBefore(firstMs, source({ signal })), 0)
  }
}

async function scanSegments(
  archive: LogArchive,
  logs: readonly SearchedLog[],
  filter: LogFilter,
  found: Found,
  signal: AbortSignal,
) {
  const { clock, keepMs } = archive.options
  const { sinceMs = -Infinity, untilMs = Infinity } = filter
  // A segment is deleted only when its newest line is too old.
  const ofGone = { ...filter, sinceMs: Math.max(sinceMs, clock.wallMs() - keepMs) }
  const test = textTest(filter, 'lines')
  const inOrder = logs
    .flatMap(({ extents, source }) => extents.map((extent) => ({ ...extent, lastMs: extent.segment.lastMs, source })))
    .sort((a, b) => (found.sign === 1 ? b.lastMs - a.lastMs : a.segment.firstMs - b.segment.firstMs))
  for (const { segment, sizeBytes, lastMs, source } of inOrder) {
    if (signal.aborted || !found.wants(segment.firstMs, lastMs)) return
    if (lastMs < sinceMs || segment.firstMs > untilMs) continue
    const records = await archive.read(segment, sizeBytes)
    // A filter would hide the notice of lost lines, among which may be the wanted one.
    if ((filter.grep || filter.streams) && records.includes(missingText))
      for (const line of decodeLines(records).filter(isNotice)) {
        const atMs = line.at.getTime()
        const isMatch = new LineMatcher(filter).push(line).length > 0
        if (!isMatch && atMs >= sinceMs && atMs <= untilMs) found.add({ ...line, task: segment.task }, segment.number)
      }
    if (filter.grep && !mayMatch(records, test)) continue
    const matcher = new LineMatcher(source === undefined ? ofGone : filter)
    const matches = [...decodeLines(records).flatMap((line) => matcher.push(line)), ...matcher.end()]
    // A line is a slice of its segment's text. A copy keeps a few matches from holding all segments in memory.
    const own = (text: string): string => (filter.grep || filter.streams ? Buffer.from(text).toString() : text)
    for (const line of matches) found.add({ ...line, text: own(line.text), task: segment.task }, segment.number)
  }
}

/** Testing a segment as one text is many times as fast as decoding its lines. That misses only cut lines and other encodings. */
function mayMatch(records: Buffer, test: (text: string) => boolean): boolean {
  return !isUtf8(records) || records.includes('Z stdout+') || records.includes('Z stderr+') || test(records.toString())
}

async function* paced(lines: AsyncIterable<UnitLogLine>, signal: AbortSignal): AsyncGenerator<UnitLogLine> {
  let count = 0
  for await (const line of lines) {
    if (signal.aborted) return
    if (++count % linesPerTick === 0) await setImmediate()
    yield line
  }
}
