/** The limits and wire messages of the key-value cache for apps, which the leader keeps in memory. See docs/guides/cache.md. */

/** The setting `cacheBytes`. The smallest cache still holds the largest value. */
export const cacheBytesRange = { least: 2 * 1024 ** 2, usual: 64 * 1024 ** 2, most: 1024 ** 3 } as const

export const nameCharsMax = 128
export const keyBytesMax = 512
export const valueBytesMax = 1024 * 1024

/** The most operations in one call. */
export const batchOpsMax = 1_000
/** A call or a response takes no further value once it has this size. */
export const batchBytes = 1024 * 1024

/** A key here is the cache's name, a slash, and the app's key. Only `set` can do harm if it is repeated or late. */
export type CacheOp =
  | { readonly op: 'get' | 'delete'; readonly key: string }
  /** As `get`, but a miss is answered with a ticket. Any write to the key invalidates the ticket. */
  | { readonly op: 'reserve'; readonly key: string }
  | { readonly op: 'set'; readonly key: string; readonly value: Uint8Array; readonly ttlMs?: number }
  /** Stores the value only if the ticket is still valid. */
  | { readonly op: 'fill'; readonly key: string; readonly value: Uint8Array; readonly ttlMs?: number; readonly ticket: string }
  | { readonly op: 'clear'; readonly prefix: string }
  | { readonly op: 'keys'; readonly prefix: string; readonly cursor?: KeyCursor }

/** Entries are numbered as they are created. A listing ends at the newest entry that existed when it began. */
export interface KeyCursor {
  readonly after: number
  readonly until: number
}

export interface KeyPage {
  readonly keys: readonly string[]
  readonly next?: KeyCursor
}

/** Null is a miss. */
export interface CacheResults {
  readonly get: Uint8Array | null
  readonly reserve: Uint8Array | string | null
  /** True if the value was stored. */
  readonly set: boolean
  readonly fill: boolean | null
  /** True if the key had a value. */
  readonly delete: boolean
  /** True if entries remain, so that the caller must ask again. */
  readonly clear: boolean
  readonly keys: KeyPage
}

export type CacheResult = CacheResults[keyof CacheResults]

/**
 * The leader's single-use permit to store the values of one batch. Each response carries a new one in `pass`, and the first batch
 * that presents it uses it up. A `set` that the network has delayed therefore stores nothing after its retry, after a later call
 * from its process, after its deadline, or on another leader.
 */
export interface CacheWritePermit {
  readonly id: string
  /** The earliest deadline of the batch's sets, in milliseconds after the caller received the permit. */
  readonly ageMsMax: number
}

export interface CacheBatch {
  readonly ops: readonly CacheOp[]
  readonly pass?: CacheWritePermit
}

export interface CacheResponse {
  /** The results of the first operations. The others have not run, because the response is full or a `set` had no valid permit. */
  readonly results: readonly CacheResult[]
  readonly pass: string
}

/** These operations examine all entries of a namespace, so each ends its batch. */
export function isScan({ op }: CacheOp): boolean {
  return op === 'clear' || op === 'keys'
}
