/** Groups log lines into stack traces, and chooses the few lines that explain a crash. Pure. */
import { errorName, plainText, TraceFinder } from './log-text.js'

export interface ExcerptLine {
  /** May be left out if all lines come from one task. */
  readonly task?: string
  readonly stream: string
  readonly atMs: number
  readonly text: string
}

/** How many of a task's last lines to read for an excerpt. An error's message may be a long stack trace away from the end. */
export const excerptSourceLines = 200

/** How long a program may go on writing after the error that ends it. It has outlived an older error. */
const shutdownMs = 30_000
/** How V8, Go and many programs announce that they give up. */
const fatalStart = /^(?:FATAL|fatal|panic)(?: ERROR| error)?:/

/** Groups each line with its stack trace, which lines of other tasks may have interrupted. */
export function entriesOf<Line extends ExcerptLine>(lines: readonly Line[]): Line[][] {
  const entries: Line[][] = []
  const streams = new Map<string, { readonly finder: TraceFinder; readonly entries: Line[][] }>()
  for (const line of lines) {
    const key = `${line.task} ${line.stream}`
    const stream = streams.get(key) ?? { finder: new TraceFinder(), entries: [] }
    streams.set(key, stream)
    // The number of this stream's preceding lines that belong to the same stack trace as this one. Their entries are merged.
    const reach = stream.finder.reach(line.text, line.atMs)
    let entry = [line]
    entries.push(entry)
    while (entry.length <= reach) {
      const later = entry.splice(0)
      entry = stream.entries.pop() as Line[]
      entry.push(...later)
    }
    stream.entries.push(entry)
  }
  return entries.filter(({ length }) => length > 0)
}

/**
 * The last lines of a task, always with the message of its last error. A line such as `… 12 more lines` stands for each gap.
 * @param linesMax At least 10. It includes the lines for gaps.
 */
export function excerptOf(lines: readonly ExcerptLine[], linesMax: number): string[] {
  const kept = new Set(messageIndexesOf(lines))
  const render = (): string[] =>
    [...kept]
      .sort((a, b) => a - b)
      .flatMap((at, rank, sorted) => {
        const gap = rank === 0 ? 0 : at - (sorted[rank - 1] as number) - 1
        const texts = lines.slice(at - gap, at + 1).map(({ text }) => text)
        return gap > 1 ? [`    … ${gap} more lines`, ...texts.slice(-1)] : texts
      })
  let excerpt: string[] = []
  for (let at = lines.length - 1; at >= 0; at--) {
    kept.add(at)
    const longer = render()
    if (longer.length > linesMax) break
    excerpt = longer
  }
  return excerpt
}

/**
 * Where the last error is named. Node, Java and Go begin a stack trace with the message, which may take several lines. Python
 * ends with it, and an error's cause is in the middle. npm and the like add errors of their own, so a trace is preferred.
 */
function messageIndexesOf(lines: readonly ExcerptLine[]): readonly number[] {
  const sinceMs = (lines.at(-1)?.atMs ?? 0) - shutdownMs
  const recent = lines.flatMap((line, at) => (line.atMs >= sinceMs ? { ...line, text: plainText(line.text), at } : []))
  const entries = entriesOf(recent)
  const namesError = ({ text }: ExcerptLine): boolean => errorName.test(text)
  const traces = entries.filter(({ length }) => length > 1)
  const error =
    traces.findLast((trace) => trace.some(namesError)) ??
    entries.findLast((entry) => entry.length > 1 || entry.some(namesError)) ??
    []
  const fatal = recent.filter(({ text }) => fatalStart.test(text)).slice(-1)
  // At most four lines, so that they fit into ten with a gap after each.
  return [...error.slice(0, 3 - fatal.length), ...error.filter(namesError).slice(-1), ...fatal].map(({ at }) => at)
}
