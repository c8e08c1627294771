/**
 * Follows a container's log through bursts of output. When Docker has finished sending a rotated log file, it continues with the
 * newest file and silently skips those in between. A new request reads all files, so the follower reconnects wherever a file may
 * have been skipped. If lines may still be missing, it inserts a notice.
 */
import { missingText } from '../../../model/legacy-text/markers.js'
import type { StampedLines } from './output.js'

export interface FollowerDeps {
  /** The first request has no `since`. */
  open(since: Date | undefined): AsyncIterable<StampedLines>
  /** False once the container is being removed. */
  canOpen(): boolean
  /** The engine's clock. */
  wallMs(): number
}

/** An engine takes longer than this to fill a file. A smaller value causes more needless requests. */
const fillMs = 50
/** An engine falls behind when its socket is full, which takes more than this. */
const backlogBytes = 64 * 1024
/** The header and time stamp of a frame. */
const frameBytes = 39

export class LogFollower {
  readonly #deps: FollowerDeps
  readonly #ended = Promise.withResolvers<void>()
  /** The bytes received since a line last arrived on time. */
  #lateBytes = 0

  constructor(deps: FollowerDeps) {
    this.#deps = deps
  }

  get isBehind(): boolean {
    return this.#lateBytes >= backlogBytes
  }

  get ended(): Promise<void> {
    return this.#ended.promise
  }

  async *read(): AsyncGenerator<StampedLines, void> {
    try {
      let reached = yield* this.#request(undefined)
      while (reached !== undefined) reached = yield* this.#request(reached)
    } finally {
      this.#ended.resolve()
    }
  }

  /** Yields the lines after `since`. Returns the time from which to ask again, or undefined at the end of the log. */
  async *#request(since: Date | undefined): AsyncGenerator<StampedLines, Date | undefined> {
    const { open, canOpen, wallMs } = this.#deps
    const openedMs = wallMs()
    let last: { readonly at: Date; readonly receivedMs: number } | undefined
    let isContiguous = since === undefined
    for await (const batch of open(since)) {
      if (batch.lines.length === 0) continue
      const [atMs, receivedMs] = [batch.at.getTime(), wallMs()]
      // A new request repeats lines that were already yielded. Such an overlap proves that none are missing.
      const isRepeat = since !== undefined && last === undefined && batch.at <= since
      isContiguous ||= isRepeat
      if (isRepeat) continue
      // A file is skipped only if its successor began before the previous lines had arrived.
      if (last && this.isBehind && atMs > openedMs && atMs - last.at.getTime() >= fillMs && atMs <= last.receivedMs) {
        if (canOpen()) return last.at
        isContiguous = false
      }
      if (!isContiguous) yield { stream: 'stderr', at: batch.at, lines: [Buffer.from(`${missingText}\n`)] }
      isContiguous = true
      last = { at: batch.at, receivedMs }
      const isLate = receivedMs - atMs >= fillMs
      this.#lateBytes = isLate ? batch.lines.reduce((sum, line) => sum + line.length + frameBytes, this.#lateBytes) : 0
      yield batch
    }
    return undefined
  }
}
