/**
 * cache: an app's side of the shared cache, and the entry `skein/cache`. It is a preview; see docs/reference/stability.md.
 * @module
 */
export { createCache } from './cache.js'
export type { Cache, CacheCall, CacheDefaults, CacheWriteOptions } from './types.js'
