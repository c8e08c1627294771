/**
 * `skein/keyv`: a store for Keyv 5 and 6, and so for cache-manager and NestJS. It is a preview; see docs/reference/stability.md.
 * @module
 */

export { type KeyvStore, type KeyvStoreOptions, keyvStore } from '../features/cache/keyv.js'
