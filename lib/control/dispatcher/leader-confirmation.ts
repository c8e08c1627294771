/**
 * Tracks when a quorum last confirmed this manager as leader. A deposed leader may still reply to workers that the new leader has
 * marked down. So the timer after which an isolated worker stops its own tasks (self-fencing) runs from the last confirmation,
 * not from the last reply.
 */
import { everyShared } from '../../base/async/shared-intervals.js'
import type { Clock } from '../../base/clock.js'
import { type Moment, momentOf, sinceMs } from '../../base/moment.js'

export interface LeaderConfirmationDeps {
  readonly clock: Clock
  /** Resolves when a majority has confirmed, since the call, that this manager leads; rejects otherwise. */
  confirm(): Promise<void>
}

export class LeaderConfirmation {
  readonly #deps: LeaderConfirmationDeps
  #confirmed: Moment | undefined
  #isPending = false
  #cancel: (() => void) | undefined

  constructor(deps: LeaderConfirmationDeps) {
    this.#deps = deps
  }

  begin(periodMs: number): void {
    this.#cancel = everyShared(this.#deps.clock, periodMs, () => void this.#confirm())
    void this.#confirm()
  }

  end(): void {
    this.#cancel?.()
  }

  /** Milliseconds since the last confirmation, or undefined if there has been none. */
  agoMs(): number | undefined {
    return this.#confirmed && sinceMs(this.#confirmed, momentOf(this.#deps.clock))
  }

  /** One round at a time. */
  async #confirm(): Promise<void> {
    if (this.#isPending) return
    this.#isPending = true
    // Use the start of the round. Leadership may already be lost by the time the replies arrive.
    const began = momentOf(this.#deps.clock)
    try {
      await this.#deps.confirm()
      this.#confirmed = began
    } catch {
      // There is no quorum, or the term has ended. Keep the previous confirmation.
    } finally {
      this.#isPending = false
    }
  }
}
