/**
 * Each manager's in-memory tables and indexes for locks and duties (singletons, cron schedules and leader work). A process holds
 * a lease, and makes claims on names under it. The claims on one name form a queue, and a claim with a `fence` (fencing token)
 * holds the name. Tenants are the namespaces other than `default`.
 */

import { type DutyRecord, keyIn, type LeaseClaim, type LeaseRecord, nameKey, ticketKey } from '../../../../model/apps/lease.js'
import { defaultNamespace, type InNamespace } from '../../../../model/tenants/namespace.js'
import { NamespaceCounter, type NamespaceCounts } from '../../collections/namespace-counter.js'
import { SortedTable } from '../../collections/sorted-table.js'
import type { RowTable } from '../../resource.js'
import { addTo } from '../task/task-counts.js'

export type LeaseRow =
  | { readonly kind: 'lease'; readonly key: string; readonly record: LeaseRecord | undefined }
  /** Key: `ticketKey`. */
  | { readonly kind: 'claim'; readonly key: string; readonly record: LeaseClaim | undefined }
  /** Key: `nameKey`. */
  | { readonly kind: 'duty'; readonly key: string; readonly record: DutyRecord | undefined }

export type LeaseView = Omit<LeaseTables, 'tables'>

export class LeaseTables {
  readonly #leases = new Map<string, LeaseRecord>()
  readonly #leasesByNode = new SortedTable<LeaseRecord>()
  readonly #tenantsLeases = new SortedTable<LeaseRecord>()
  readonly #leasesByTask = new SortedTable<LeaseRecord>()
  /** The number of leases, by node and epoch. The epoch rises with each start of the node's process. */
  readonly #epochs = new Map<string, Map<number, number>>()
  readonly #counts = { lease: new NamespaceCounter(), claim: new NamespaceCounter(), duty: new NamespaceCounter() }
  readonly #claims = new Map<string, LeaseClaim>()
  readonly #queues = new SortedTable<LeaseClaim>()
  /** By `nameKey`. Most locks are free, and reading `#queues` makes its next write copy a chunk. */
  readonly #queueLengths = new Map<string, number>()
  readonly #claimsByLease = new SortedTable<LeaseClaim>()
  readonly #loads = new Map<string, number>()
  readonly #duties = new SortedTable<DutyRecord>()
  readonly #observers = new Set<(row: LeaseRow) => void>()

  readonly tables = {
    lease: this.#table('lease', this.#leases, (id, lease) => this.#writeLease(id, lease)),
    claim: this.#table('claim', this.#claims, (ticket, claim) => this.#writeClaim(ticket, claim)),
    duty: this.#table('duty', this.#duties, (name, duty) => this.#duties.put(name, duty)),
  }

