/**
 * Searches task logs: filters lines by text, time and stream, and limits how many a response holds. It runs on each node and on
 * the leader, and does no I/O. A trace is a multi-line stack trace.
 */

import type { HeapShare } from '../../../base/heap-share.js'
import { jsonLine, jsonText, mayShow, piecesMax, plainText, TraceFinder } from '../../../model/tasks/log-text.js'
import type { UnitLogLine } from '../../../model/tasks/task-io.js'
import type { LogRequest } from './logs.js'

export interface LogLimit {
  readonly lines: number
  readonly chars: number
}

/** A search yields at most this much. The leader holds the response in memory, to sort it. */
export const searchLimit: LogLimit = { lines: 10_000, chars: 16 * 1024 * 1024 }

/** A read with `tail` is held in memory too. One without it is streamed, and has no limit. */
export const tailLimit: LogLimit = { lines: 50_000, chars: 16 * 1024 * 1024 }

/** Lines can pass from a driver to a reader without any I/O. After this many, the event loop gets a turn. */
export const linesPerTick = 500

export function isSearch({ grep, untilMs, head }: LogRequest): boolean {
  return grep !== undefined || untilMs !== undefined || head !== undefined
}

/**
 * Creates the buffer for a search's results. A search of a single millisecond has no line limit, only a size limit, because the
 * caller could not narrow it further.
 */
export function searchResultBuffer<Line extends UnitLogLine>(
  { sinceMs, untilMs, head, tail }: LogRequest,
  share?: HeapShare,
): BoundedLines<Line> {
  const limit = sinceMs !== undefined && sinceMs === untilMs ? { ...searchLimit, lines: Infinity } : searchLimit
  return new BoundedLines(limit, head ?? tail, head === undefined ? 'newest' : 'oldest', share)
}

export type LogFilter = Pick<LogRequest, 'grep' | 'ignoreCase' | 'sinceMs' | 'untilMs' | 'streams' | 'traces'>

/**
 * Returns a test that matches `grep` against a line, both as written and as the dashboard displays it. With 'lines' it is a
 * prefilter for a block of lines: false means that none matches. The search is for plain text, so it takes linear time for any
 * input.
 */
export function textTest({ grep = '', ignoreCase }: LogFilter, of: 'line' | 'lines'): (text: string) => boolean {
  // Upper case, because the lower case of a Greek sigma depends on its position in the word.
  const folded = (text: string): string => (ignoreCase ? text.toUpperCase() : text)
  const wanted = folded(grep)
  const words = (grep.match(/\w+/g) ?? []).map((word) => mayShow(folded(word)))
  return (text) => {
    const plain = plainText(text)
    const seen = folded(plain)
    if (seen.includes(wanted) || (plain !== text && folded(text).includes(wanted))) return true
    // JSON does not escape these words, so few lines have to be parsed.
    if (!seen.includes('{') || !words.every((isIn) => isIn(seen))) return false
    if (of === 'lines') return true
    const json = jsonLine(plain)
    return json !== undefined && folded(jsonText(json)).includes(wanted)
  }
}

/**
 * A matcher's state for stdout or stderr. `unsent` has recent lines that did not match, which are still returned if a later line
 * of their stack trace does.
 */
const newStream = () => ({
  pieces: [] as UnitLogLine[],
  finder: new TraceFinder(),
  unsent: [] as UnitLogLine[][],
  linesSinceMatch: Infinity,
})

/** Filters the lines of one task. The pieces of a long line match together, and with `traces` so do the lines of a trace. */
export class LineMatcher {
  readonly #filter: LogFilter
  readonly #test: (text: string) => boolean
  readonly #buffered = { stdout: newStream(), stderr: newStream() }

  constructor(filter: LogFilter) {
    this.#filter = filter
    this.#test = textTest(filter, 'line')
  }

  /** Returns the lines that are now known to match. */
  push(line: UnitLogLine): readonly UnitLogLine[] {
    const { grep, streams } = this.#filter
    if (streams?.includes(line.stream) === false) return []
    if (!grep) return this.#inTime([line])
    return this.#buffered[line.stream].pieces.push(line) < piecesMax && line.continues
      ? []
      : this.#inTime(this.#decide(line.stream))
  }

  /** Returns the matches among the lines that have no end yet. */
  end(): readonly UnitLogLine[] {
    return this.#inTime([...this.#decide('stdout'), ...this.#decide('stderr')])
  }

