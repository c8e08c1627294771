/** The rate limit: enough lines to show what is wrong, too few for a lasting fault to flood the log. */
const [linesMax, windowMs] = [10, 10_000]

/** Allows `linesMax` lines in each window. The next allowed line reports how many were dropped. Pure. */
export class LineLimit {
  #beganMs = Number.NEGATIVE_INFINITY
  #lines = 0
  #leftOut = 0

  /** The text to print; undefined if the line is dropped. */
  pass(line: string, nowMs: number): string | undefined {
    if (nowMs - this.#beganMs >= windowMs) {
      this.#beganMs = nowMs
      this.#lines = 0
    }
    if (this.#lines >= linesMax) {
      this.#leftOut++
      return undefined
    }
    this.#lines++
    const more = this.#leftOut === 0 ? '' : ` (${this.#leftOut} lines before it were left out)`
    this.#leftOut = 0
    return `${line}${more}`
  }
}
