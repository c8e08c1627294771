/** The leader's whole cache for one Raft term: a cache for each namespace, all sharing one memory limit. Pure. */

import { fairCap } from '../../base/fair-cap.js'
import { sum } from '../../base/values/sum.js'
import type { CacheBatch, CacheResponse } from '../../model/apps/cache.js'
import { inNamespace, type NamespaceRef } from '../../model/tenants/namespace.js'
import type { CacheUsage } from '../../protocol/contract/apps/cache.js'
import { NamespaceCache } from './namespace-cache.js'

/**
 * A lowered limit is approached in steps of this size. Evicting millions of entries at once would block the leader long enough to
 * cause an election.
 */
const shrinkBytes = 16 * 1024 * 1024
/** The entries that one `tidy` examines. */
const sweptMax = 20_000

export class TermCache {
  readonly #epoch: string
  /** By the namespace's id, so that a new namespace inherits nothing from an earlier one with its name. */
  readonly #caches = new Map<string, { readonly namespace: NamespaceRef; readonly cache: NamespaceCache }>()
  #ids = 0
  #sizeBytes = 0
  #nowMs = 0
  #sweep: Iterator<void> | undefined

  /** @param epoch Unique to this leader and term. */
  constructor(epoch: string) {
    this.#epoch = epoch
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  usage(): readonly CacheUsage[] {
    return Array.from(this.#caches.values(), ({ namespace, cache }) => ({ ...inNamespace(namespace.name), ...cache.usage }))
  }

  run(namespace: NamespaceRef, batch: CacheBatch, cacheBytes: number, nowMs: number): CacheResponse {
    const cache = this.#caches.get(namespace.id)?.cache ?? this.#add(namespace)
    const [bytesMax, before] = [this.#nextLimit(cacheBytes), cache.entries.sizeBytes]
    const response = cache.run(batch, nowMs)
    this.#sizeBytes += cache.entries.sizeBytes - before
    if (this.#sizeBytes > bytesMax) this.#trim(bytesMax)
    return response
  }

  /** Frees the memory of removed namespaces and of some expired entries, and follows a lowered limit. */
  tidy(exists: (namespace: NamespaceRef) => boolean, cacheBytes: number, nowMs: number): void {
    for (const [id, { namespace }] of this.#caches) if (!exists(namespace)) this.#caches.delete(id)
    this.#nowMs = nowMs
    this.#sweep ??= this.#sweepAll()
    for (let count = 0; count < sweptMax && this.#sweep !== undefined; count++)
      if (this.#sweep.next().done) this.#sweep = undefined
    this.#trim(this.#nextLimit(cacheBytes))
  }

  #add(namespace: NamespaceRef): NamespaceCache {
    const cache = new NamespaceCache(() => `${this.#epoch}.${++this.#ids}`)
    this.#caches.set(namespace.id, { namespace, cache })
    return cache
  }

  #nextLimit(cacheBytes: number): number {
    return Math.max(cacheBytes, this.#sizeBytes - shrinkBytes)
  }

  /** Evicts from the namespaces that use the most memory. One that uses no more than an equal share loses nothing. */
  #trim(bytesMax: number): void {
    const caches = Array.from(this.#caches.values(), ({ cache }) => cache)
    const sizes = () => caches.map(({ entries }) => entries.sizeBytes)
    const cap = fairCap(sizes(), bytesMax)
    for (const cache of caches) cache.trim(cap)
    this.#sizeBytes = sum(sizes())
  }

  *#sweepAll(): Generator<void> {
    for (const { cache } of this.#caches.values()) yield* cache.entries.sweep(() => this.#nowMs)
  }
}
