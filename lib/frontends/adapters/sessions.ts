/** Stores HTTP sessions as expiring keys in the cluster's key-value store, for the Express and Fastify adapters. */

import { dayMs } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { realTimers } from '../../base/timers.js'
import { ttlMsMax } from '../../model/apps/kv.js'
import type { KeyEntry } from '../../protocol/contract/apps/kv.js'
import type { Cluster } from '../../protocol/contract/cluster.js'
import { KeySpace } from './key-space.js'
import { checkArguments, checkIntegerOption } from './options.js'
import type { SessionStoreOptions } from './session-options.js'
import { nextRecord, recordOf, type SessionRecord } from './session-record.js'

/** Decides from the stored session what to save. Undefined refuses the save. */
export type SessionUpdater = (stored: SessionRecord | undefined) => SessionRecord | undefined

export class StoredSessions {
  readonly #keys: KeySpace
  readonly #ttlMs: number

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
    return liveRecord(key, await this.#keys.kv.get(key, this.#keys.begin()()))
  }

  /**
   * Resolves with false if `revise` refused. Every write is a compare-and-set, so only one of several processes renews a session,
   * and `revise` always sees a concurrent `destroy`.
   */
  save(id: string, revise: SessionUpdater): Promise<boolean> {
    const [{ kv }, key] = [this.#keys, this.#keys.keyOf(id)]
    return this.#keys.serially(key, async (remaining) => {
      for (;;) {
        const entry = await kv.get(key, remaining())
        const stored = liveRecord(key, entry)
        const revised = revise(stored)
        if (revised === undefined) return false
        // Undefined if no write is needed, because only the expiry has moved, by less than a tenth of the lifetime.
        const next = stored === undefined ? revised : nextRecord(stored, revised)
        if (next === undefined) return true
        const ttlMs = Math.min(Math.ceil(next.endMs - Date.now()), ttlMsMax)
        try {
          if (ttlMs > 0) await kv.put(key, JSON.stringify(next), { ...remaining(), ttlMs, ifVersion: entry?.version ?? 'absent' })
          else if (entry !== undefined) await kv.delete(key, { ...remaining(), ifVersion: entry.version })
          return true
        } catch (error) {
          if (!isSkeinError(error, 'ERR_SKEIN_VERSION_CONFLICT')) throw error
        }
      }
    })
  }

  destroy(id: string): Promise<void> {
    const key = this.#keys.keyOf(id)
    return this.#keys.serially(key, (remaining) => this.#keys.kv.delete(key, remaining()))
  }

  async *all(): AsyncGenerator<SessionRecord> {
    for await (const entry of this.#keys.entries()) {
      const record = liveRecord(entry.key, entry)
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

function liveRecord(key: string, entry: Pick<KeyEntry, 'value'> | undefined): SessionRecord | undefined {
  if (entry === undefined) return undefined
  const record = parsed(entry.value)
  if (typeof record?.endMs === 'number') return record.endMs > Date.now() ? record : undefined
  const message = `sessionStore: the key ${key} holds no session; give the store a prefix that nothing else uses`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'session', reason: 'wrong-value' })
}

function parsed(value: Uint8Array): SessionRecord | undefined {
  try {
    return JSON.parse(new TextDecoder().decode(value)) as SessionRecord
  } catch {
    return undefined // the caller names the key
  }
}
