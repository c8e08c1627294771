/**
 * `skein/keyv`: a store for Keyv 5 and 6, and so for cache-manager and NestJS.
 * @module
 */

export { type KeyvStore, type KeyvStoreOptions, keyvStore } from '../features/cache/keyv.js'
