/**
 * The public types and RPC declarations of `cluster.kv`, the replicated key-value store. Programs base decisions on keys, so a
 * read returns stale data only if the caller asks for that. See docs/guides/kv.md, and `../define.ts` for the fields of a
 * declaration.
 */

import * as v from 'valibot'
import type { SkeinError } from '../../../base/errors.js'
import { sumBy } from '../../../base/values/sum.js'
import { transactionItemsMax, ttlMsMax } from '../../../model/apps/kv.js'
import { levelFor } from '../../../model/capabilities.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import type { List, Version } from '../objects.js'
import { bytes, count, ref, key as text } from '../schemas.js'
import { batchedWritesMax, batchMethod, requestIdSchema } from './batched-writes.js'
import { key } from './key.js'
import type { CappedCount } from './kv-count.js'

/** A key with its value, and the version of its last write. */
export interface KeyEntry {
  /** The whole key, with its prefix. */
  readonly key: string
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The stored bytes. */
  readonly value: Uint8Array
  /** The version of the key's last write. */
  readonly version: Version
}

/** A key, or its absence, at one moment. */
export interface KeyReading {
  /** Undefined if the key does not exist. */
  readonly value: Uint8Array | undefined
  /** The version of the whole store at that moment. Pass it to `watch` as `since`. */
  readonly version: Version
  /** The version of the key's last write. Pass it as `ifVersion`, or in a check. */
  readonly keyVersion: Version | 'absent'
  /** Set if the key was written with `ttlMs`. */
  readonly expiresAt?: Date
}

/** The entries that `kv.list` yields, and the version from which a watch can continue. */
export interface KeyList extends AsyncIterable<KeyEntry> {
  /** The version of the store when the list began, also if it is empty. Pass it to `watch` as `since`. */
  readonly version: Promise<Version>
}

/** Where `kv.list` begins, and how many entries it yields. */
export interface KeyListOptions extends Call {
  /** The largest number of entries. Default: all. */
  readonly limit?: number | undefined
  /** Begins at this key, or at the next one if it does not exist. */
  readonly start?: string | undefined
  /** Begins past this key. Pass the last key of one page to get the next page. */
  readonly after?: string | undefined
}

/** Each write replaces the key's lifetime. Without these options the key stays until it is deleted. */
export interface KeyLifetime {
  /** The leader deletes the key this many milliseconds after the write. From 1 to a year; a fraction is rounded up. */
  readonly ttlMs?: number | undefined
  /** The key is deleted when this peer or client stops, dies, or loses contact with the leader for 10 s. See `KV.onLost`. */
  readonly ephemeral?: boolean | undefined
}

/** A condition on a key's version or value. A transaction writes only if all its conditions hold. */
export type KeyCheck =
  { readonly key: string; readonly version: Version | 'absent' } | { readonly key: string; readonly value: Uint8Array | string }

/** A put or a delete within `kv.transaction`. */
export type KeyWrite =
  ({ readonly key: string; readonly value: Uint8Array | string } & KeyLifetime) | { readonly key: string; readonly delete: true }

/** `version` is the position in the stream, as in `Change`. */
export type KeyChange =
  | {
      readonly type: 'set'
      readonly key: string
      readonly value: Uint8Array
      readonly version: Version
      readonly keyVersion: Version
      readonly namespace?: string
    }
  | { readonly type: 'removed'; readonly key: string; readonly version: Version; readonly namespace?: string }
  /** The reader is up to date. Comes at the start and every 10 s. */
  | { readonly type: 'mark'; readonly version: Version }
  /** Changes were missed. List the keys again, then keep reading. */
  | { readonly type: 'resync'; readonly version: Version }
  /** No manager has confirmed the stream for 15 s. Repeats until the stream continues, which loses nothing. */
  | { readonly type: 'stale'; readonly version: Version }

