/**
 * `skein/cache`: a cache that all processes of an app share. Any entry may be evicted, and a new leader starts empty.
 * @module
 */

export { createCache } from '../features/cache/cache.js'
export type { Cache, CacheCall, CacheDefaults, CacheWriteOptions } from '../features/cache/types.js'
