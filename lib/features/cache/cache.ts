/**
 * The public `Cache` object, which runs in the app's process. The entries are kept in the leader's memory.
 *
 * On a miss in `getOrSet`, the leader issues a ticket for the key. The loaded value is stored only if that ticket is still valid,
 * and any write or delete of the key invalidates it.
 */

import { abortable } from '../../base/async/abort.js'
import { awaitingGroup, HandlerGroup } from '../../base/async/handler-group.js'
import { copyInput } from '../../base/copy.js'
import { settlesWithin } from '../../base/pause.js'
import { rejectGenerator, warnAbout, warnIfSlow } from '../../base/user-code.js'
import type { CacheOp, KeyCursor } from '../../model/apps/cache.js'
import { headOf, invalidOption, rejectUnknownOptions } from '../../protocol/contract/call-options.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { holderOf } from '../coordination/lease-provider.js'
import { type BatcherDeps, CacheBatcher, type CallLimits } from './batcher.js'
import { checkedKey, checkedKeys, checkedName, decodeCacheValue, encodeCacheValue, lifetimeOf } from './input.js'
import type { Cache, CacheCall, CacheDefaults } from './types.js'

/** What all caches of one peer or client share within a namespace. */
interface Shared {
  readonly batcher: CacheBatcher
  /** The newest load in progress for each ticket. */
  readonly loads: Map<string, Load>
  /** By key. */
  readonly cohorts: Map<string, Cohort>
}

/**
 * The `getOrSet` callers that await the leader's response for one key. If none comes, they share one load. No caller joins after
 * that load has begun, so it sees every write that had resolved before any of their calls.
 */
interface Cohort {
  waiting: number
  load?: Load['done']
}

interface Load {
  readonly startedMs: number
  /** Tracks the load function, to detect calls that it makes itself. */
  readonly loader: HandlerGroup
  /** Resolves with a function that gives a caller its own copy of the value. */
  readonly done: Promise<() => unknown>
}

/** New callers do not join a load that is older than this. It may be hanging, for example on a dead connection. */
const sharedForMs = 10_000
/** After waiting this long for a shared load, a caller checks for a deadlock: the load may itself be waiting for that caller. */
const cycleCheckMs = 250

const sharedByDeps = new WeakMap<BatcherDeps, Shared>()
const writeOptions = ['ttlMs']

/**
 * Returns a handle for the cache with this name. It makes no network call.
 * @param cluster A peer, a client, or one of their namespaces
 * @param name 1 to 128 letters, digits and `_.:@-`
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
 * @example
 * import { createCache } from 'skein/cache'
 *
 * const users = createCache<{ name: string }>(cluster, 'users', { ttlMs: 60_000 })
 * await users.set('42', { name: 'Ada' })
 * console.log(await users.get('42'))
 */
export function createCache<Value = unknown>(
  cluster: Pick<Cluster, 'duties'>,
  name: string,
  defaults: CacheDefaults = {},
): Cache<Value> {
  const deps = holderOf(cluster)?.deps
  if (deps === undefined) throw invalidOption('cluster', 'createCache: expected a peer or a client; await it first', undefined)
  rejectUnknownOptions('createCache', defaults, writeOptions)
  const defaultLifetime = lifetimeOf('createCache', defaults)
  return cacheOver(deps, checkedName('createCache', name), defaultLifetime)
}

