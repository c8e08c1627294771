/** The progress and the log lines that handlers report, and their limits. They live in the leader's memory. Pure. */

export const progressBytesMax = 4 * 1024
/** A list of jobs leaves out a larger progress. */
export const listedProgressBytesMax = 256
/** The log lines of one job, over all its attempts. */
export const logBytesMax = 16 * 1024
/** The progress and log lines of all jobs together. */
export const activityBytesMax = 16 * 1024 * 1024

/** What a line costs besides its text. It also bounds the number of lines. */
export const lineOverheadBytes = 32

/** The newest lines that fit into `logBytesMax`. */
export class LogTail {
  readonly lines: string[] = []
  #sizeBytes = 0

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  push(line: string): void {
    this.lines.push(line)
    this.#sizeBytes += bytesOfLine(line)
    while (this.#sizeBytes > logBytesMax) this.shift()
  }

  shift(): void {
    const line = this.lines.shift()
    if (line !== undefined) this.#sizeBytes -= bytesOfLine(line)
  }
}

function bytesOfLine(line: string): number {
  return Buffer.byteLength(line) + lineOverheadBytes
}
