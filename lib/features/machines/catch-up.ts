/** Gets a copy past the commands that an older version of its code applied, by asking for a checkpoint from that version. */
import type { Clock } from '../../base/clock.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'

export interface CatchUpDeps {
  readonly clock: Clock
  /** True while the copy needs a checkpoint. */
  isNeeded(): boolean
  hasCallers(): boolean
  /** Resolves when the tables include every write committed before the call. */
  confirm(): Promise<void>
  /** `none`: no running manager has the older code. */
  refresh(): Promise<'done' | 'none'>
  /** @param error Undefined after the response `none`. */
  onRejected(error: unknown): void
}

/** Without callers a copy asks this seldom, because a checkpoint writes the whole state. */
const idleMs = 10_000
/** Bounds the rate of requests while callers wait. */
const againMs = 50

export class CatchUp {
  readonly #deps: CatchUpDeps
  #isRunning = false
  #idle: AbortController | undefined

  constructor(deps: CatchUpDeps) {
    this.#deps = deps
  }

  /** Call whenever the copy finds that it needs a checkpoint. */
  request(ended: AbortSignal): void {
    if (this.#deps.hasCallers()) this.#idle?.abort()
    if (!this.#isRunning) void this.#run(ended)
  }

  async #run(ended: AbortSignal): Promise<void> {
    const { clock, isNeeded, hasCallers } = this.#deps
    this.#isRunning = true
    const wake = (): void => this.#idle?.abort()
    ended.addEventListener('abort', wake, { once: true })
    while (!ended.aborted && isNeeded()) {
      const hasResponse = await this.#attempt()
      await pause(clock, hasResponse ? againMs : 10 * againMs, ended)
      this.#idle = new AbortController()
      if (hasResponse && !ended.aborted && !hasCallers()) await pause(clock, idleMs, this.#idle.signal)
    }
    ended.removeEventListener('abort', wake)
    this.#isRunning = false
  }

  /** False after a passing failure. Never rejects. */
  async #attempt(): Promise<boolean> {
    const { isNeeded, confirm, refresh, onRejected } = this.#deps
    try {
      // A manager that replays its log meets commands that a later checkpoint includes.
      await confirm()
      if (isNeeded() && (await refresh()) === 'none') onRejected(undefined)
    } catch (error) {
      if (retryClassOf(error) !== undefined) return false
      onRejected(error)
    }
    return true
  }
}
