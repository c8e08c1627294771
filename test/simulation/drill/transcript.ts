/**
 * The timestamped log of the drill (the chaos test of examples/shop), and the error for a violated guarantee, or "promise".
 *
 * The promises are: data (nothing is lost), truth (a successful command did its work), progress (commands finish without
 * unexpected errors), service (no request fails), candour (outages raise alerts), wall (namespaces are isolated) and rest (the
 * cluster converges).
 */

export type PromiseName = 'data' | 'truth' | 'progress' | 'service' | 'candour' | 'wall' | 'rest'

export class BrokenPromise extends Error {
  override readonly name = 'BrokenPromise'
  readonly promise: PromiseName

  constructor(promise: PromiseName, text: string) {
    super(text)
    this.promise = promise
  }
}

export class Transcript {
  readonly lines: string[] = []
  readonly #print: (line: string) => void
  #hasEnded = false

  constructor(print: (line: string) => void) {
    this.#print = print
  }

  /** Further lines of `text` are indented. */
  record(text: string): void {
    if (this.#hasEnded) return
    const line = `${timeOf(performance.now())}  ${text.trimEnd().replaceAll('\n', '\n            ')}`
    this.lines.push(line)
    this.#print(line)
  }

  /** Ignores further lines, such as those from work that continues after a failure. */
  end(): void {
    this.#hasEnded = true
  }
}

/** All times of the drill are those of `performance.now()`. The transcript and the hosts' logs show them as minutes and seconds. */
export function timeOf(ms: number): string {
  return `${String(Math.floor(ms / 60_000)).padStart(2, '0')}:${(Math.floor((ms % 60_000) / 100) / 10).toFixed(1).padStart(4, '0')}`
}

export function secondsOf(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`
}
