/** Matches lines of logs, and bounds how many of them an answer holds. Nodes and the leader share it. Pure. */
import type { UnitLogLine } from '../drivers/driver.js'
import type { LogRequest } from './logs.js'

export interface LogLimit {
  readonly lines: number
  readonly chars: number
}

/** A search yields at most this much. The leader holds the answer in memory, to sort it. */
export const searchLimit: LogLimit = { lines: 10_000, chars: 16 * 1024 * 1024 }
/** A longer line is matched in parts of this many pieces, 1 MiB, so that a task without line breaks cannot fill the memory. */
export const piecesMax = 64

/** Lines can pass from a driver to a reader without any I/O. After this many, the event loop gets a turn. */
export const linesPerTurn = 500

export function isSearch({ grep, untilMs }: LogRequest): boolean {
  return grep !== undefined || untilMs !== undefined
}

export type LogFilter = Pick<LogRequest, 'grep' | 'ignoreCase' | 'sinceMs' | 'untilMs' | 'streams'>

/** The test for a text. The search is for plain text, so its time is linear whatever a user types. */
export function textTest({ grep = '', ignoreCase }: LogFilter): (text: string) => boolean {
  if (!ignoreCase) return (text) => text.includes(grep)
  // Upper case, because the lower case of a Greek sigma depends on its place in the word.
  const upper = grep.toUpperCase()
  return (text) => text.toUpperCase().includes(upper)
}

/** Filters the lines of one task. The pieces of a long line match together, and pass together. */
export class LineMatcher {
  readonly #filter: LogFilter
  readonly #test: (text: string) => boolean
  readonly #held: Record<UnitLogLine['stream'], UnitLogLine[]> = { stdout: [], stderr: [] }

  constructor(filter: LogFilter) {
    this.#filter = filter
    this.#test = textTest(filter)
  }

  /** Returns the lines that are now known to match. */
  push(line: UnitLogLine): readonly UnitLogLine[] {
    const { grep, sinceMs = -Infinity, untilMs = Infinity, streams } = this.#filter
    const atMs = line.at.getTime()
    if (atMs < sinceMs || atMs > untilMs || streams?.includes(line.stream) === false) return []
    if (!grep) return [line]
    return this.#held[line.stream].push(line) < piecesMax && line.continues ? [] : this.#decide(line.stream)
  }

  /** Returns the matches among the lines that have no end yet. */
  end(): readonly UnitLogLine[] {
    return [...this.#decide('stdout'), ...this.#decide('stderr')]
  }

  #decide(stream: UnitLogLine['stream']): readonly UnitLogLine[] {
    const pieces = this.#held[stream].splice(0)
    if (this.#test(pieces.map(({ text }) => text).join(''))) return pieces
    return pieces.some(({ bytes }) => bytes) && this.#test(pieces.map(asLatin1).join('')) ? pieces : []
  }
}

/** Latin-1 is the commonest encoding of logs that are not UTF-8. */
function asLatin1({ text, bytes }: UnitLogLine): string {
  return bytes === undefined ? text : Buffer.from(bytes).toString('latin1')
}

export async function* matching(lines: AsyncIterable<UnitLogLine>, filter: LogFilter): AsyncGenerator<UnitLogLine> {
  const matcher = new LineMatcher(filter)
  for await (const line of lines) for (const match of matcher.push(line)) yield match
  yield* matcher.end()
}

/** Includes a fixed overhead, because an empty line uses memory too. */
export const sizeOf = ({ text, bytes }: Pick<UnitLogLine, 'text' | 'bytes'>): number => text.length + (bytes?.length ?? 0) + 100

/** Keeps the newest lines within a limit. Lines may be added in any order, and take at most 1.5 times the limit meanwhile. */
export class NewestLines<Line extends UnitLogLine> {
  readonly #limit: LogLimit
  readonly #tail: number
  #entries: { readonly line: Line; readonly atMs: number; readonly rank: number }[] = []
  #chars = 0
  #floorMs = -Infinity
  #isCut = false

  /** @param tail The caller wants no more lines than this, so dropping the others is no cut. */
  constructor(limit: LogLimit, tail = Infinity) {
    this.#limit = limit
    this.#tail = tail
    if (tail === 0) this.#floorMs = Infinity
  }

  /** @param rank Orders lines of the same millisecond. Lines of equal rank stay in the order of their addition. */
  add(line: Line, rank = 0): void {
    const atMs = line.at.getTime()
    if (atMs < this.#floorMs) return
    this.#entries.push({ line, atMs, rank })
    this.#chars += sizeOf(line)
    const { lines, chars } = this.#limit
    if (this.#entries.length > 1.5 * Math.min(lines, this.#tail) + 100 || this.#chars > 1.5 * chars) this.#trim()
  }

  /** Lines before this time can no longer be among the newest. */
  get floorMs(): number {
    if (this.#floorMs === -Infinity && this.#entries.length > Math.min(this.#limit.lines, this.#tail)) this.#trim()
    return this.#floorMs
  }

  /** The lines, oldest first, and whether the limit has left wanted lines out. */
  result(): { readonly lines: readonly Line[]; readonly isCut: boolean } {
    this.#trim()
    const lines = this.#entries.map(({ line }) => line)
    return { lines, isCut: this.#isCut && lines.length < this.#tail }
  }

  #trim(): void {
    this.#entries.sort((a, b) => a.atMs - b.atMs || a.rank - b.rank)
    const linesMax = Math.min(this.#limit.lines, this.#tail)
    let dropped = 0
    for (const { line, atMs } of this.#entries) {
      if (this.#entries.length - dropped <= linesMax && this.#chars <= this.#limit.chars) break
      this.#chars -= sizeOf(line)
      this.#floorMs = atMs
      this.#isCut = true
      dropped++
    }
    this.#entries = this.#entries.slice(dropped)
  }
}
