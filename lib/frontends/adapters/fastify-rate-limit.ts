/**
 * skein/fastify-rate-limit: counts the requests of `@fastify/rate-limit` in the cluster.
 * @module
 */

import { systemClock } from '../../base/system.js'
import { ttlMsMax } from '../../model/apps/kv.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { HitCounts, type Hits } from './hit-counts.js'
import { KeySpace } from './key-space.js'
import { checkArguments, checkIntegerOption } from './options.js'

/** The prefix of the keys that count requests, and the deadline of each call. */
export interface FastifyRateLimitStoreOptions {
  /** The beginning of every count's key, of at most 200 bytes. Default `fastify-rate-limit/`. */
  readonly prefix?: string | undefined
  /** How long a request waits for the cluster before it fails. Default 10,000. */
  readonly deadlineMs?: number | undefined
}

/** Reports a client's count, and the milliseconds that are left of its window. */
export type RateLimitOperation = (
  key: string,
  callback: (error: Error | null, result?: { current: number; ttl: number }) => void,
  timeWindow: number,
  max: number,
) => void

/** The counts of one limiter. Only the plugin calls these methods. */
export interface FastifyRateLimitStore {
  /** Counts a request. */
  readonly incr: RateLimitOperation
  /** Counts nothing. */
  readonly read: RateLimitOperation
  /** Takes a request back. */
  readonly decr: RateLimitOperation
  /** Makes the store of a route that has its own limit. */
  child(settings: object): FastifyRateLimitStore
}

/** What the plugin passes to a store. Its own types leave these out. */
interface LimiterSettings {
  readonly max?: unknown
  readonly timeWindow?: unknown
  /** Rejected requests after which a client is banned, or -1. */
  readonly ban?: number
  readonly continueExceeding?: boolean
  readonly exponentialBackoff?: boolean
  readonly groupId?: string
  readonly routeInfo?: { readonly method?: string | readonly string[]; readonly url?: string }
}

/** `max` and `timeWindow` may be functions with any number of results. The counts are in the cluster, so forgetting one is safe. */
const variantsMax = 1_000

/**
 * Makes the class for the plugin's option `store`. Without a quorum, requests fail after `deadlineMs`, unless the plugin has
 * `skipOnError`.
 * @throws ERR_SKEIN_INVALID_OPTION
 * @example
 * import rateLimit from '@fastify/rate-limit'
 * import fastify from 'fastify'
 * import { rateLimitStore } from 'skein/fastify-rate-limit'
 *
 * await fastify().register(rateLimit, { max: 100, timeWindow: 60_000, store: rateLimitStore(cluster) })
 */
export function rateLimitStore(
  cluster: Pick<Cluster, 'kv'>,
  options: FastifyRateLimitStoreOptions = {},
): new (
  settings: object,
) => FastifyRateLimitStore {
  checkArguments('rateLimitStore', cluster, 'kv', options, [])
  const { prefix = 'fastify-rate-limit/', deadlineMs } = options
  const limiters = new KeySpace(cluster.kv, prefix, deadlineMs)
  return class Store implements FastifyRateLimitStore {
    readonly #limiter: Limiter

    constructor(settings: LimiterSettings) {
      this.#limiter = new Limiter(new KeySpace(cluster.kv, `${limiters.keyOf(nameOf(settings))}/`, deadlineMs), settings)
    }

    readonly incr = operation((...args) => this.#limiter.increment(...args))
    readonly read = operation((client, windowMs, max) => this.#limiter.counts(windowMs, max).get(client))
    readonly decr = operation(async (client, windowMs, max) => {
      const counts = this.#limiter.counts(windowMs, max)
      await counts.decrement(client)
      return await counts.get(client)
    })

    child(settings: LimiterSettings): FastifyRateLimitStore {
      return new Store(settings)
    }
  }
}

class Limiter {
  readonly #keys: KeySpace
  readonly #settings: LimiterSettings
  readonly #variants = new Map<string, HitCounts>()

  constructor(keys: KeySpace, settings: LimiterSettings) {
    if (typeof settings.timeWindow !== 'function') checkWindow(settings.timeWindow as number)
    this.#keys = keys
    this.#settings = settings
  }

  async increment(client: string, windowMs: number, max: number): Promise<Hits> {
    const hits = await this.counts(windowMs, max).increment(client)
    const { continueExceeding, exponentialBackoff } = this.#settings
    if (hits.totalHits <= max || !(continueExceeding || exponentialBackoff)) return hits
    const ttlMs = Math.min(Math.ceil(windowMs * (continueExceeding ? 1 : 2 ** (hits.totalHits - max - 1))), ttlMsMax)
    const key = this.#keys.keyOf(client)
    await this.#keys.serially(key, (remaining) => this.#keys.kv.touch(key, { ...remaining(), ttlMs }))
    return { ...hits, resetTime: new Date(systemClock.wallMs() + ttlMs) }
  }

  /** Stores a count only as far as it changes a response, so that further requests cost no writes. */
  counts(windowMs: number, max: number): HitCounts {
    checkWindow(windowMs)
    const { ban = -1, exponentialBackoff } = this.#settings
    const countMax = exponentialBackoff ? Number.POSITIVE_INFINITY : Math.floor(max) + Math.max(0, ban)
    const name = `${countMax} ${windowMs}`
    if (this.#variants.size >= variantsMax && !this.#variants.has(name)) this.#variants.clear()
    return this.#variants.getOrInsertComputed(name, () => new HitCounts(this.#keys, countMax, Math.ceil(windowMs)))
  }
}

function checkWindow(windowMs: number): void {
  checkIntegerOption('@fastify/rate-limit', 'timeWindow', Math.ceil(windowMs), ttlMsMax)
}

/** Names a limiter in the same way in every instance of the app. One from `createRateLimit` has only its settings to go by. */
function nameOf({ routeInfo, groupId, max, timeWindow }: LimiterSettings): string {
  if (routeInfo === undefined) return 'global'
  if (groupId) return `group:${groupId}`
  if (routeInfo.url !== undefined) return `${String(routeInfo.method)} ${routeInfo.url}`
  return [max, timeWindow].map((value) => (typeof value === 'number' ? value : 'any')).join('-in-')
}

function operation(run: (client: string, windowMs: number, max: number) => Promise<Hits | undefined>): RateLimitOperation {
  return (client, callback, windowMs, max) =>
    void Promise.try(run, client, windowMs, max).then((hits) => {
      const ttl = Math.max(0, (hits?.resetTime.getTime() ?? 0) - systemClock.wallMs())
      callback(null, { current: hits?.totalHits ?? 0, ttl })
    }, callback)
}
