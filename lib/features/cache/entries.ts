/**
 * The LRU map that holds one namespace's cache entries on the leader. An entry is either a value, or a ticket: a placeholder for
 * a value that a client is loading. Pure.
 */

import type { KeyCursor, KeyPage } from '../../model/apps/cache.js'

/** The estimated memory of an entry besides its key and value: the object, its slot in the map, and the string headers. */
const overheadBytes = 256
/** Limits on one `clear` and on one page of keys, so that neither delays the leader's heartbeats. */
const [clearedMax, pageKeysMax] = [20_000, 2_000]

export interface CacheContent {
  /** A ticket, or a value's bytes as Latin-1 text. Text takes less memory than a buffer, and never shares a larger one. */
  readonly text: string
  readonly isTicket: boolean
  readonly expiresAtMs: number
}

interface Entry extends CacheContent {
  readonly key: string
  /** Increases in the map's insertion order. It serves as the cursor for listing keys. */
  readonly serial: number
  older: Entry | undefined
  newer: Entry | undefined
}

export class CacheEntries {
  readonly #byKey = new Map<string, Entry>()
  #oldest: Entry | undefined
  #newest: Entry | undefined
  #serial = 0
  #sizeBytes = 0

  get size(): number {
    return this.#byKey.size
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Also marks the entry as the most recently used. */
  get(key: string, nowMs: number): CacheContent | undefined {
    const entry = this.#byKey.get(key)
    if (entry === undefined) return undefined
    if (entry.expiresAtMs <= nowMs) return void this.delete(key)
    this.#unlink(entry)
    this.#append(entry)
    return entry
  }

  set(key: string, { text, isTicket, expiresAtMs }: CacheContent): void {
    const old = this.#byKey.get(key)
    if (old !== undefined) this.#unlink(old)
    const serial = old?.serial ?? ++this.#serial
    // Reuse the key string that the map already holds. An equal second string would take extra memory.
    const entry = { key: old?.key ?? key, text, isTicket, expiresAtMs, serial, older: undefined, newer: undefined }
    this.#byKey.set(key, entry)
    this.#append(entry)
  }

  delete(key: string): void {
    const entry = this.#byKey.get(key)
    if (entry === undefined) return
    this.#byKey.delete(key)
    this.#unlink(entry)
  }

  /** Evicts the least recently used entries, and returns their number. */
  trim(bytesMax: number): number {
    const before = this.size
    while (this.#oldest !== undefined && this.#sizeBytes > bytesMax) this.delete(this.#oldest.key)
    return before - this.size
  }

  /** Returns true if entries with the prefix remain. */
  clear(prefix: string): boolean {
    const before = this.size
    for (const key of this.#byKey.keys()) {
      if (!key.startsWith(prefix)) continue
      if (before - this.size === clearedMax) return true
      this.delete(key)
    }
    return false
  }

  keys(prefix: string, nowMs: number, { after, until }: KeyCursor = { after: 0, until: this.#serial }): KeyPage {
    const keys: string[] = []
    for (const { key, serial, isTicket, expiresAtMs } of this.#byKey.values()) {
      if (serial > until) break
      if (serial <= after || isTicket || expiresAtMs <= nowMs || !key.startsWith(prefix)) continue
      if (keys.push(key) === pageKeysMax) return { keys, next: { after: serial, until } }
    }
    return { keys }
  }

  /** Removes expired entries, and pauses after each entry that it has examined. */
  *sweep(now: () => number): Generator<void> {
    for (const { key, expiresAtMs } of this.#byKey.values()) {
      if (expiresAtMs <= now()) this.delete(key)
      yield
    }
  }

  #append(entry: Entry): void {
    entry.older = this.#newest
    entry.newer = undefined
    if (this.#newest === undefined) this.#oldest = entry
    else this.#newest.newer = entry
    this.#newest = entry
    this.#sizeBytes += bytesOf(entry)
  }

  #unlink(entry: Entry): void {
    const { older, newer } = entry
    if (older === undefined) this.#oldest = newer
    else older.newer = newer
    if (newer === undefined) this.#newest = older
    else newer.older = older
    this.#sizeBytes -= bytesOf(entry)
  }
}

function bytesOf({ key, text }: Entry): number {
  return overheadBytes + 2 * key.length + text.length
}