/** `cluster.kv`: small values that the managers replicate, with transactions and watches. */
export interface KV {
  /**
   * Reads a key, and resolves with undefined if it does not exist. With `stale`, returns the contacted manager's local value,
   * however old.
   * @throws ERR_SKEIN_NO_QUORUM unless `stale` is set, and the common errors listed under `Call`
   * @example
   * const entry = await cluster.kv.get('colour')
   * if (entry !== undefined) console.log(Buffer.from(entry.value).toString())
   */
  get(
    key: string,
    o?: Call & { readonly stale?: boolean | undefined },
  ): Promise<{ readonly value: Uint8Array; readonly version: Version } | undefined>
  /** Like `get`, but resolves with only the value, decoded as UTF-8. */
  getText(key: string, o?: Call & { readonly stale?: boolean | undefined }): Promise<string | undefined>
  /**
   * Like `get`, but resolves with only the value, parsed as JSON. `T` is not checked.
   * @throws ERR_SKEIN_PRECONDITION if the value is not JSON
   * @example
   * await cluster.kv.putJson('settings', { theme: 'dark' })
   * const settings = await cluster.kv.getJson<{ theme: string }>('settings')
   * console.log(settings?.theme)
   */
  getJson<T = unknown>(key: string, o?: Call & { readonly stale?: boolean | undefined }): Promise<T | undefined>
  /**
   * Like `get`, but also gives a version to watch from, whether or not the key exists.
   * @advanced Use `kv.getText` or `kv.getJson` for a value, and `kv.get` for its version. Use this for a key's expiry, or to
   *   watch a key that may not exist yet.
   */
  read(key: string, o?: Call): Promise<KeyReading>
  /**
   * Sets a key, and resolves with its new version once a majority of managers has it. Text is stored as UTF-8.
   * @throws ERR_SKEIN_VERSION_CONFLICT if `ifVersion` does not match, ERR_SKEIN_TOO_LARGE (a key over 512 bytes, a value over 1
   *   MiB, or a full store), ERR_SKEIN_OVER_QUOTA, and the common errors listed under `Call`
   * @example
   * const version = await cluster.kv.put('colour', 'green')
   * await cluster.kv.put('colour', 'blue', { ifVersion: version }) // fails if another write came between
   * await cluster.kv.put('session/42', 'open', { ttlMs: 60_000 })
   */
  put(
    key: string,
    value: Uint8Array | string,
    o?: Call & KeyLifetime & { readonly ifVersion?: Version | 'absent' | undefined },
  ): Promise<Version>
  /**
   * Like `put`, with the value as `JSON.stringify` writes it.
   * @throws ERR_SKEIN_INVALID_OPTION if the value has no JSON form, such as undefined, a bigint or a circular structure
   */
  putJson(
    key: string,
    value: unknown,
    o?: Call & KeyLifetime & { readonly ifVersion?: Version | 'absent' | undefined },
  ): Promise<Version>
  /**
   * Resets a key's time to live to `ttlMs` from now, without changing its value or version. Resolves with false if the key does
   * not exist.
   * @example
   * if (!(await cluster.kv.touch('session/42', { ttlMs: 60_000 }))) console.log('the session has ended')
   */
  touch(key: string, o: Call & { readonly ttlMs: number }): Promise<boolean>
  /**
   * Removes a key. Without `ifVersion`, a key that does not exist is no error.
   * @throws ERR_SKEIN_VERSION_CONFLICT if `ifVersion` does not match, including when the key no longer exists, and the common
   *   errors listed under `Call`
   * @example
   * await cluster.kv.delete('session/42')
   */
  delete(key: string, o?: Call & { readonly ifVersion?: Version | undefined }): Promise<void>
  /**
   * Lists entries in key order. More than 1 MiB takes several reads, so the result is not a snapshot. Each value is at least as
   * new as the call. `deadlineMs` applies to each read.
   * @throws ERR_SKEIN_INVALID_OPTION for a bad prefix or option. While you iterate, the common errors listed under `Call`
   * @example
   * for await (const { key, value } of cluster.kv.list('session/')) console.log(key, Buffer.from(value).toString())
   */
  list(prefix: string, o?: KeyListOptions): KeyList
  /**
   * Yields the changes of keys with this prefix, after `since` or from the first read. Ends on abort or stop.
   * @throws ERR_SKEIN_INVALID_OPTION if the prefix is not a string or an option is unknown. A lost connection is no error: the
   *   watch yields `stale`, and resumes
   * @example
   * for await (const change of cluster.kv.watch('settings/', { signal })) {
   *   if (change.type === 'set') console.log(change.key, Buffer.from(change.value).toString())
   * }
   */
  watch(
    prefix: string,
    o?: { readonly since?: Version | undefined; readonly signal?: AbortSignal | undefined },
  ): AsyncIterable<KeyChange>
  /**
   * Calls `listener` when this process has lost its ephemeral keys, after a pause or without a leader. A stop does not count.
   * @example peer.kv.onLost(() => peer.kv.put(`present/${peer.id}`, '', { ephemeral: true }))
   */
  onLost(listener: (reason: SkeinError<'ERR_SKEIN_LEASE_LOST'>) => unknown): Disposable
  /**
   * Applies all writes in order if all checks hold, and otherwise none. Resolves with the version of the written keys.
   * @throws ERR_SKEIN_VERSION_CONFLICT naming the first check that failed, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_OVER_QUOTA, and the
   *   common errors listed under `Call`
   * @example
   * await cluster.kv.transaction(
   *   [{ key: 'seat/12', version: 'absent' }],
   *   [{ key: 'seat/12', value: 'order-7' }, { key: 'waiting/order-7', delete: true }],
   * )
   */
  transaction(checks: readonly KeyCheck[], writes: readonly KeyWrite[], o?: Call): Promise<Version>
  /**
   * Adds `by` (default 1) to a counter, which is stored as decimal text, and resolves with the sum. An absent key counts as 0.
   * `ttlMs` applies only when the key is created.
   * @throws ERR_SKEIN_PRECONDITION if the value or the sum is not a safe integer, ERR_SKEIN_TOO_LARGE (the key),
   *   ERR_SKEIN_OVER_QUOTA, and the common errors listed under `Call`
   * @example
   * const calls = await cluster.kv.increment('calls/10.0.0.9', 1, { ttlMs: 60_000 })
   * if (calls > 100) console.log('over the limit for this minute')
   */
  increment(key: string, by?: number, o?: Call & Pick<KeyLifetime, 'ttlMs'>): Promise<number>
}

