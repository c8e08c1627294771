/**
 * Tracks the lost locks whose abort the app may have noticed. A job or cron run may watch a lock's signal instead of its own and
 * return early, which must not count as a success. It is not known which work took which lock, so that is inferred from the order
 * of events.
 */
export class LockLosses {
  /** Counts the grants and the losses. */
  #events = 0
  #lastLossAt = 0
  /** Of the lost locks, the one that was granted last. */
  #newest: { readonly grantedAt: number; readonly reason: unknown } | undefined

  /** The current position in the sequence of events. Call it before work starts, and pass the result to the queries below. */
  mark(): number {
    return this.#events
  }

  /** Returns the function that records this lock's loss. */
  granted(): (reason: unknown) => void {
    const grantedAt = ++this.#events
    return (reason) => {
      this.#lastLossAt = ++this.#events
      if (grantedAt > (this.#newest?.grantedAt ?? 0)) this.#newest = { grantedAt, reason }
    }
  }

  hasAnySince(mark: number): boolean {
    return this.#lastLossAt > mark
  }

  /** If a lock that was granted after `mark` has been lost, returns the reason. The work may have taken that lock itself. */
  ofLockTakenSince(mark: number): unknown {
    return this.#newest !== undefined && this.#newest.grantedAt > mark ? this.#newest.reason : undefined
  }
}
