/**
 * The two storage backends of the Keyv adapter `skein/keyv`: the leader's in-memory cache, and the durable key-value store `kv`.
 */

import { batchError, isSkeinError, SkeinError } from '../../base/errors.js'
import { packData } from '../../base/wire/app-data.js'
import { valueBytesMax } from '../../model/apps/cache.js'
import { transactionBytesMax, transactionItemsMax } from '../../model/apps/kv.js'
import type { KV } from '../../protocol/contract/apps/kv.js'
import { invalidOption } from '../../protocol/contract/call-options.js'
import { decodeCacheValue, encodeCacheValue } from './input.js'
import type { Cache, CacheCall } from './types.js'

/** A `value` of undefined deletes the key. */
export interface KeyvEntry<Value = unknown> {
  readonly key: string
  readonly value: Value | undefined
  readonly ttlMs: number | undefined
}

export interface KeyvBackend {
  get(key: string): Promise<unknown>
  getMany(keys: readonly string[]): Promise<unknown[]>
  /** Resolves with false if the old value was deleted but no new one was stored. */
  set(entry: KeyvEntry): Promise<boolean>
  setMany(entries: readonly KeyvEntry[]): Promise<boolean[]>
  delete(key: string): Promise<boolean>
  deleteMany(keys: readonly string[]): Promise<boolean[]>
  clear(prefix: string): Promise<void>
  entries(prefix: string): AsyncIterable<readonly [string, unknown]>
}

/** The keys that an iteration reads at once. */
const readAhead = 32

/** A large batch is sent in parts, one after the other, so that it never fills the queue of this process's calls. */
interface PartLimits {
  readonly items: number
  readonly bytes?: number
}
const cachePart = { items: 5_000, bytes: 8 * 1024 * 1024 }
const readPart = { items: 100 }
const transactionPart = { items: transactionItemsMax, bytes: transactionBytesMax }
/** An upper bound on what a write adds to a transaction besides its key and value. */
const writeOverheadBytes = 64

export function cacheBackend(cache: Cache, call: CacheCall): KeyvBackend {
  async function* entriesOf(keys: readonly string[]) {
    const values = await cache.getMany(keys, call)
    for (const [at, key] of keys.entries()) if (values[at] !== undefined) yield [key, values[at]] as const
  }
  const set: KeyvBackend['set'] = ({ key, value, ttlMs }) => cache.set(key, value, { ...call, ttlMs })
  const remove = (key: string) => cache.delete(key, call)
  const bytesOf = ({ value }: KeyvEntry) =>
    (typeof value === 'string' ? value : encodeCacheValue('keyvStore', value))?.length ?? 0
  return {
    get: (key) => cache.get(key, call),
    getMany: (keys) => inParts(keys, cachePart, (part) => cache.getMany(part, call)),
    set,
    setMany: (entries) => inParts(entries, cachePart, (part) => Promise.all(part.map(set)), bytesOf),
    delete: remove,
    deleteMany: (keys) => inParts(keys, cachePart, (part) => Promise.all(part.map(remove))),
    clear: (prefix) => cache.clear(prefix, call),
    async *entries(prefix) {
      const keys: string[] = []
      for await (const key of cache.keys(prefix, call)) if (keys.push(key) === readAhead) yield* entriesOf(keys.splice(0))
      yield* entriesOf(keys)
    },
  }
}

export function durableBackend(kv: KV, scope: string, call: CacheCall): KeyvBackend {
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
  const readMany = <T>(keys: readonly string[], read: (key: string) => Promise<T>) =>
    inParts(keys, readPart, (part) => Promise.all(part.map(read)))
  const removeTogether = async (keys: readonly string[]): Promise<boolean[]> => {
    const versions = await readMany(keys, async (key) => (await kv.get(scope + key, call))?.version)
    const checks = versions.flatMap((version, at) => (version === undefined ? [] : { key: scope + keys[at], version }))
    const writes = checks.map(({ key }) => ({ key, delete: true as const }))
    try {
      if (checks.length > 0) await kv.transaction(checks, writes, call)
      return versions.map((version) => version !== undefined)
    } catch (error) {
      if (!isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) throw error
      // One busy key could make the whole transaction fail again and again.
      return await readMany(keys, remove)
    }
  }
  const writeTogether = async (entries: readonly KeyvEntry<Uint8Array>[]): Promise<boolean[]> => {
    const writes = entries.map(({ key, value, ttlMs }) =>
      value === undefined ? { key: scope + key, delete: true as const } : { key: scope + key, value, ttlMs },
    )
    await kv.transaction([], writes, call)
    return entries.map(({ value }) => value !== undefined)
  }
  const bytesOf = ({ key, value }: KeyvEntry<Uint8Array>) =>
    Buffer.byteLength(scope + key) + (value?.length ?? 0) + writeOverheadBytes
  const get = async (key: string) => decodeCacheValue((await kv.get(scope + key, call))?.value)
  return {
    get,
    getMany: (keys) => readMany(keys, get),
    async set(entry) {
      const { key, value, ttlMs } = encoded(entry)
      if (value === undefined) await inOrder([key], 'set', () => kv.delete(scope + key, call))
      else await inOrder([key], 'set', () => kv.put(scope + key, value, { ...call, ttlMs }))
      return value !== undefined
    },
    async setMany(input) {
      // An invalid entry must fail the call before anything is written.
      const [entries, keys] = [input.map(encoded), input.map(({ key }) => key)]
      return await inOrder(keys, 'batch', () => inTransactions('setMany', entries, writeTogether, bytesOf))
    },
    delete: (key) => inOrder([key], 'delete', () => remove(key)),
    deleteMany: (keys) => inOrder(keys, 'batch', () => inTransactions('deleteMany', keys, removeTogether)),
    async clear(prefix) {
      const writes: { readonly key: string; readonly delete: true }[] = []
      const flush = () => kv.transaction([], writes.splice(0), call)
      for await (const { key } of kv.list(scope + prefix, call))
        if (writes.push({ key, delete: true }) === transactionItemsMax) await flush()
      if (writes.length > 0) await flush()
    },
    async *entries(prefix) {
      for await (const { key, value } of kv.list(scope + prefix, call)) yield [key.slice(scope.length), decodeCacheValue(value)]
    },
  }
}