/** A larger write is not batched. Its bytes cost more than its call, and a full batch must stay small enough for a slow connection. */
const batchedBytesMax = 1024
/** The most checks and writes of a batched transaction. */
const batchedItemsMax = 4
/** @internal */
export const ttlMessage = `expected whole milliseconds from 1 to ${ttlMsMax} (a year)`
/** @internal */
export const ttlSchema = v.optional(
  v.pipe(v.number(ttlMessage), v.integer(ttlMessage), v.minValue(1, ttlMessage), v.maxValue(ttlMsMax, ttlMessage)),
)
const condition = v.optional(v.union([count, v.literal('absent')]))
const valueMessage = 'expected a string or a Uint8Array'
const putValue = v.custom<Uint8Array>(bytes.check, `${valueMessage}; store a number or an object with putJson`)
const value = v.optional(v.custom<Uint8Array>(bytes.check, valueMessage))
const check = v.strictObject({ key, version: condition, value })
/** Without `value`, the key is deleted. `lease` makes it ephemeral: it is deleted when that lease of the writer ends. */
const write = v.strictObject({ key, value, ttlMs: ttlSchema, lease: v.optional(v.pipe(v.string(), v.maxLength(128))) })
const by = v.pipe(v.number(), v.safeInteger('expected a whole number'))
const batch = { method: 'kv.writes', isSmall: (item: Item) => sizeOf(item) <= batchedBytesMax } as const

type Item = { readonly key: string; readonly value?: Uint8Array }

function sizeOf({ key, value }: Item): number {
  return key.length + (value?.length ?? 0)
}

