/** The two places in which `skein/keyv` keeps entries. */

import { isSkeinError } from '../../base/errors.js'
import { unpackData } from '../../base/wire/app-data.js'
import { transactionItemsMax } from '../../model/apps/kv.js'
import type { KV } from '../../protocol/contract/apps/kv.js'
import { packed } from './input.js'
import type { Cache, CacheCall } from './types.js'

export interface Backend {
  get(key: string): Promise<unknown>
  /** False if the old value was only deleted. */
  set(key: string, value: unknown, ttlMs: number | undefined): Promise<boolean>
  delete(key: string): Promise<boolean>
  clear(prefix: string): Promise<void>
  entries(prefix: string): AsyncIterable<readonly [string, unknown]>
}

/** The keys that an iteration reads at once. */
const readAhead = 32

export function cacheBackend(cache: Cache, call: CacheCall): Backend {
  async function* entriesOf(keys: readonly string[]) {
    const values = await cache.getMany(keys, call)
    for (const [at, key] of keys.entries()) if (values[at] !== undefined) yield [key, values[at]] as const
  }
  return {
    get: (key) => cache.get(key, call),
    set: (key, value, ttlMs) => cache.set(key, value, { ...call, ttlMs }),
    delete: (key) => cache.delete(key, call),
    clear: (prefix) => cache.clear(prefix, call),
    async *entries(prefix) {
      const keys: string[] = []
      for await (const key of cache.keys(prefix, call)) if (keys.push(key) === readAhead) yield* entriesOf(keys.splice(0))
      yield* entriesOf(keys)
    },
  }
}

export function durableBackend(kv: KV, scope: string, call: CacheCall): Backend {
  return {
    get: async (key) => unpackData((await kv.get(scope + key, call))?.value),
    async set(key, data, ttlMs) {
      const value = packed('keyvStore', data)
      await (value === undefined ? kv.delete(scope + key, call) : kv.put(scope + key, value, { ...call, ttlMs }))
      return value !== undefined
    },
    // Of several callers only one gets true, so an app can use up a one-time token.
    async delete(key) {
      for (;;) {
        const found = await kv.get(scope + key, call)
        if (found === undefined) return false
        try {
          await kv.delete(scope + key, { ...call, ifVersion: found.version })
          return true
        } catch (error) {
          if (!isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) throw error
        }
      }
    },
    async clear(prefix) {
      const writes: { readonly key: string; readonly delete: true }[] = []
      const flush = () => kv.transaction([], writes.splice(0), call)
      for await (const { key } of kv.list(scope + prefix, call))
        if (writes.push({ key, delete: true }) === transactionItemsMax) await flush()
      if (writes.length > 0) await flush()
    },
    async *entries(prefix) {
      for await (const { key, value } of kv.list(scope + prefix, call)) yield [key.slice(scope.length), unpackData(value)]
    },
  }
}