/** @internal */
export function cacheOver<Value>(deps: BatcherDeps, name: string, defaultLifetime: { readonly ttlMs?: number }): Cache<Value> {
  const shared: Shared = sharedByDeps.get(deps) ?? { batcher: new CacheBatcher(deps), loads: new Map(), cohorts: new Map() }
  sharedByDeps.set(deps, shared)
  const { batcher } = shared
  const scope = `${name}/`
  const limitsOf = (call: string, o: CacheCall | undefined, own?: readonly string[]): CallLimits => {
    const { requestId, deadlineMs, signal } = headOf(call, o, own)
    // Without an explicit deadline, a read is "hasty": it resolves as a miss as soon as the leader is unresponsive.
    return { requestId, deadlineMs, endMs: batcher.clock.now() + deadlineMs, isHasty: o?.deadlineMs === undefined, signal }
  }
  const send = <Op extends CacheOp>(op: Op, limits: CallLimits) => unlessAborted(batcher.send(op, limits), limits)
  const sendEach = <Name extends 'get' | 'delete'>(op: Name, keys: readonly string[], o: CacheCall | undefined) => {
    const call = `cache.${op}Many`
    const limits = limitsOf(call, o)
    const results = checkedKeys(call, keys).map((key) => batcher.send({ op, key: scope + key }, limits))
    return unlessAborted(Promise.all(results), limits)
  }
  const read = (bytes: Uint8Array | null) => decodeCacheValue(bytes) as Value | undefined
  async function* keys(input: string, o: CacheCall | undefined): AsyncGenerator<string> {
    const prefix = scope + checkedKey('cache.keys', input)
    let cursor: KeyCursor | undefined
    do {
      const page = await send({ op: 'keys', prefix, ...(cursor && { cursor }) }, limitsOf('cache.keys', o))
      for (const key of page.keys) yield key.slice(scope.length)
      cursor = page.next
    } while (cursor !== undefined)
  }

  return {
    name,
    get: async (key, o) => read(await send({ op: 'get', key: scope + checkedKey('cache.get', key) }, limitsOf('cache.get', o))),
    getMany: async (keys, o) => (await sendEach('get', keys, o)).map(read),
    async set(input, data, o) {
      const key = scope + checkedKey('cache.set', input)
      const limits = limitsOf('cache.set', o, writeOptions)
      const lifetime = { ...defaultLifetime, ...lifetimeOf('cache.set', o) }
      const value = encodeCacheValue('cache.set', data)
      if (value !== undefined) return await send({ op: 'set', key, value, ...lifetime }, limits)
      await send({ op: 'delete', key }, limits)
      return false
    },
    async getOrSet(input, load, o) {
      const call = 'cache.getOrSet'
      const [key, limits] = [scope + checkedKey(call, input), limitsOf(call, o, writeOptions)]
      const lifetime = { ...defaultLifetime, ...lifetimeOf(call, o) }
      if (typeof load !== 'function') throw invalidOption('load', `${call}: expected a function that loads the value`, undefined)
      const deadlineMs = o?.deadlineMs
      rejectGenerator(`${call}: load`, load)
      const cohort = shared.cohorts.get(key) ?? { waiting: 0 }
      if (cohort.waiting++ === 0) shared.cohorts.set(key, cohort)
      // The result is the value's bytes on a hit, a ticket (a string) on a miss, or null if the cache is unavailable.
      const ticket = await send({ op: 'reserve', key }, limits).finally(() => {
        if (--cohort.waiting === 0) closeCohort(shared, key, cohort)
      })
      if (ticket !== null && typeof ticket !== 'string') return read(ticket) as Value
      const loadAndFill = async (): Promise<() => unknown> => {
        const data = await warnIfSlow('load', Promise.resolve(load()), batcher.clock, (text) =>
          warnAbout(`${call}:`, `${text} (cache ${name})`),
        )
        const value = encodeCacheValue(call, data)
        if (value === undefined) return () => data
        // Other callers may share this load, so the signal does not apply. They all want the value even if it cannot be stored.
        const forFill = limitsOf(call, { deadlineMs })
        if (ticket !== null) await batcher.send({ op: 'fill', key, value, ticket, ...lifetime }, forFill).catch(() => undefined)
        return () => read(value)
      }
      // A load may have read its data before a write. Later callers share it only if the leader has just confirmed its ticket.
      const loaded = ticket === null ? cohortLoad(shared, key, cohort, loadAndFill) : sharedLoad(shared, ticket, loadAndFill)
      return (await unlessAborted(loaded, limits))() as Value
    },
    async delete(key, o) {
      return await send({ op: 'delete', key: scope + checkedKey('cache.delete', key) }, limitsOf('cache.delete', o))
    },
    deleteMany: async (keys, o) => (await sendEach('delete', keys, o)).filter(Boolean).length,
    async clear(input = '', o = undefined) {
      const [prefix, limits] = [scope + checkedKey('cache.clear', input), limitsOf('cache.clear', o)]
      for (let hasMore = true; hasMore;) hasMore = await send({ op: 'clear', prefix }, limits)
    },
    keys: (input = '', o = undefined) => keys(input, copyInput(o)),
  }
}

function cohortLoad(shared: Shared, key: string, cohort: Cohort, start: () => Load['done']): Load['done'] {
  closeCohort(shared, key, cohort)
  cohort.load ??= start()
  return cohort.load
}

function closeCohort({ cohorts }: Shared, key: string, cohort: Cohort): void {
  if (cohorts.get(key) === cohort) cohorts.delete(key)
}

function sharedLoad({ batcher, loads }: Shared, ticket: string, start: () => Load['done']): Load['done'] {
  const [open, startedMs] = [loads.get(ticket), batcher.clock.now()]
  if (open !== undefined && startedMs - open.startedMs < sharedForMs) return join(open, batcher)
  const loader = new HandlerGroup()
  const done: Load['done'] = loader.run(start).finally(() => {
    if (loads.get(ticket)?.done === done) loads.delete(ticket)
  })
  loads.set(ticket, { startedMs, loader, done })
  return done
}

async function join({ loader, done }: Load, { clock }: CacheBatcher): Load['done'] {
  if (!(await settlesWithin(done, clock, cycleCheckMs)) && (await awaitingGroup([loader])))
    throw invalidOption('load', 'cache.getOrSet: load asks for its own key, so it would wait for itself', undefined)
  return await done
}

function unlessAborted<T>(work: Promise<T>, { signal }: CallLimits): Promise<T> {
  return signal === undefined ? work : abortable(work, signal, 'cache')
}
