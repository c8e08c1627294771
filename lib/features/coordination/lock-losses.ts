/**
 * The lost locks whose abort the app may have noticed. Work may watch a lock's signal instead of its own, and return halfway.
 * Nothing tells which work took a lock, so the order of events decides.
 */
export class LockLosses {
  /** Counts the grants and the losses. */
  #events = 0
  #lastLossAt = 0
  /** Of the lost locks, the one that was granted last. */
  #newest: { readonly grantedAt: number; readonly reason: unknown } | undefined

  /** Work takes a mark before it starts. */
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

  /** Why a lock was lost that the work may have taken itself. */
  ofLockTakenSince(mark: number): unknown {
    return this.#newest !== undefined && this.#newest.grantedAt > mark ? this.#newest.reason : undefined
  }
}
