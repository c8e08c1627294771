/**
 * skein/express-rate-limit: counts the requests of express-rate-limit in the cluster.
 * @module
 */

import type { Store } from 'express-rate-limit'
import { SkeinError } from '../base/errors.js'
import type { Cluster } from '../contract/cluster.js'
import { ttlMsMax } from '../model/kv.js'
import { HitCounts } from './hit-counts.js'
import { KeySpace } from './key-space.js'
import { checkArguments, checkWhole, warn } from './options.js'

export interface RateLimitStoreOptions {
  /** The beginning of every count's key, of at most 200 bytes. The default names the limit and the window: `rate-limit/100-in-60000/`. */
  readonly prefix?: string | undefined
  /** If the limiter's `limit` is a function, its highest result. A store cannot see the results, and would write every request. */
  readonly limitMax?: number | undefined
  /** How long a request waits for the cluster before it fails. Default 10,000. */
  readonly deadlineMs?: number | undefined
}

/** The window of each prefix that a store of a peer or client uses. */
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
  checkWhole('rateLimitStore', 'limitMax', options.limitMax, Number.MAX_SAFE_INTEGER)
  let made: HitCounts | undefined
  // A call does not say which limiter makes it. With the highest limit and the longest window, no limit goes off.
  let [countMax, windowMs] = [0, 0]
  const counts = (): HitCounts => {
    if (made !== undefined) return made
    const words = 'rateLimitStore: no limiter has set up this store; pass it to rateLimit(), with a windowMs from 1 ms to a year'
    throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'limiter' })
  }
  const store: Store = {
    localKeys: false,
    init(limiter) {
      checkWhole('rateLimit', 'windowMs', Math.ceil(limiter.windowMs), ttlMsMax)
      const limit = typeof limiter.limit === 'number' ? Math.floor(limiter.limit) : undefined
      // express-slow-down passes a limit of 0, and needs every count.
      countMax = Math.max(countMax, Math.max(limit ?? 0, options.limitMax ?? 0) || Number.POSITIVE_INFINITY)
      windowMs = Math.max(windowMs, Math.ceil(limiter.windowMs))
      const named = made === undefined ? (options.limitMax ?? limit ?? countMax) : countMax
      store.prefix = options.prefix ?? `rate-limit/${named}-in-${windowMs}/`
      if (made === undefined) notePrefix(cluster.kv, store.prefix, windowMs, options)
      else
        warn(
          'rateLimitStore',
          `several limiters use one store, so they share one count for ${windowMs} ms; give each its own store`,
        )
      made = new HitCounts(new KeySpace(cluster.kv, store.prefix, options.deadlineMs), countMax, windowMs)
    },
    get: async (client) => await counts().get(client),
    increment: async (client) => await counts().increment(client),
    decrement: async (client) => await counts().decrement(client),
    resetKey: async (client) => await counts().reset(client),
    resetAll: async () => await counts().resetAll(),
  }
  return store
}

/** Warns unless the app has chosen to share counts, and can. */
function notePrefix(kv: object, prefix: string, windowMs: number, options: RateLimitStoreOptions): void {
  const windows = prefixesInUse.get(kv) ?? new Map<string, number>()
  const otherMs = windows.get(prefix)
  prefixesInUse.set(kv, windows.set(prefix, windowMs))
  if (otherMs === undefined || (options.prefix !== undefined && otherMs === windowMs)) return
  const shared = otherMs === windowMs ? 'their counts' : 'counts that may end with the shorter window'
  warn('rateLimitStore', `two stores have the prefix ${prefix}, so their limiters share ${shared}; give each its own prefix`)
}
