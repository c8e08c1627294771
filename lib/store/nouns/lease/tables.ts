/** The tables of leases, claims and duties, with their indexes. Pure. */
import type { Claim, ClaimKind, DutyRecord, Lease } from '../../../model/lease.js'
import type { Table } from '../../noun.js'
import { SortedTable } from '../../sorted-table.js'

export type LeaseRow =
  | { readonly kind: 'lease'; readonly key: string; readonly record: Lease | undefined }
  /** Key: the ticket. */
  | { readonly kind: 'claim'; readonly key: string; readonly record: Claim | undefined }
  /** Key: the name. */
  | { readonly kind: 'duty'; readonly key: string; readonly record: DutyRecord | undefined }

export type LeaseView = Omit<LeaseTables, 'tables'>

export class LeaseTables {
  readonly #leases = new Map<string, Lease>()
  readonly #leasesByNode = new SortedTable<Lease>()
  readonly #claims = new Map<string, Claim>()
  readonly #queues = new SortedTable<Claim>()
  readonly #claimsByLease = new SortedTable<Claim>()
  readonly #loads = new Map<string, number>()
  readonly #duties = new SortedTable<DutyRecord>()
  readonly #observers = new Set<(row: LeaseRow) => void>()

  readonly tables = {
    lease: this.#table('lease', this.#leases, (id, lease) => this.#writeLease(id, lease)),
    claim: this.#table('claim', this.#claims, (ticket, claim) => this.#writeClaim(ticket, claim)),
    duty: this.#table('duty', this.#duties, (name, duty) => this.#duties.put(name, duty)),
  }

  count(kind: LeaseRow['kind']): number {
    return { lease: this.#leases, claim: this.#claims, duty: this.#duties }[kind].size
  }
  lease(id: string): Lease | undefined {
    return this.#leases.get(id)
  }
  all(): Iterable<Lease> {
    return this.#leasesByNode.values()
  }
  ofNode(node: string): Iterable<Lease> {
    return this.#leasesByNode.valuesWithPrefix(`${node}\0`)
  }
  claim(ticket: string): Claim | undefined {
    return this.#claims.get(ticket)
  }
  /** All queues, by name. */
  claims(): Iterable<Claim> {
    return this.#queues.values()
  }
  /** Holders first, then the waiting claims in order of asking. */
  queue(name: string): Iterable<Claim> {
    return this.#queues.valuesWithPrefix(`${name}\0`)
  }
  claimsOfLease(lease: string): Iterable<Claim> {
    return this.#claimsByLease.valuesWithPrefix(`${lease}\0`)
  }
  /** The number of claims of this kind that the node holds. */
  load(node: string, kind: ClaimKind): number {
    return this.#loads.get(`${node}\0${kind}`) ?? 0
  }
  duty(name: string): DutyRecord | undefined {
    return this.#duties.get(name)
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
    for (const record of this.claims()) yield { kind: 'claim', key: record.ticket, record }
    for (const record of this.duties()) yield { kind: 'duty', key: record.name, record }
  }

  #table<Item>(
    kind: LeaseRow['kind'],
    items: { get(key: string): Item | undefined },
    write: (key: string, record: Item | undefined) => void,
  ): Table<unknown, string, Item, LeaseRow> {
    return {
      get: (key) => items.get(key),
      put: (key, record) => {
        write(key, record)
        for (const observer of this.#observers) observer({ kind, key, record } as LeaseRow)
      },
      // The rows of all three kinds are listed together.
      rows: () => (kind === 'lease' ? [...this.rows()] : []),
    }
  }

  #writeLease(id: string, lease: Lease | undefined): void {
    const was = this.#leases.get(id)
    if (was !== undefined) this.#leasesByNode.delete(`${was.node}\0${id}`)
    this.#leases.delete(id)
    if (lease === undefined) return
    this.#leases.set(id, lease)
    this.#leasesByNode.set(`${lease.node}\0${id}`, lease)
  }

  #writeClaim(ticket: string, claim: Claim | undefined): void {
    const was = this.#claims.get(ticket)
    if (was !== undefined) {
      this.#claims.delete(ticket)
      this.#queues.delete(queueKey(was))
      this.#claimsByLease.delete(`${was.lease}\0${ticket}`)
      this.#addLoad(was, -1)
    }
    if (claim === undefined) return
    this.#claims.set(ticket, claim)
    this.#queues.set(queueKey(claim), claim)
    this.#claimsByLease.set(`${claim.lease}\0${ticket}`, claim)
    this.#addLoad(claim, 1)
  }

  #addLoad({ node, kind, fence }: Claim, by: 1 | -1): void {
    if (fence === undefined) return
    const load = this.load(node, kind) + by
    if (load === 0) this.#loads.delete(`${node}\0${kind}`)
    else this.#loads.set(`${node}\0${kind}`, load)
  }
}

/** Names contain no control characters, so the separator is unambiguous. */
function queueKey({ name, fence, version, ticket }: Claim): string {
  return `${name}\0${fence === undefined ? 1 : 0}${String(version).padStart(16, '0')}${ticket}`
}
