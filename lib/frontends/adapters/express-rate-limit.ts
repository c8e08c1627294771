/**
 * skein/express-rate-limit: counts the requests of express-rate-limit in the cluster.
 * @module
 */

import type { Store } from 'express-rate-limit'
import { SkeinError } from '../../base/errors.js'
import { stderrLogger } from '../../base/loggers.js'
import { ttlMsMax } from '../../model/apps/kv.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { HitCounts, type Hits } from './hit-counts.js'
import { KeySpace } from './key-space.js'
import { checkArguments, checkIntegerOption, emitAdapterWarning } from './options.js'

/** The prefix of the keys that count requests, the highest limit, and the deadline of each call. */
export interface RateLimitStoreOptions {
  /** The beginning of every count's key, of at most 200 bytes. The default names the limit and the window: `rate-limit/100-in-60000/`. */
  readonly prefix?: string | undefined
  /** If the limiter's `limit` is a function, its highest result. A store cannot see the results, and would write every request. */
  readonly limitMax?: number | undefined
  /** How long a request waits for the cluster before it fails. Default 10,000. */
  readonly deadlineMs?: number | undefined
}

interface Limiter {
  /** Infinite if the limit is a function, or if the limiter needs every count. */
  readonly limit: number
  readonly counts: HitCounts
}

/** For each cluster client, the `windowMs` with which each prefix was first used. */
const prefixesInUse = new WeakMap<object, Map<string, number>>()

/**
 * Makes a store for one limiter. A client over its limit costs a read and no write. Without a quorum, requests fail after
 * `deadlineMs`, unless the limiter has `passOnStoreError`.
 * @throws ERR_SKEIN_INVALID_OPTION
 * @example
 * import express from 'express'
 * import { rateLimit } from 'express-rate-limit'
 * import { rateLimitStore } from 'skein/express-rate-limit'
 *
 * express().use(rateLimit({ windowMs: 60_000, limit: 100, store: rateLimitStore(cluster) }))
 */
export function rateLimitStore(cluster: Pick<Cluster, 'kv'>, options: RateLimitStoreOptions = {}): Store {
  checkArguments('rateLimitStore', cluster, 'kv', options, ['limitMax'])
  checkIntegerOption('rateLimitStore', 'limitMax', options.limitMax, Number.MAX_SAFE_INTEGER)
  const limiters = new Map<string, Limiter>()
  // A call does not say which limiter makes it, so it goes to the counts of all.
  const onAll = async <T>(action: (counts: HitCounts) => Promise<T>): Promise<T[]> => {
    if (limiters.size > 0) return await Promise.all(Array.from(limiters.values(), ({ counts }) => action(counts)))
    const message =
      'rateLimitStore: no limiter has set up this store; pass it to rateLimit(), with a windowMs from 1 ms to a year'
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'limiter', reason: 'misconfigured' })
  }
  const logger = stderrLogger()
  const store: Store = {
    localKeys: false,
    init(limiter) {
      checkIntegerOption('rateLimit', 'windowMs', Math.ceil(limiter.windowMs), ttlMsMax)
      const limit = typeof limiter.limit === 'number' ? Math.floor(limiter.limit) : undefined
      // express-slow-down passes a limit of 0, and needs every count.
      const countMax = Math.max(limit ?? 0, options.limitMax ?? 0) || Number.POSITIVE_INFINITY
      const windowMs = Math.ceil(limiter.windowMs)
      const name = `${limit ?? 'any'}-in-${windowMs}/`
      if (limiters.size > 0)
        emitAdapterWarning(
          'rateLimitStore',
          'several limiters use one store, so each counts the requests of all; give each its own store',
        )
      else store.prefix = claimPrefix(cluster.kv, options.prefix, options.limitMax ?? limit ?? countMax, windowMs)
      if (limiters.has(name)) return
      const keys = new KeySpace(cluster.kv, `${store.prefix}${limiters.size > 0 ? name : ''}`, options.deadlineMs)
      limiters.set(name, { limit: limit || Number.POSITIVE_INFINITY, counts: new HitCounts(keys, countMax, windowMs) })
    },
    get: async (client) => resultFor([...limiters.values()], await onAll((counts) => counts.get(client))),
    increment: async (client) => resultFor([...limiters.values()], await onAll((counts) => counts.increment(client))) as Hits,
    async decrement(client) {
      try {
        await onAll((counts) => counts.decrement(client))
      } catch (error) {
        // Older releases of express-rate-limit call this after the response without a catch, so a rejection ends the process.
        logger.warn({ error }, 'rateLimitStore: a skipped request may stay counted')
      }
    },
    resetKey: async (client) => void (await onAll((counts) => counts.reset(client))),
    resetAll: async () => void (await onAll((counts) => counts.resetAll())),
  }
  return store
}

/**
 * Combines the counts of limiters that share a store. Returns the lowest count at which every exceeded limiter rejects the
 * request, since a higher one would make others reject it too.
 */
function resultFor(limiters: readonly Limiter[], all: readonly (Hits | undefined)[]): Hits | undefined {
  let result = all.filter((hits) => hits !== undefined).sort((a, b) => a.totalHits - b.totalHits)[0]
  for (const [at, { limit }] of limiters.entries()) {
    const hits = all[at]
    if (hits === undefined || (Number.isFinite(limit) && hits.totalHits <= limit)) continue
    const totalHits = Math.min(hits.totalHits, limit + 1)
    if (totalHits >= (result?.totalHits ?? 0)) result = { totalHits, resetTime: hits.resetTime }
  }
  return result
}

/**
 * Returns the store's key prefix. A different window length gets its own, because a shared counter would expire with the shorter
 * window.
 */
function claimPrefix(kv: object, input: string | undefined, limit: number, windowMs: number): string {
  const prefix = input ?? `rate-limit/${limit}-in-${windowMs}/`
  const windows = prefixesInUse.get(kv) ?? new Map<string, number>()
  const firstMs = windows.get(prefix)
  prefixesInUse.set(kv, windows.set(prefix, firstMs ?? windowMs))
  if (firstMs !== undefined && input === undefined)
    emitAdapterWarning(
      'rateLimitStore',
      `two stores have the prefix ${prefix}, so their limiters share their counts; give each its own prefix`,
    )
  return (firstMs ?? windowMs) === windowMs ? prefix : `${prefix}in-${windowMs}/`
}