/** @throws {SkeinError} ERR_SKEIN_TOO_LARGE, ERR_SKEIN_INVALID_OPTION */
function encoded({ key, value: data, ttlMs }: KeyvEntry): KeyvEntry<Uint8Array> {
  const value = data === undefined ? undefined : packData(data, 'value', valueBytesMax)
  if (value === undefined || !('message' in value)) return { key, value, ttlMs }
  if (value.sizeBytes === undefined) throw invalidOption('value', `keyvStore: ${value.message}`, undefined)
  const message = `keyvStore: ${value.message}; nothing was changed. Split the value across several keys`
  throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'value', size: value.sizeBytes, limit: valueBytesMax })
}

/** Earlier transactions are not undone after a failure, because other processes may have read or overwritten their keys. */
async function inTransactions<Item>(
  call: string,
  items: readonly Item[],
  write: (part: readonly Item[]) => Promise<boolean[]>,
  bytesOf?: (item: Item) => number,
): Promise<boolean[]> {
  let done = 0
  const writeAndCount = async (part: readonly Item[]) => {
    const results = await write(part)
    done += part.length
    return results
  }
  try {
    return await inParts(items, transactionPart, writeAndCount, bytesOf)
  } catch (error) {
    throw batchError(`keyvStore: ${call}`, done, items.length, error)
  }
}

async function inParts<Item, Result>(
  items: readonly Item[],
  limits: PartLimits,
  send: (part: readonly Item[]) => Promise<readonly Result[]>,
  bytesOf: (item: Item) => number = () => 0,
): Promise<Result[]> {
  const results: Result[] = []
  let part: Item[] = []
  let bytes = 0
  for (const item of items) {
    const size = bytesOf(item)
    if (part.length === limits.items || (part.length > 0 && bytes + size > (limits.bytes ?? Number.POSITIVE_INFINITY))) {
      results.push(...(await send(part)))
      part = []
      bytes = 0
    }
    part.push(item)
    bytes += size
  }
  if (part.length > 0) results.push(...(await send(part)))
  return results
}

interface PendingWrites {
  readonly kind: 'set' | 'delete' | 'batch'
  /** The earlier writes that these wait for. */
  readonly before: Promise<unknown> | undefined
  readonly done: Promise<void>
}

/**
 * Returns a function that orders this process's writes to the same key. A delete reads first, and a batch takes several calls, so
 * either could otherwise undo a later write or miss an earlier one. Single writes of the same kind do not wait for each other.
 */
function writeOrder(): <T>(keys: readonly string[], kind: PendingWrites['kind'], write: () => Promise<T>) => Promise<T> {
  const open = new Map<string, PendingWrites>()
  return (keys, kind, write) => {
    const earlier = [...new Set(keys.flatMap((key) => open.get(key) ?? []))]
    const awaited = earlier.flatMap((last) => (last.kind === kind && kind !== 'batch' ? last.before : last.done) ?? [])
    const before = awaited.length > 1 ? Promise.all(awaited) : awaited[0]
    const result = before === undefined ? write() : before.then(write)
    const done: Promise<void> = Promise.allSettled([...earlier.map((last) => last.done), result]).then(() => {
      for (const key of keys) if (open.get(key)?.done === done) open.delete(key)
    })
    const writes = { kind, before, done }
    for (const key of keys) open.set(key, writes)
    return result
  }
}
