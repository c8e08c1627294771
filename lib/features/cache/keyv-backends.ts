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
  const inOrder = writeOrder()
  // Of several callers only one gets true, so an app can use up a one-time token.
  const remove = async (key: string): Promise<boolean> => {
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
  }
  return {
    get: async (key) => unpackData((await kv.get(scope + key, call))?.value),
    async set(key, data, ttlMs) {
      const value = packed('keyvStore', data)
      if (value === undefined) await inOrder(key, 'set', () => kv.delete(scope + key, call))
      else await inOrder(key, 'set', () => kv.put(scope + key, value, { ...call, ttlMs }))
      return value !== undefined
    },
    delete: (key) => inOrder(key, 'delete', () => remove(key)),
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

interface OpenWrites {
  readonly kind: 'set' | 'delete'
  /** The earlier writes of the other kind. */
  readonly before: Promise<void> | undefined
  readonly done: Promise<void>
}

/** A delete reads first, so it could remove a later set or miss an earlier one. Writes of one kind do not wait for each other. */
function writeOrder(): <T>(key: string, kind: OpenWrites['kind'], write: () => Promise<T>) => Promise<T> {
  const open = new Map<string, OpenWrites>()
  return (key, kind, write) => {
    const last = open.get(key)
    const before = last?.kind === kind ? last.before : last?.done
    const result = before === undefined ? write() : before.then(write)
    const done: Promise<void> = Promise.allSettled([last?.done, result]).then(() => {
      if (open.get(key)?.done === done) open.delete(key)
    })
    open.set(key, { kind, before, done })
    return result
  }
}
