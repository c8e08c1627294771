/** Limits for the progress and log lines that the handlers of queue jobs report. The leader keeps both in memory. */

export const progressBytesMax = 4 * 1024
/** Job listings omit a progress value that is larger than this. */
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
