/**
 * The public types and RPC declarations of the shared cache, which lives in the leader's memory and is not replicated. See
 * docs/guides/cache.md, and `../define.ts` for the fields of a declaration.
 */

import * as v from 'valibot'
import {
  batchOpsMax,
  type CacheResponse,
  cacheBytesRange,
  keyBytesMax,
  nameCharsMax,
  valueBytesMax,
} from '../../../model/apps/cache.js'
import type { Call } from '../call.js'
import { defineMethod, returns } from '../define.js'
import { bytes, count } from '../schemas.js'
import { ttlSchema } from './kv.js'

/** The caches of one namespace together. The counts begin at zero with each new leader. */
export interface CacheUsage {
  /** The namespace that it belongs to. Absent in `default`. */
  readonly namespace?: string
  /** The number of entries, including loads in progress, and expired entries that have not been removed yet. */
  readonly entries: number
  /** The memory that counts towards `cacheBytes`. */
  readonly sizeBytes: number
  /** Reads that found a value. */
  readonly hits: number
  /** Reads that reached the leader and found no value. */
  readonly misses: number
  /** Entries that were removed to free memory. */
  readonly evictions: number
}

/** The cluster's settings for the cache. */
export interface CacheSettings {
  /** The leader's memory for all caches of all namespaces, from 2 MiB to 1 GiB. Default 64 MiB. */
  readonly cacheBytes: number
}

/** The cache's size limit, and what uses it. */
export interface CacheStatus extends CacheSettings {
  /** The namespaces that have used the cache. The cluster's admin gets all, unless the call names one. */
  readonly items: readonly CacheUsage[]
}

/** `cluster.caches`: inspects and sizes the cache. Apps read and write it through `skein/cache`. */
export interface Caches {
  /** The size limit, and each namespace's memory, hits and evictions. */
  status(o?: Call): Promise<CacheStatus>
  /**
   * Changes the size limit. A lower limit evicts entries.
   * @throws ERR_SKEIN_FORBIDDEN unless the caller is the cluster's admin, ERR_SKEIN_INVALID_OPTION
   * @example
   * await cluster.caches.configure({ cacheBytes: 256 * 1024 ** 2 })
   */
  configure(settings: CacheSettings, o?: Call): Promise<void>
}

const key = v.pipe(v.string(), v.maxLength(nameCharsMax + 1 + keyBytesMax))
const id = v.pipe(v.string(), v.maxLength(64))
const entry = { key, value: v.pipe(bytes, v.maxLength(valueBytesMax)), ttlMs: ttlSchema }
/**
 * 'reserve' is a get that returns a ticket on a miss. 'fill' stores a value only if no write to the key has invalidated that
 * ticket.
 */
const op = v.variant('op', [
  v.strictObject({ op: v.picklist(['get', 'reserve', 'delete']), key }),
  v.strictObject({ op: v.literal('set'), ...entry }),
  v.strictObject({ op: v.literal('fill'), ...entry, ticket: id }),
  v.strictObject({ op: v.literal('clear'), prefix: key }),
  v.strictObject({ op: v.literal('keys'), prefix: key, cursor: v.optional(v.strictObject({ after: count, until: count })) }),
])
const { least, most } = cacheBytesRange
const sizeMessage = `expected whole bytes from ${least} (2 MiB) to ${most} (1 GiB)`

/** @internal */
export const cacheMethods = {
  /**
   * Runs the operations in order, after a majority has confirmed the leader. It writes nothing to the log. `pass` is a single-use
   * permit from an earlier response. A 'set' needs one, so that a delayed duplicate stores nothing.
   */
  'cache.batch': defineMethod({
    params: v.strictObject({
      ops: v.pipe(v.array(op), v.maxLength(batchOpsMax)),
      pass: v.optional(v.strictObject({ id, ageMsMax: v.number() })),
    }),
    result: returns<CacheResponse>(),
    target: [],
    access: 'everybody',
    keyRole: 'coordinator',
    isBrief: true,
    isInLeaderMemory: true,
    isSentOnce: true,
  }),
  'caches.status': defineMethod({
    result: returns<CacheStatus>(),
    effect: 'read',
    access: 'everybody',
    keyRole: 'any',
  }),
  'caches.configure': defineMethod({
    params: v.strictObject({
      cacheBytes: v.pipe(
        v.number(sizeMessage),
        v.integer(sizeMessage),
        v.minValue(least, sizeMessage),
        v.maxValue(most, sizeMessage),
      ),
    }),
    target: [],
    access: 'operators',
    keyRole: 'clusterAdmin',
  }),
}