/** @internal */
export const kvMethods = {
  'kv.get': defineMethod({
    params: v.strictObject({ key, stale: v.boolean() }),
    result: returns<Omit<KeyEntry, 'key'> | null>(),
    effect: 'read',
    stale: 'ifAsked',
    isOnFollowers: true,
    access: 'everybody',
    keyRole: 'coordinator',
    isQueued: true,
  }),
  'kv.read': defineMethod({
    params: v.strictObject({ key }),
    result: returns<KeyReading>(),
    effect: 'read',
    isOnFollowers: true,
    access: 'everybody',
    keyRole: 'coordinator',
    isQueued: true,
  }),
  /** A page: the keys past `after`. In a list of all namespaces, `afterIn` is the namespace of that key. */
  'kv.list': defineMethod({
    params: v.strictObject({
      prefix: key,
      after: v.optional(text),
      afterIn: v.optional(ref),
      start: v.optional(key),
      limit: v.optional(count),
    }),
    result: returns<List<KeyEntry> & { readonly more: boolean }>(),
    effect: 'read',
    access: 'everybody',
    keyRole: 'coordinator',
    isList: true,
    isQueued: true,
  }),
  'kv.put': defineMethod({
    params: v.strictObject({ key, value: putValue, ifVersion: condition }),
    result: returns<Version>(),
    target: ['key'],
    access: 'everybody',
    keyRole: 'coordinator',
    batch,
    isBrief: true,
    isQueued: true,
  }),
  'kv.writes': defineMethod({ ...batchMethod, isQueued: true }),
  /** Like `kv.writes`, for plain puts. Only clients of 0.10.0 send it. */
  'kv.puts': defineMethod({
    params: v.strictObject({
      puts: v.pipe(v.array(v.strictTuple([requestIdSchema, key, bytes])), v.maxLength(batchedWritesMax)),
    }),
    result: returns<readonly unknown[]>(),
    target: [],
    access: 'everybody',
    keyRole: 'coordinator',
    isBrief: true,
    isQueued: true,
  }),
  'kv.delete': defineMethod({
    params: v.strictObject({ key, ifVersion: v.optional(count) }),
    target: ['key'],
    batch,
    access: 'everybody',
    keyRole: 'coordinator',
    isBrief: true,
    isQueued: true,
  }),
  'kv.transaction': defineMethod({
    params: v.strictObject({
      checks: v.pipe(v.array(check), v.maxLength(transactionItemsMax)),
      writes: v.pipe(v.array(write), v.maxLength(transactionItemsMax)),
    }),
    result: returns<Version>(),
    target: { of: ({ writes }) => writes.map(({ key, value }) => `${value === undefined ? 'delete' : 'put'} ${key}`).sort() },
    batch: {
      method: 'kv.writes',
      isSmall: ({ checks, writes }) =>
        checks.length + writes.length <= batchedItemsMax && sumBy(checks, sizeOf) + sumBy(writes, sizeOf) <= batchedBytesMax,
    },
    access: 'everybody',
    keyRole: 'coordinator',
    isBrief: true,
    isQueued: true,
  }),
  'kv.touch': defineMethod({
    params: v.strictObject({ key, ttlMs: ttlSchema.wrapped }),
    result: returns<boolean>(),
    target: ['key'],
    batch,
    access: 'everybody',
    keyRole: 'coordinator',
    isBrief: true,
    isQueued: true,
  }),
  'kv.increment': defineMethod({
    params: v.strictObject({ key, by, ttlMs: ttlSchema }),
    result: returns<number>(),
    target: ['key'],
    batch,
    access: 'everybody',
    keyRole: 'coordinator',
    isBrief: true,
    isQueued: true,
  }),
  /** Like `kv.increment`, but the count stops at `max`. */
  'kv.count': defineMethod({
    params: v.strictObject({ key, by: count, max: count, ttlMs: ttlSchema.wrapped }),
    result: returns<CappedCount>(),
    target: ['key'],
    batch,
    access: 'everybody',
    keyRole: 'coordinator',
    level: levelFor('cappedCounts'),
    isBrief: true,
    isQueued: true,
  }),
}
