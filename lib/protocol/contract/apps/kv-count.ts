/** The capped counter behind the rate limit stores. It is apart from `kv`, so that they do not load its schemas. */
import type { Call } from '../call.js'

/**
 * The response to `kv.count`.
 * @internal
 */
export interface CappedCount {
  /** The count before this call. */
  readonly before: number
  /** By the leader's wall clock. */
  readonly expiresAtMs?: number
}

/**
 * A hidden member of `cluster.kv`, for the rate limit stores, which may come from another copy of skein.
 * @internal
 */
export const countKey = Symbol.for('skein.kv.count')

/** @internal */
export interface CountingKV {
  /** Adds `by` to a counter, but not beyond `max`. Resolves to undefined, and adds nothing, below the capability `cappedCounts`. */
  [countKey](count: { key: string; by: number; max: number; ttlMs: number }, o: Call): Promise<CappedCount | undefined>
}
