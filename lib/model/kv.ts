/** The operations and limits that make the key-value table a small database. They need level 3. */

/** The most checks, and the most writes, of one transaction. Applying that many holds a manager for a few milliseconds. */
export const transactionItemsMax = 1_000
/** All keys and values of one transaction. The rest of a command's 1.5 MiB is left for the operations. */
export const transactionBytesMax = 1.25 * 1024 * 1024
export const ttlMsMax = 365 * 24 * 3_600_000

export type KvOp =
  /** Refuses the command unless the key has this version and this value. */
  | { readonly op: 'kv.check'; readonly key: string; readonly version?: number | 'absent'; readonly value?: Uint8Array }
  /** Follows the `kv.put` of the same key. The key ends after `ttlMs` or with the lease, whichever comes first. */
  | { readonly op: 'kv.lifetime'; readonly key: string; readonly ttlMs?: number; readonly lease?: string }
  /** The sum is the command's result. `ttlMs` applies only if the key is created. */
  | { readonly op: 'kv.increment'; readonly key: string; readonly by: number; readonly ttlMs?: number }
  /** Deletes at most `count` keys whose time has come, earliest first. */
  | { readonly op: 'kv.expire'; readonly count: number }
