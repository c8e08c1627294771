/**
 * The in-memory table of audit entries on each manager, indexed by id and by namespace. Its size is bounded, and it chooses which
 * entry to evict. Entries must be written in the order of their ids.
 */
import { auditEntriesMax, auditShare, type StoredAudit } from '../../../../model/tenants/audit.js'
import { namespaceOf } from '../../../../model/tenants/namespace.js'
import { SortedTable } from '../../collections/sorted-table.js'
import type { RowOf } from '../../resource.js'

export class AuditTable {
  /** Key: the namespace, then the id. */
  readonly #byNamespace = new SortedTable<StoredAudit>()
  readonly #byKey = new SortedTable<StoredAudit>()
  /** Each namespace has one group for its allowed calls and one for its refused calls. A group holds keys, oldest first. */
  readonly #groups = new Map<string, Set<string>>()
  /** The groups that exceed `auditShare`. */
  readonly #large = new Set<Set<string>>()
  #newest = 0

  /** The id of the newest entry, or 0. */
  get newest(): number {
    return this.#newest
  }

  get(key: string): StoredAudit | undefined {
    return this.#byKey.get(key)
  }

  /** The entries with higher ids, oldest first. Without a namespace, those of all. */
  after(id: number, namespace?: string): Iterable<StoredAudit> {
    if (namespace === undefined) return this.#byKey.valuesWithPrefix('', auditKey(id))
    return this.#byNamespace.valuesWithPrefix(`${namespace}/`, `${namespace}/${auditKey(id)}`)
  }

  /**
   * The key of the entry to evict for a new one, or undefined if the table is not full. It is the oldest of the largest group
   * above `auditShare`, so that a flood evicts only its own kind, or else the oldest of all.
   */
  displaced(): string | undefined {
    if (this.#byKey.size < auditEntriesMax) return undefined
    const oldestOf = (keys: Set<string>): string => keys.values().next().value as string
    // Ties go by age, because the order of `#large` differs between a replay and a snapshot.
    const [largest] = [...this.#large].sort((a, b) => b.size - a.size || (oldestOf(a) < oldestOf(b) ? -1 : 1))
    const [oldest] = this.#byKey.keys()
    return largest === undefined ? oldest : oldestOf(largest)
  }

  put(key: string, entry: StoredAudit | undefined): void {
    const known = entry ?? this.#byKey.get(key)
    if (known === undefined) return
    const group = `${namespaceOf(known)} ${known.error !== undefined}`
    const keys = this.#groups.get(group) ?? new Set<string>()
    if (entry === undefined) keys.delete(key)
    else keys.add(key)
    if (keys.size === 0) this.#groups.delete(group)
    else this.#groups.set(group, keys)
    if (keys.size > auditShare) this.#large.add(keys)
    else this.#large.delete(keys)
    this.#byKey.put(key, entry)
    this.#byNamespace.put(`${namespaceOf(known)}/${key}`, entry)
    this.#newest = Math.max(this.#newest, known.id)
  }

  rows(kind: 'audit'): Iterable<RowOf<'audit', string, StoredAudit>> {
    return this.#byKey.rows(kind)
  }
}

/** Sixteen digits hold any safe integer, so text order is the order of ids. */
export function auditKey(id: number): string {
  return String(id).padStart(16, '0')
}
