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
import { checkArguments, checkWhole } from './options.js'

export interface RateLimitStoreOptions {
  /** The beginning of every count's key, of at most 200 bytes. The default names the limit and the window: `rate-limit/100-in-60000/`. */
  readonly prefix?: string | undefined
  /** If the limiter's `limit` is a function, its highest result. A store cannot see the results, and would write every request. */
  readonly limitMax?: number | undefined
  /** How long a request waits for the cluster before it fails. Default 10,000. */
  readonly deadlineMs?: number | undefined
}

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
  const counts = (): HitCounts => {
    if (made !== undefined) return made
    const words = 'rateLimitStore: no limiter has set up this store; pass it to rateLimit(), with a windowMs from 1 ms to a year'
    throw new SkeinError('ERR_SKEIN_PRECONDITION', words, { what: 'limiter' })
  }
  const store: Store = {
    localKeys: false,
    init(limiter) {
      const windowMs = Math.ceil(limiter.windowMs)
      checkWhole('rateLimit', 'windowMs', windowMs, ttlMsMax)
      const limit = options.limitMax ?? (typeof limiter.limit === 'number' ? Math.floor(limiter.limit) : Number.POSITIVE_INFINITY)
      store.prefix = options.prefix ?? `rate-limit/${limit}-in-${windowMs}/`
      made = new HitCounts(new KeySpace(cluster.kv, store.prefix, options.deadlineMs), limit, windowMs)
    },
    get: async (client) => await counts().get(client),
    increment: async (client) => await counts().increment(client),
    decrement: async (client) => await counts().decrement(client),
    resetKey: async (client) => await counts().reset(client),
    resetAll: async () => await counts().resetAll(),
  }
  return store
}
