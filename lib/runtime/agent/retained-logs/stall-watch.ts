/** Notices a followed log that has stalled. Docker 20.10 may stop sending when it rotates a file, and leave the stream open. */
import type { Clock } from '../../../base/clock.js'
import type { UnitLogLine } from '../../../model/tasks/task-io.js'
import type { LineSource } from './unarchived-lines.js'

/**
 * After a stream has been quiet for `first`, the driver is asked for its newest line, and then with exponential backoff up to
 * `max`. Shorter times cost more requests.
 */
const quietMs = { first: 2_000, max: 30_000 }

export class StallWatch {
  readonly #clock: Clock
  readonly #source: LineSource
  readonly #stop: AbortController
  #last: UnitLogLine | undefined
  #cancel: (() => void) | undefined

  /** @param stop Aborted when the source has a newer line than the stream has brought. */
  constructor(clock: Clock, source: LineSource, stop: AbortController) {
    this.#clock = clock
    this.#source = source
    this.#stop = stop
    stop.signal.addEventListener('abort', () => this.#cancel?.(), { once: true })
  }

  saw(line: UnitLogLine): void {
    this.#last = line
    this.#cancel ??= this.#checkAfter(quietMs.first, line)
  }

  #checkAfter(waitMs: number, line: UnitLogLine): () => void {
    return this.#clock.after(waitMs, () => void this.#check(waitMs, line))
  }

  async #check(waitedMs: number, line: UnitLogLine): Promise<void> {
    const { signal } = this.#stop
    const newest = this.#last === line ? await newestLine(this.#source, signal) : undefined
    const last = this.#last ?? line
    if (signal.aborted) return
    if (last !== line) this.#cancel = this.#checkAfter(quietMs.first, last)
    else if (newest !== undefined && newest.at > line.at) this.#stop.abort()
    else this.#cancel = this.#checkAfter(Math.min(2 * waitedMs, quietMs.max), line)
  }
}

/** Undefined also if the driver fails. */
export async function newestLine(source: LineSource, signal?: AbortSignal): Promise<UnitLogLine | undefined> {
  try {
    for await (const line of source({ tail: 1, ...(signal && { signal }) })) return line
  } catch {
    // A stream that fails is opened again.
  }
  return undefined
}
