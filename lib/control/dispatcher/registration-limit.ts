/** Rate-limits registrations, so that a new leader keeps serving heartbeats while thousands of workers reconnect. Pure. */

import type { Random } from '../../base/random.js'
import { TokenBucket } from '../../base/token-bucket.js'

export interface RegistrationLimitOptions {
  /** Sessions that may open at once after a pause. Default 500. */
  readonly burst?: number
  /** Sessions per second once the burst is used up. Default 200. */
  readonly perSecond?: number
}

/** The longest retry delay. Registration attempts are a waiting worker's only sign of life, so they must stay frequent. */
const waitMaxMs = 10_000
/** Sessions that one worker may open in a second. */
const perNodeMax = 5

/**
 * A token bucket that gives each refused worker a different retry time. Workers refused together do not retry together, and a
 * worker that retries on time finds a token.
 */
export class RegistrationLimit {
  readonly #allowance: TokenBucket
  readonly #msPerToken: number
  readonly #random: Random
  /** Registration attempts per node within the last second. */
  readonly #recent = new Map<string, { readonly sinceMs: number; count: number }>()
  /** All tokens that become available before this time are promised to waiting workers. */
  #promisedMs = Number.NEGATIVE_INFINITY

  constructor(random: Random, { burst = 500, perSecond = 200 }: RegistrationLimitOptions = {}) {
    this.#random = random
    this.#allowance = new TokenBucket(burst, perSecond)
    this.#msPerToken = 1_000 / perSecond
  }

  /** Returns undefined if admitted, else the retry delay in milliseconds. Attempts beyond `perNodeMax` consume no tokens. */
  tryAdmit(nowMs: number, node?: string): number | undefined {
    if (node !== undefined) {
      const recent = this.#recent.get(node)
      const attempts = recent !== undefined && nowMs - recent.sinceMs < 1_000 ? recent : { sinceMs: nowMs, count: 0 }
      if (++attempts.count > perNodeMax) return Math.ceil(attempts.sinceMs + 1_000 - nowMs)
      // Move the entry to the end, so that expired entries can be dropped from the front.
      this.#recent.delete(node)
      this.#recent.set(node, attempts)
      for (const [oldest, { sinceMs }] of this.#recent) {
        if (nowMs - sinceMs < 1_000) break
        this.#recent.delete(oldest)
      }
    }
    if (this.#allowance.take(nowMs)) return undefined
    this.#promisedMs = Math.max(this.#promisedMs, nowMs) + this.#msPerToken
    const waitMs = this.#promisedMs - nowMs
    if (waitMs <= waitMaxMs) return Math.ceil(waitMs)
    // All retry times within `waitMaxMs` are taken. Further workers retry after a random delay.
    this.#promisedMs = nowMs + waitMaxMs
    return Math.ceil(waitMaxMs * (0.5 + this.#random() / 2))
  }
}