  #inTime(lines: readonly UnitLogLine[]): readonly UnitLogLine[] {
    const { sinceMs = -Infinity, untilMs = Infinity } = this.#filter
    return lines.filter(({ at }) => at.getTime() >= sinceMs && at.getTime() <= untilMs)
  }

  #decide(stream: UnitLogLine['stream']): readonly UnitLogLine[] {
    const buffered = this.#buffered[stream]
    const pieces = buffered.pieces.splice(0)
    if (pieces[0] === undefined) return []
    const text = pieces.map(({ text }) => text).join('')
    const isMatch = this.#test(text)
    if (!this.#filter.traces) return isMatch ? pieces : []
    const { finder, unsent } = buffered
    // `reach` is the number of earlier lines that belong to the same stack trace as this one. If this line or one of those
    // matches, the unsent part of the trace is returned.
    const reach = finder.reach(plainText(text), pieces[0].at.getTime())
    unsent.push(pieces)
    if (isMatch || ++buffered.linesSinceMatch <= reach) {
      buffered.linesSinceMatch = 0
      buffered.unsent = []
      return unsent.slice(-reach - 1).flat()
    }
    unsent.splice(0, unsent.length - finder.reachMax)
    return []
  }
}

export async function* matchingLines(lines: AsyncIterable<UnitLogLine>, filter: LogFilter): AsyncGenerator<UnitLogLine> {
  const matcher = new LineMatcher(filter)
  for await (const line of lines) for (const match of matcher.push(line)) yield match
  yield* matcher.end()
}

/** Includes a fixed overhead, because an empty line uses memory too. */
export const sizeOf = ({ text, bytes }: Pick<UnitLogLine, 'text' | 'bytes'>): number => text.length + (bytes?.length ?? 0) + 100

/** What the objects of a held line take beyond `sizeOf`. */
const entryBytes = 200
/** A read may hold this much however many others there are. */
const sharedCharsMin = 256 * 1024

/** Keeps the newest or oldest lines within a limit. Lines come in any order, and take at most 1.5 times the limit meanwhile. */
export class BoundedLines<Line extends UnitLogLine> {
  #limit: LogLimit
  readonly #share: HeapShare | undefined
  readonly #tail: number
  #entries: { readonly line: Line; readonly atMs: number; readonly rank: number }[] = []
  #chars = 0
  /** 1 keeps the newest lines, and -1 the oldest. `#floorMs` is a time multiplied by it. */
  readonly sign: 1 | -1
  #floorMs = -Infinity
  #isCut = false

  /**
   * @param tail The number of lines that the caller asked for. Dropping lines beyond it does not set `isCut`.
   * @param share Lowers the limit while all reads together hold too much. The caller releases it.
   */
  constructor(limit: LogLimit, tail = Infinity, end: 'newest' | 'oldest' = 'newest', share?: HeapShare) {
    this.#share = share
    this.sign = end === 'newest' ? 1 : -1
    this.#limit = limit
    this.#tail = tail
    if (tail === 0) this.#floorMs = Infinity
  }

  /** @param rank Orders lines of the same millisecond. Lines of equal rank stay in the order of their addition. */
  add(line: Line, rank = 0): void {
    const atMs = line.at.getTime()
    if (this.sign * atMs < this.#floorMs) return
    this.#entries.push({ line, atMs, rank })
    this.#chars += sizeOf(line)
    const isShort = this.#share?.add(sizeOf(line) + entryBytes) === false && this.#chars > 1.5 * sharedCharsMin
    if (isShort) this.#limit = { ...this.#limit, chars: Math.min(this.#limit.chars, Math.max(sizeOf(line), this.#chars / 1.5)) }
    const { lines, chars } = this.#limit
    if (isShort || this.#entries.length > 1.5 * Math.min(lines, this.#tail) + 100 || this.#chars > 1.5 * chars) this.#trim()
  }

  /** Whether a line between these times could still be kept. */
  wants(firstMs: number, lastMs: number): boolean {
    if (this.#floorMs === -Infinity && this.#entries.length > Math.min(this.#limit.lines, this.#tail)) this.#trim()
    return (this.sign === 1 ? lastMs : -firstMs) >= this.#floorMs
  }

  /** The lines, oldest first, and whether the limit or the caller's own number has left lines out. */
  result(): { readonly lines: readonly Line[]; readonly isCut: boolean; readonly isTailed: boolean } {
    this.#trim()
    const lines = this.#entries.map(({ line }) => line)
    return { lines, isCut: this.#isCut && lines.length < this.#tail, isTailed: this.#isCut && lines.length >= this.#tail }
  }

  #trim(): void {
    this.#entries.sort((a, b) => a.atMs - b.atMs || a.rank - b.rank)
    const linesMax = Math.min(this.#limit.lines, this.#tail)
    let dropped = 0
    for (const { line, atMs } of this.sign === 1 ? this.#entries : this.#entries.toReversed()) {
      if (this.#entries.length - dropped <= linesMax && this.#chars <= this.#limit.chars) break
      this.#chars -= sizeOf(line)
      this.#share?.add(-sizeOf(line) - entryBytes)
      this.#floorMs = this.sign * atMs
      this.#isCut = true
      dropped++
    }
    this.#entries.splice(this.sign === 1 ? 0 : this.#entries.length - dropped, dropped)
  }
}
