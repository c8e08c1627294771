/** Stores HTTP sessions as expiring keys in the cluster's key-value store, for the Express and Fastify adapters. */

import { dayMs } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { realTimers } from '../../base/timers.js'
import { ttlMsMax } from '../../model/apps/kv.js'
import type { KeyEntry } from '../../protocol/contract/apps/kv.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { KeySpace, type RemainingDeadline } from './key-space.js'
import { checkArguments, checkIntegerOption } from './options.js'
import { RecentReads } from './recent-reads.js'
import type { SessionStoreOptions } from './session-options.js'
import { nextRecord, recordOf, type SessionRecord } from './session-record.js'

/** Decides from the stored session what to save. Undefined refuses the save. */
export type SessionUpdater = (stored: SessionRecord | undefined) => SessionRecord | undefined

const decoder = new TextDecoder()

interface Stored {
  readonly version: KeyEntry['version'] | 'absent'
  /** It may have expired. */
  readonly record: SessionRecord | undefined
}

export class StoredSessions {
  readonly #keys: KeySpace
  readonly #ttlMs: number
  /** A request reads its session before it saves it, so the save can usually do without a read of its own. */
  readonly #recent = new RecentReads<Stored>()

  constructor(cluster: Pick<Cluster, 'kv'>, options: SessionStoreOptions) {
    checkArguments('sessionStore', cluster, 'kv', options, ['ttlMs'])
    checkIntegerOption('sessionStore', 'ttlMs', options.ttlMs, ttlMsMax)
    this.#keys = new KeySpace(cluster.kv, options.prefix ?? 'session/', options.deadlineMs)
    this.#ttlMs = options.ttlMs ?? dayMs
  }

  recordOf(id: string, session: unknown): SessionRecord {
    return recordOf(id, session, this.#ttlMs, Date.now())
  }

  async get(id: string): Promise<SessionRecord | undefined> {
    const key = this.#keys.keyOf(id)
    const entry = await this.#keys.kv.get(key, this.#keys.begin()())
    const stored = storedOf(key, entry)
    if (entry === undefined) this.#recent.take(key)
    else this.#recent.add(key, stored, entry.value.length)
    return unlessExpired(stored.record)
  }

  /**
   * Resolves with false if `revise` refused. Every write is a compare-and-set, so only one of several processes renews a session,
   * and `revise` always sees a concurrent `destroy`. It may be called several times.
   */
  save(id: string, revise: SessionUpdater): Promise<boolean> {
    const key = this.#keys.keyOf(id)
    return this.#keys.serially(key, async (remaining) => {
      // An earlier read may be out of date. Only a write can rest on it, because its condition confirms the read.
      const recent = this.#recent.take(key)
      if (recent !== undefined && (await this.#trySave(key, recent, revise, remaining)) === 'written') return true
      for (;;) {
        const stored = storedOf(key, await this.#keys.kv.get(key, remaining()))
        const outcome = await this.#trySave(key, stored, revise, remaining)
        if (outcome !== 'conflict') return outcome !== 'refused'
      }
    })
  }

  async #trySave(
    key: string,
    { version: ifVersion, record }: Stored,
    revise: SessionUpdater,
    remaining: RemainingDeadline,
  ): Promise<'written' | 'unchanged' | 'refused' | 'conflict'> {
    const { kv } = this.#keys
    const live = unlessExpired(record)
    const revised = revise(live)
    if (revised === undefined) return 'refused'
    // Undefined if no write is needed, because only the expiry has moved, by less than a tenth of the lifetime.
    const next = live === undefined ? revised : nextRecord(live, revised)
    if (next === undefined) return 'unchanged'
    const ttlMs = Math.min(Math.ceil(next.endMs - Date.now()), ttlMsMax)
    try {
      if (ttlMs > 0) await kv.put(key, JSON.stringify(next), { ...remaining(), ttlMs, ifVersion })
      else if (ifVersion !== 'absent') await kv.delete(key, { ...remaining(), ifVersion })
      else return 'unchanged'
      return 'written'
    } catch (error) {
      if (isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) return 'conflict'
      throw error
    }
  }

  destroy(id: string): Promise<void> {
    const key = this.#keys.keyOf(id)
    this.#recent.take(key)
    return this.#keys.serially(key, (remaining) => this.#keys.kv.delete(key, remaining()))
  }

  async *all(): AsyncGenerator<SessionRecord> {
    for await (const entry of this.#keys.entries()) {
      const record = unlessExpired(storedOf(entry.key, entry).record)
      if (record !== undefined) yield record
    }
  }

  clear(): Promise<void> {
    return this.#keys.clear()
  }
}

/** Calls back outside the promise, so that an exception in the app's callback is not taken for a failure of the store. */
export function callBack<T>(work: () => Promise<T>, callback: ((error: unknown, result?: T) => void) | undefined): void {
  work().then(
    (result) => realTimers.nextTick(() => callback?.(null, result)),
    (error: unknown) => realTimers.nextTick(() => callback?.(error)),
  )
}

function unlessExpired(record: SessionRecord | undefined): SessionRecord | undefined {
  return record !== undefined && record.endMs > Date.now() ? record : undefined
}

function storedOf(key: string, entry: Pick<KeyEntry, 'value' | 'version'> | undefined): Stored {
  if (entry === undefined) return { version: 'absent', record: undefined }
  const record = parsed(entry.value)
  if (typeof record?.endMs === 'number') return { version: entry.version, record }
  const message = `sessionStore: the key ${key} holds no session; give the store a prefix that nothing else uses`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'session', reason: 'wrong-value' })
}

function parsed(value: Uint8Array): SessionRecord | undefined {
  try {
    return JSON.parse(decoder.decode(value)) as SessionRecord
  } catch {
    return undefined // the caller names the key
  }
}
