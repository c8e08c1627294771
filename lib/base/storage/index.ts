/**
 * Local storage: an ordered key-value store, backed by LevelDB or by memory, and atomic writes of small files. Keys and values
 * are plain bytes, and `makeKey` builds keys that can be scanned by prefix.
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
