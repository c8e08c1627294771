/**
 * Indexes the entries of the key-value store by expiry time and by lease, so that they can be deleted without a scan. A key with
 * a lease is ephemeral: it is deleted when its writer's lease ends. Other keys are not indexed.
 */

import type { KeyValue } from '../../../../model/apps/kv.js'
import { SortedTable } from '../../collections/sorted-table.js'

export class KeyLifetimes {
  readonly #byTime = new SortedTable<KeyValue>()
  readonly #byLease = new SortedTable<KeyValue>()
  readonly #counts = new Map<string, number>()

  replace(was: KeyValue | undefined, now: KeyValue | undefined): void {
    // A counter keeps its expiry, and replacing an entry costs less than deleting and inserting it.
    if (was?.expiresAtMs !== undefined && was.expiresAtMs !== now?.expiresAtMs) this.#byTime.delete(timeKey(was))
    if (was?.lease !== undefined) this.#byLease.delete(leasePrefix(was.lease) + was.key)
    if (now?.expiresAtMs !== undefined) this.#byTime.set(timeKey(now), now)
    if (now?.lease !== undefined) this.#byLease.set(leasePrefix(now.lease) + now.key, now)
    this.#count(was?.lease, -1)
    this.#count(now?.lease, 1)
  }

  countOf(lease: string): number {
    return this.#counts.get(lease) ?? 0
  }

  #count(lease: string | undefined, by: 1 | -1): void {
    if (lease === undefined) return
    const count = this.countOf(lease) + by
    if (count === 0) this.#counts.delete(lease)
    else this.#counts.set(lease, count)
  }

  /** Earliest first. Keys may be deleted during the iteration. */
  expiring(): Iterable<KeyValue> {
    return this.#byTime.values()
  }

  /** Keys may be deleted during the iteration. */
  ofLease(lease: string): Iterable<KeyValue> {
    return this.#byLease.valuesWithPrefix(leasePrefix(lease))
  }
}

/** Sixteen digits hold any safe integer, so text order is time order. */
function timeKey({ expiresAtMs, namespace = '', key }: KeyValue): string {
  return `${String(expiresAtMs).padStart(16, '0')}${namespace}/${key}`
}

/** Quoted, so that no lease id is a prefix of another. */
function leasePrefix(lease: string): string {
  return JSON.stringify(lease)
}
