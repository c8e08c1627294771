/**
 * Local storage: an ordered key-value store, backed by LevelDB or by memory, and atomic writes of small files. Keys and values
 * are plain bytes, and `makeKey` builds keys that can be scanned by prefix.
 *
 * May import: base. Must never know: what the bytes mean, who reads them, that this is a cluster.
 * @module
 */
export {}
