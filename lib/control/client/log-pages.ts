/**
 * Gives the lines of a page of logs their cursors, and continues after one. A cursor holds a time, and how many lines of each task
 * were read in that millisecond. The nodes need nothing but the time.
 */

import { invalidOption } from '../../model/options.js'
import { searchLimit } from '../../protocol/contract/insight/log-search.js'
import type { LogLine, LogRequest } from '../../protocol/contract/insight/logs.js'

interface Position {
  readonly atMs: number
  readonly counts: Map<string, number>
}

/** @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, at once */
export function logPage(
  read: (request: LogRequest) => AsyncIterable<LogLine>,
  request: LogRequest,
  after: string | undefined,
): AsyncIterable<LogLine> {
  const { head, ...unlimited } = request
  if (head === undefined && after !== undefined) throw invalidOption('after', 'after needs head, the size of the page', after)
  if (head === undefined) return read(request)
  if (after === undefined) return withCursors(read(request), head, { atMs: -Infinity, counts: new Map() })
  const start = parseCursor(after)
  const sinceMs = Math.max(request.sinceMs ?? 0, start.atMs)
  const wanted = [...start.counts.values()].reduce((sum, count) => sum + count, head)
  // A search could not get past a millisecond with more lines than its limit. A plain read can.
  const isPlain = wanted > searchLimit.lines && request.grep === undefined && request.untilMs === undefined
  return withCursors(read(isPlain ? { ...unlimited, sinceMs } : { ...request, sinceMs, head: wanted }), head, start, isPlain)
}

async function* withCursors(
  lines: AsyncIterable<LogLine>,
  head: number,
  start: Position,
  isEndless = false,
): AsyncGenerator<LogLine> {
  const repeats = new Map(start.counts)
  let [position, left] = [start, head]
  for await (const line of lines) {
    const atMs = line.at.getTime()
    const { task } = line
    const repeat = atMs === start.atMs ? (repeats.get(task) ?? 0) : 0
    if (line.notice !== undefined) yield line
    else if (repeat > 0) repeats.set(task, repeat - 1)
    else if (left-- > 0) {
      if (atMs > position.atMs) position = { atMs, counts: new Map() }
      if (atMs === position.atMs) position.counts.set(task, (position.counts.get(task) ?? 0) + 1)
      yield { ...line, cursor: [position.atMs, ...Array.from(position.counts, (each) => each.join(':'))].join(',') }
    } else if (isEndless) return
  }
}

function parseCursor(cursor: string): Position {
  if (typeof cursor !== 'string' || !/^\d{1,16}(,[^,:]+:\d{1,9})+$/.test(cursor))
    throw invalidOption('after', 'after: expected the cursor of a line', cursor)
  const [atMs, ...tasks] = cursor.split(',')
  const counts = tasks.map((each) => each.split(':')).map(([task = '', count]) => [task, Number(count)] as const)
  return { atMs: Number(atMs), counts: new Map(counts) }
}
