/**
 * Chooses the duration of the lease under which a queue worker takes its next jobs. The worker loses those jobs unless it renews
 * the lease in time, so a handler that blocks the event loop needs a longer one. Pure.
 */
import { longerLeaseMs } from '../../model/apps/lease.js'
import type { LeaseTerms } from '../coordination/lease-pool.js'

export interface ChosenLease {
  readonly terms: LeaseTerms
  /** The worker leaves a job alone if it needs a longer lease. */
  readonly mayBlock: boolean
  readonly wasBlocked: boolean
  /** The worker chooses again after this time. */
  readonly forMs?: number
}

/** How long a blocked event loop or a rejected lease affects the choice. */
const retentionMs = 600_000
/**
 * How long a longer lease is used on request: enough to take the jobs that need it. Any other job that is taken meanwhile fails
 * over more slowly after a partition.
 */
const requestedMs = 1_000

export class LeaseSelector {
  readonly #own: LeaseTerms
  readonly #mayBlock: boolean
  #requestedTtlMs: number | undefined
  #retained = { ttlMs: 0, untilMs: Number.NEGATIVE_INFINITY }
  #rejectedUntilMs = Number.NEGATIVE_INFINITY

  /** @param hasThread A thread renews the lease, whatever the handlers do. */
  constructor(own: LeaseTerms, { hasThread }: { readonly hasThread: boolean }) {
    this.#own = own
    // `mayExtend` is true if the duration is the default, and not the app's own choice.
    this.#mayBlock = own.mayExtend && !hasThread
  }

  /** The next job needs a lease this long. */
  requestTtl(ttlMs: number): void {
    this.#requestedTtlMs = ttlMs
  }

  /** The event loop was blocked for longer than a lease of `ttlMs`. */
  blocked(ttlMs: number, nowMs: number): void {
    const earlierMs = nowMs < this.#retained.untilMs ? this.#retained.ttlMs : 0
    this.#retained = { ttlMs: Math.max(longerLeaseMs(ttlMs), earlierMs), untilMs: nowMs + retentionMs }
  }

  /** The cluster grants no further lease, as at a quota. The queue must not wait for one. */
  onRejected(nowMs: number): void {
    this.#rejectedUntilMs = nowMs + retentionMs
  }

  next(nowMs: number): ChosenLease {
    const [terms, requestedTtlMs, retained] = [this.#own, this.#requestedTtlMs, this.#retained]
    const [mayBlock, wasBlocked] = [this.#mayBlock, this.#mayBlock && nowMs < retained.untilMs]
    this.#requestedTtlMs = undefined
    if (nowMs < this.#rejectedUntilMs) return { terms, mayBlock: false, wasBlocked, forMs: this.#rejectedUntilMs - nowMs }
    if (requestedTtlMs !== undefined)
      return { terms: { ...terms, ttlMs: requestedTtlMs }, mayBlock, wasBlocked, forMs: requestedMs }
    if (wasBlocked) return { terms: { ...terms, ttlMs: retained.ttlMs }, mayBlock, wasBlocked, forMs: retained.untilMs - nowMs }
    return { terms, mayBlock, wasBlocked }
  }
}
