/** A build's output: whole lines from an engine's chunks, and a bounded buffer for the client that reads them. Pure. */

const lineCharsMax = 1_000
/** Beyond this size the oldest lines are dropped, even if they were not read. Each line counts `lineOverhead` more. */
const retainedCharsMax = 4 * 1024 * 1024
const lineOverhead = 40
const pageLines = 500

/** An engine cuts a step's output into chunks without regard to line breaks. */
export class LineJoiner {
  #rest = ''

  /** Returns the lines that the chunk completes. */
  add(chunk: string): readonly string[] {
    // The classic builder colours each chunk of stderr by itself.
    const lines = (this.#rest + chunk).replaceAll('\x1b[0m\x1b[91m', '').split(/[\r\n]+/)
    this.#rest = (lines.pop() ?? '').slice(0, lineCharsMax)
    return lines.filter(Boolean)
  }

  /** Returns the last line, if it has no line break. */
  flush(): readonly string[] {
    return this.add('\n')
  }
}

export class BuildLog {
  readonly lines: string[] = []
  #dropped = 0
  #chars = 0

  /** The number of lines ever added. */
  get length(): number {
    return this.#dropped + this.lines.length
  }

  add(text: string): void {
    for (const rawLine of text.split('\n')) {
      const line = rawLine.trimEnd().slice(0, lineCharsMax)
      if (line === '') continue
      this.lines.push(line)
      this.#chars += line.length + lineOverhead
    }
    let count = 0
    while (this.#chars > retainedCharsMax) this.#chars -= (this.lines[count++]?.length ?? 0) + lineOverhead
    this.#dropped += this.lines.splice(0, count).length
  }

  /** If lines were dropped, `next` advances by more than the page holds. */
  page(from: number): { readonly lines: readonly string[]; readonly next: number } {
    const start = Math.max(0, from - this.#dropped)
    const lines = this.lines.slice(start, start + pageLines)
    return { lines, next: this.#dropped + start + lines.length }
  }
}
