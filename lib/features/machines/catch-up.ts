/**
 * Each manager runs a replica (a "copy") of an app's state machine. A replica must not replay commands that an older version of
 * the machine's code applied. It skips them by requesting a checkpoint (a snapshot of the state) from a manager that still has
 * that version. A replica that has diverged requests a checkpoint in the same way.
 */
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
  /** Requests the checkpoint. Resolves with `none` if no running manager has the older code. */
  refresh(): Promise<'done' | 'none'>
  /** @param error Undefined after the response `none`. */
  onRejected(error: unknown): void
}

/** The interval between requests while no caller waits. It is long, because a checkpoint writes the whole state. */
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

  /** Resolves with false after a transient failure. Never rejects. */
  async #attempt(): Promise<boolean> {
    const { isNeeded, confirm, refresh, onRejected } = this.#deps
    try {
      // Catch up with the log first. A manager that is still replaying it may find that a later checkpoint already covers these
      // commands.
      await confirm()
      if (isNeeded() && (await refresh()) === 'none') onRejected(undefined)
    } catch (error) {
      if (retryClassOf(error) !== undefined) return false
      onRejected(error)
    }
    return true
  }
}