  /** The number of rows of this kind in the namespace `default`. */
  count(kind: LeaseRow['kind']): number {
    return this.#counts[kind].of(defaultNamespace)
  }
  counts(kind: LeaseRow['kind']): NamespaceCounts {
    return this.#counts[kind]
  }
  lease(id: string): LeaseRecord | undefined {
    return this.#leases.get(id)
  }
  all(): Iterable<LeaseRecord> {
    return this.#leasesByNode.values()
  }
  /**
   * The leases of the node's earlier processes. One peer may have thousands of leases, so they are scanned only if an earlier
   * epoch has any.
   */
  ofNodeBefore(node: string, epoch: number): readonly LeaseRecord[] {
    if (![...(this.#epochs.get(node)?.keys() ?? [])].some((each) => each < epoch)) return []
    return [...this.#leasesByNode.valuesWithPrefix(`${node}\0`)].filter((lease) => lease.epoch < epoch)
  }
  ofTenant(namespace: string): Iterable<LeaseRecord> {
    return this.#tenantsLeases.valuesWithPrefix(keyIn(namespace, ''))
  }
  /** The leases that name a task of this service. */
  ofService(id: string): Iterable<LeaseRecord> {
    return this.#leasesByTask.valuesWithPrefix(`${id}.`)
  }
  claim(key: string): LeaseClaim | undefined {
    return this.#claims.get(key)
  }
  /** All queues, by name. */
  claims(): Iterable<LeaseClaim> {
    return this.#queues.values()
  }
  claimsIn(namespace: string): Iterable<LeaseClaim> {
    return valuesIn(this.#queues, namespace)
  }
  /** Holders first, then the waiting claims in order of asking. */
  queue(key: string): Iterable<LeaseClaim> {
    return this.#queueLengths.has(key) ? this.#queues.valuesWithPrefix(`${key}\0`) : []
  }
  claimsOfLease(lease: string): Iterable<LeaseClaim> {
    return this.#claimsByLease.valuesWithPrefix(`${lease}\0`)
  }
  /** The number of claims that this claim's node holds, of the same kind and namespace. */
  load(claim: LeaseClaim): number {
    return this.#loads.get(loadKey(claim)) ?? 0
  }
  duty(key: string): DutyRecord | undefined {
    return this.#duties.get(key)
  }
  dutiesIn(namespace: string): Iterable<DutyRecord> {
    return valuesIn(this.#duties, namespace)
  }
  /** The duties that some process holds or waits for. The others are only history. */
  claimedIn(namespace: string): readonly DutyRecord[] {
    return [...this.dutiesIn(namespace)].filter((duty) => !this.isIdle(nameKey(duty)))
  }
  isIdle(key: string): boolean {
    const [holder] = this.queue(key)
    return holder === undefined
  }
  duties(): Iterable<DutyRecord> {
    return this.#duties.values()
  }

  /** Reports each write while its command is still being applied. The write may be undone, so read the row again later. */
  observe(observer: (row: LeaseRow) => void): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  *rows(): Generator<LeaseRow> {
    for (const record of this.all()) yield { kind: 'lease', key: record.id, record }
    for (const record of this.claims()) yield { kind: 'claim', key: ticketKey(record), record }
    for (const record of this.duties()) yield { kind: 'duty', key: nameKey(record), record }
  }

  #table<Item extends InNamespace>(
    kind: LeaseRow['kind'],
    items: { get(key: string): Item | undefined },
    write: (key: string, record: Item | undefined) => void,
  ): RowTable<unknown, string, Item, LeaseRow> {
    return {
      get: (key) => items.get(key),
      put: (key, record) => {
        const was = items.get(key)
        this.#counts[kind].add((record ?? was)?.namespace, Number(record !== undefined) - Number(was !== undefined))
        write(key, record)
        for (const observer of this.#observers) observer({ kind, key, record } as LeaseRow)
      },
      // The rows of all three kinds are listed together.
      rows: () => (kind === 'lease' ? [...this.rows()] : []),
    }
  }

  #writeLease(id: string, lease: LeaseRecord | undefined): void {
    const was = this.#leases.get(id)
    if (was !== undefined) this.#index(was, undefined)
    this.#leases.delete(id)
    if (lease === undefined) return
    this.#leases.set(id, lease)
    this.#index(lease, lease)
  }

  #index({ id, node, epoch, namespace, task }: LeaseRecord, entry: LeaseRecord | undefined): void {
    this.#leasesByNode.put(`${node}\0${id}`, entry)
    if (namespace !== undefined) this.#tenantsLeases.put(keyIn(namespace, id), entry)
    if (task !== undefined) this.#leasesByTask.put(`${task}\0${id}`, entry)
    const epochs = this.#epochs.get(node) ?? new Map<number, number>()
    addTo(epochs, epoch, entry === undefined ? -1 : 1)
    if (epochs.size === 0) this.#epochs.delete(node)
    else this.#epochs.set(node, epochs)
  }

  #writeClaim(ticket: string, claim: LeaseClaim | undefined): void {
    const was = this.#claims.get(ticket)
    if (was !== undefined) {
      this.#claims.delete(ticket)
      this.#queues.delete(queueKey(was))
      this.#claimsByLease.delete(`${was.lease}\0${ticket}`)
      addTo(this.#queueLengths, nameKey(was), -1)
      this.#addLoad(was, -1)
    }
    if (claim === undefined) return
    this.#claims.set(ticket, claim)
    this.#queues.set(queueKey(claim), claim)
    this.#claimsByLease.set(`${claim.lease}\0${ticket}`, claim)
    addTo(this.#queueLengths, nameKey(claim), 1)
    this.#addLoad(claim, 1)
  }

  #addLoad(claim: LeaseClaim, by: 1 | -1): void {
    if (claim.fence !== undefined) addTo(this.#loads, loadKey(claim), by)
  }
}

/** A tenant's keys begin with \x01, so they all sort before those of `default`. */
function valuesIn<Item>(table: SortedTable<Item>, namespace: string): Iterable<Item> {
  return namespace === defaultNamespace ? table.valuesWithPrefix('', '\x02') : table.valuesWithPrefix(keyIn(namespace, ''))
}

function loadKey({ namespace, node, kind }: LeaseClaim): string {
  return keyIn(namespace, `${node}\0${kind}`)
}

/** Names contain no control characters, so the separator is unambiguous. */
function queueKey({ namespace, name, fence, version, ticket }: LeaseClaim): string {
  return `${keyIn(namespace, name)}\0${fence === undefined ? 1 : 0}${String(version).padStart(16, '0')}${ticket}`
}
