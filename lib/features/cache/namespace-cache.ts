/**
 * Applies one namespace's batches of cache operations on the leader. Pure.
 *
 * A ticket is a placeholder that `reserve` stores on a miss; `fill` stores the loaded value only if the ticket is still there. A
 * pass is a single-use, expiring token that comes with each response. A `set` needs one, so that a delayed or duplicated request
 * cannot write.
 */

import {
  batchBytes,
  type CacheBatch,
  type CacheOp,
  type CacheResponse,
  type CacheResult,
  type CacheWritePermit,
  isScan,
} from '../../model/apps/cache.js'
import { asBytes, asText } from '../../model/apps/queue.js'
import type { CacheUsage } from '../../protocol/contract/apps/cache.js'
import { type CacheContent, CacheEntries } from './entries.js'

/** After this time, a load that hangs is no longer shared, and its result is not stored. */
const ticketMs = 300_000
/** A caller holds one pass. If it has been dropped, the caller's next `set` takes a second round trip. */
const [passMs, passesMax] = [60_000, 10_000]

export class NamespaceCache {
  readonly entries = new CacheEntries()
  readonly #newId: () => string
  /** The time at which each unused pass was issued, oldest first. */
  readonly #passes = new Map<string, number>()
  readonly #counts = { hits: 0, misses: 0, evictions: 0 }

  /** @param newId Never repeats an id, not even one of another leader. */
  constructor(newId: () => string) {
    this.#newId = newId
  }

  get usage(): CacheUsage {
    return { entries: this.entries.size, sizeBytes: this.entries.sizeBytes, ...this.#counts }
  }

  run({ ops, pass }: CacheBatch, nowMs: number): CacheResponse {
    const maySet = pass !== undefined && this.#usePass(pass, nowMs)
    const results: CacheResult[] = []
    let responseBytes = 0
    for (const op of ops) {
      if (op.op === 'set' && !maySet) break
      const result = this.#apply(op, nowMs)
      results.push(result)
      if (result instanceof Uint8Array) responseBytes += result.length
      if (responseBytes >= batchBytes || isScan(op)) break
    }
    return { results, pass: this.#issuePass(nowMs) }
  }

  trim(bytesMax: number): void {
    this.#counts.evictions += this.entries.trim(bytesMax)
  }

  #apply(op: CacheOp, nowMs: number): CacheResult {
    const { entries } = this
    if (op.op === 'clear') return entries.clear(op.prefix)
    if (op.op === 'keys') return entries.keys(op.prefix, nowMs, op.cursor)
    const found = entries.get(op.key, nowMs)
    switch (op.op) {
      case 'get':
        return this.#read(found)
      case 'reserve':
        return this.#read(found) ?? found?.text ?? this.#issueTicket(op.key, nowMs)
      case 'delete':
        entries.delete(op.key)
        return found?.isTicket === false
      case 'fill':
      case 'set':
        if (op.op === 'fill' && !(found?.isTicket && found.text === op.ticket)) return false
        entries.set(op.key, { text: asText(op.value), isTicket: false, expiresAtMs: nowMs + (op.ttlMs ?? Infinity) })
        return true
    }
  }

  #read(found: CacheContent | undefined): Uint8Array | null {
    const isHit = found?.isTicket === false
    this.#counts[isHit ? 'hits' : 'misses']++
    return isHit ? asBytes(found.text) : null
  }

  /** A ticket takes the place of the value, so whatever would replace or remove the value invalidates it. */
  #issueTicket(key: string, nowMs: number): string {
    const text = this.#newId()
    this.entries.set(key, { text, isTicket: true, expiresAtMs: nowMs + ticketMs })
    return text
  }

  #usePass({ id, ageMsMax }: CacheWritePermit, nowMs: number): boolean {
    const issuedMs = this.#passes.get(id)
    this.#passes.delete(id)
    return issuedMs !== undefined && nowMs - issuedMs < Math.min(ageMsMax, passMs)
  }

  #issuePass(nowMs: number): string {
    for (const [id, issuedMs] of this.#passes) {
      if (this.#passes.size < passesMax && nowMs - issuedMs < passMs) break
      this.#passes.delete(id)
    }
    const id = this.#newId()
    this.#passes.set(id, nowMs)
    return id
  }
}
