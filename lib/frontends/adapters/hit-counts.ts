/**
 * The counters behind the rate limit stores. Each HTTP client has a key in the cluster's key-value store, which expires
 * with the window. The stored count stops at the limit, so that rejected requests cost no writes.
 */

import { systemClock } from '../../base/system.js'
import { countKey } from '../../protocol/contract/apps/kv-count.js'
import type { KeySpace, RemainingDeadline } from './key-space.js'

export interface Hits {
  readonly totalHits: number
  readonly resetTime: Date
}

/** Requests of one client that arrive while its previous batch is under way. They are counted together. */
interface Batch {
  size: number
  readonly counted: Promise<Counted>
}

interface Counted {
  /** One for each request of the batch. */
  readonly counts: readonly number[]
  readonly endMs: number
}

/** The most clients at their limit that are remembered. Beyond this number, the oldest are forgotten. */
const rejectedClientsMax = 100_000

export class HitCounts {
  readonly #keys: KeySpace
  readonly #limit: number
  readonly #windowMs: number
  readonly #batches = new Map<string, Batch>()
  /**
   * The clients at their limit, and how many of their requests this process has rejected without a write. `skipFailedRequests`
   * decrements for each, which must not cost a write either.
   */
  readonly #rejected = new Map<string, { count: number; readonly endMs: number }>()

  constructor(keys: KeySpace, limit: number, windowMs: number) {
    this.#keys = keys
    this.#limit = limit
    this.#windowMs = windowMs
  }

  async increment(client: string): Promise<Hits> {
    const key = this.#keys.keyOf(client)
    const batch = this.#batches.get(key) ?? this.#openBatch(key)
    const position = batch.size++
    const { counts, endMs } = await batch.counted
    return { totalHits: counts[position] as number, resetTime: new Date(endMs) }
  }

  decrement(client: string): Promise<void> {
    const { kv } = this.#keys
    const key = this.#keys.keyOf(client)
    return this.#keys.serially(key, async (remaining) => {
      const rejected = this.#rejected.get(key)
      if (rejected !== undefined && rejected.count > 0 && rejected.endMs > systemClock.wallMs()) return void rejected.count--
      if (((await this.#read(key, remaining))?.totalHits ?? 0) <= 0) return
      const add = (by: number) => kv.increment(key, by, { ...remaining(), ttlMs: this.#windowMs })
      // The window may have ended since the read, and the next window must not begin below zero.
      if ((await add(-1)) < 0) await add(1)
    })
  }

  get(client: string): Promise<Hits | undefined> {
    return this.#read(this.#keys.keyOf(client), this.#keys.begin())
  }

  reset(client: string): Promise<void> {
    const key = this.#keys.keyOf(client)
    return this.#keys.serially(key, async (remaining) => {
      await this.#keys.kv.delete(key, remaining())
      this.#rejected.delete(key)
    })
  }

  async resetAll(): Promise<void> {
    await this.#keys.clear()
    this.#rejected.clear()
  }

  #openBatch(key: string): Batch {
    const counted = this.#keys.serially(key, (remaining) => {
      this.#batches.delete(key)
      return this.#count(key, batch.size, remaining)
    })
    const batch: Batch = { size: 0, counted }
    this.#batches.set(key, batch)
    return batch
  }

  async #count(key: string, size: number, remaining: RemainingDeadline): Promise<Counted> {
    const isAtLimit = !(this.#limit > 0) || (this.#rejected.get(key)?.endMs ?? 0) > systemClock.wallMs()
    const count = { key, by: size, max: Math.min(this.#limit, Number.MAX_SAFE_INTEGER), ttlMs: this.#windowMs }
    // A client at its limit is read every time, because that costs no write, and another process may reset it.
    const capped = isAtLimit ? undefined : await this.#keys.kv[countKey]?.(count, remaining())
    if (capped === undefined) return await this.#readAndCount(key, size, remaining)
    const { before, expiresAtMs = systemClock.wallMs() + this.#windowMs } = capped
    const counts: number[] = []
    let sum = before
    while (counts.length < size && sum < this.#limit) counts.push(Math.max(1, ++sum))
    if (before === 0) this.#rejected.delete(key)
    return this.#withRejected(key, size, counts, sum, expiresAtMs)
  }

  /** Also serves a cluster below the capability `cappedCounts`. */
  async #readAndCount(key: string, size: number, remaining: RemainingDeadline): Promise<Counted> {
    const stored = await this.#read(key, remaining)
    let [sum, endMs] = [stored?.totalHits ?? 0, stored?.resetTime.getTime() ?? systemClock.wallMs() + this.#windowMs]
    const counts: number[] = []
    // This repeats only if the count fell after the read, as at the end of a window.
    while (counts.length < size && sum < this.#limit) {
      const [before, by] = [sum, Math.min(size - counts.length, this.#limit - sum)]
      sum = await this.#keys.kv.increment(key, by, { ...remaining(), ttlMs: this.#windowMs })
      // If the sum equals the increment, the count started from zero, as in a new window.
      if (sum === by && before > 0) endMs = systemClock.wallMs() + this.#windowMs
      if (sum === by) this.#rejected.delete(key)
      for (let count = sum - by + 1; count <= sum; count++) counts.push(Math.max(1, count))
    }
    return this.#withRejected(key, size, counts, sum, endMs)
  }

  /** Completes the counts of a batch in memory, so that a limit above `limitMax` is still reached. */
  #withRejected(key: string, size: number, counts: number[], stored: number, endMs: number): Counted {
    if (stored < this.#limit) return { counts, endMs }
    let sum = stored + this.#remember(key, size - counts.length, endMs)
    while (counts.length < size) counts.push(++sum)
    return { counts, endMs }
  }

  /** Adds to the in-memory count of a client's rejected requests in this window, and returns the count before that. */
  #remember(key: string, count: number, endMs: number): number {
    for (const [oldest, rejected] of this.#rejected) {
      if (rejected.endMs > systemClock.wallMs() && this.#rejected.size < rejectedClientsMax) break
      this.#rejected.delete(oldest)
    }
    const earlier = this.#rejected.get(key)
    const before = earlier !== undefined && earlier.endMs > systemClock.wallMs() ? earlier.count : 0
    this.#rejected.set(key, { count: count + before, endMs })
    return before
  }

  async #read(key: string, remaining: RemainingDeadline): Promise<Hits | undefined> {
    const { value, expiresAt } = await this.#keys.kv.read(key, remaining())
    // The leader deletes an expired key a moment later.
    if (value === undefined || expiresAt === undefined || expiresAt.getTime() <= systemClock.wallMs()) return undefined
    return { totalHits: Number(new TextDecoder().decode(value)) || 0, resetTime: expiresAt }
  }
}
