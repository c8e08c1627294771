/**
 * storage: bytes on disk, ordered by their keys, and small files written whole.
 *
 * May import: base. Must never know: what the bytes mean, who reads them, that this is a cluster.
 * @module
 */

export * from './atomic-file.js'
export * from './disk-full.js'
export * from './emptied.js'
export * from './keyspace.js'
export * from './level-storage.js'
export * from './memory-storage.js'
export * from './storage.js'
