/** The public types of `skein/cache`. */

/** Options of a call to the cache. */
export interface CacheCall {
  /** Ends the call with ERR_SKEIN_ABORTED. A write that was sent may still be applied. */
  readonly signal?: AbortSignal | undefined
  /**
   * Milliseconds until a write rejects or a read misses. Default 10,000. Without this option, a read also misses as soon as the
   * leader has been unresponsive for 250 ms.
   */
  readonly deadlineMs?: number | undefined
}

/** Options for all entries that are written through one `Cache` object. */
export interface CacheDefaults {
  /** An entry expires this many milliseconds after it is written, from 1 to a year. Default: it stays until it is evicted. */
  readonly ttlMs?: number | undefined
}

/** Options of `set` and `getOrSet`. */
export interface CacheWriteOptions extends CacheCall, CacheDefaults {}

/**
 * Values in the leader's memory, shared by all processes. Any entry may be evicted, and a new leader starts empty. No read that
 * begins after a `set`, `delete` or `clear` has resolved returns the old value. Concurrent calls are sent in batches, in order.
 */
export interface Cache<Value = unknown> {
  /** The name that was given to `createCache`. */
  readonly name: string
  /**
   * Reads a value. Resolves with undefined on a miss, and also if no leader responds. The type `Value` is not checked.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE (the key), ERR_SKEIN_FORBIDDEN, ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED.
   *   An unavailable leader is a miss, not an error
   * @example
   * import { createCache } from 'skein/cache'
   *
   * const users = createCache<{ name: string }>(cluster, 'users')
   * const user = await users.get('42')
   * console.log(user?.name ?? 'not cached')
   */
  get(key: string, o?: CacheCall): Promise<Value | undefined>
  /** Like `get`, with one result for each of at most 10,000 keys. */
  getMany(keys: readonly string[], o?: CacheCall): Promise<(Value | undefined)[]>
  /**
   * Replaces the key's value. Resolves with false if the old value was only deleted: the new one is undefined or over 1 MiB, or
   * the response to the first attempt was lost.
   * @param value JSON values, dates and bytes. A class instance is stored as its fields, or as its `toJSON()`.
   * @throws ERR_SKEIN_INVALID_OPTION (such as a value that cannot be stored), ERR_SKEIN_TOO_LARGE (the key), ERR_SKEIN_ABORTED
   * @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_OUTCOME_UNKNOWN, ERR_SKEIN_TIMEOUT, ERR_SKEIN_BUSY. The old value may then still be
   *   readable.
   * @example
   * import { createCache } from 'skein/cache'
   *
   * const users = createCache<{ name: string }>(cluster, 'users')
   * await users.set('42', { name: 'Ada' }, { ttlMs: 60_000 })
   */
  set(key: string, value: Value, o?: CacheWriteOptions): Promise<boolean>
  /**
   * Returns the cached value, or calls `load` and caches its result. Concurrent callers in one process share a load. If the key is
   * written or deleted meanwhile, the result is not cached, and later callers start a new load. Undefined is never cached.
   * @throws Whatever `load` throws, ERR_SKEIN_INVALID_OPTION (such as a result that cannot be stored), ERR_SKEIN_TOO_LARGE (the
   *   key), ERR_SKEIN_ABORTED. If the leader is unavailable, `load` runs and its result is returned
   * @example
   * import { createCache } from 'skein/cache'
   *
   * const pages = createCache<string>(cluster, 'pages')
   * const html = await pages.getOrSet('/about', async () => '<h1>About</h1>', { ttlMs: 60_000 })
   */
  getOrSet(key: string, load: () => Value | PromiseLike<Value>, o?: CacheWriteOptions): Promise<Value>
  /**
   * Removes a key. Resolves with true if the leader found a value.
   * @throws ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_TOO_LARGE (the key), ERR_SKEIN_ABORTED
   * @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_OUTCOME_UNKNOWN, ERR_SKEIN_TIMEOUT, ERR_SKEIN_BUSY. The old value may then still be
   *   readable.
   * @example
   * import { createCache } from 'skein/cache'
   *
   * const users = createCache(cluster, 'users')
   * await users.delete('42') // after changing the user in your database
   */
  delete(key: string, o?: CacheCall): Promise<boolean>
  /** Like `delete`, for at most 10,000 keys. Resolves with the number of values found. It is not atomic. */
  deleteMany(keys: readonly string[], o?: CacheCall): Promise<number>
  /**
   * Removes this cache's keys that begin with `prefix`, or all of them.
   * @throws as `set`
   */
  clear(prefix?: string, o?: CacheCall): Promise<void>
  /**
   * Yields the keys that begin with `prefix`, in no particular order. `deadlineMs` applies to each page of keys.
   * @throws ERR_SKEIN_NO_QUORUM, ERR_SKEIN_TIMEOUT
   */
  keys(prefix?: string, o?: CacheCall): AsyncIterable<string>
}
