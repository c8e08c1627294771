/**
 * The local replica of the gossip rows that one node, their owner, has written. Each write gets the next version number, so
 * another node catches up with a delta of the rows after the last version that it has.
 */
import { assert } from '../../base/assert.js'
import { type Hash64, summaryHash } from './buckets.js'

/** How much of one owner's history a node has received. */
export interface KeyspaceSummary {
  /** Increases when the owner's process restarts. A later epoch replaces all rows of an earlier epoch. */
  readonly epoch: number
  /** Tombstones up to this version are forgotten. */
  readonly gc: number
  /** Everything up to this version is known. */
  readonly max: number
}

/** The summary of an unknown owner. */
export const emptySummary: KeyspaceSummary = { epoch: 0, gc: 0, max: 0 }

export interface GossipRow {
  readonly table: string
  readonly key: string
  readonly version: number
  /** undefined: a tombstone. */
  readonly value: Uint8Array | undefined
}

/** All rows of one owner whose version is in (from, to], each with its last value only. */
export interface Delta {
  readonly owner: string
  readonly epoch: number
  readonly from: number
  readonly to: number
  readonly gc: number
  /** The sender's highest version. If it exceeds `to`, more rows remain. */
  readonly max: number
  /** The receiver missed tombstones that have been purged. It must delete every row that is not resent up to `max`. */
  readonly reset: boolean
  readonly rows: readonly GossipRow[]
}

export interface RowChange {
  readonly owner: string
  readonly table: string
  readonly key: string
  readonly prev: Uint8Array | undefined
  readonly next: Uint8Array | undefined
}

/**
 * The result of applying a delta. `news`: it advanced the local version. `known`: it had nothing new. `old`: it was rejected as
 * outdated. `gap`: earlier rows are missing locally.
 */
export type DeltaResult = 'news' | 'known' | 'old' | 'gap'

/** The approximate encoded size of a row. */
export function rowBytes({ table, key, value }: GossipRow): number {
  return table.length + key.length + (value?.length ?? 0) + 16
}

/** The approximate encoded size of a delta, with an upper bound for its header. */
export function deltaBytes({ owner, rows }: Delta): number {
  return rows.reduce((sum, row) => sum + rowBytes(row), 100 + owner.length)
}

/** Higher than any real version. An owner that started the same epoch itself sees this version and moves to the next epoch. */
const retractedMax = 2 ** 48

/** Extra superseded entries that the log may hold before it is compacted. */
const logSlack = 64
const purgesPerGrace = 30

/**
 * The rows of one owner in one scope. Only the owner writes, so its versions order everything and no two writers can disagree.
 * Source: van Renesse et al. 2008 (Scuttlebutt), with the reset of chitchat's ALGORITHM.md.
 */
export class Keyspace {
  readonly owner: string
  #epoch: number
  #gc = 0
  #max = 0
  #rows = new Map<string, GossipRow>()
  /** The tombstones among `#rows`, in version order. */
  readonly #tombstones = new Map<string, GossipRow>()
  /** All rows in version order. Reads skip superseded entries. */
  #log: GossipRow[] = []
  #bytes = 0
  /** During a reset, the live rows that are not confirmed yet. They stay visible so that watchers see no flicker. */
  #unconfirmed: Map<string, GossipRow> | undefined
  #unconfirmedBytes = 0
  /** The reset is over when this version is reached. */
  #unconfirmedUntil = 0
  /** When each tombstone was written. Kept only on the owner. */
  readonly #deletedAtMs = new Map<string, number>()
  #purgedMs = Number.NEGATIVE_INFINITY
  /** The cached hash and the summary from which it was computed. */
  #hashed: { readonly at: KeyspaceSummary; readonly hash: Hash64 } | undefined
  readonly #changed: (change: RowChange) => void

  /** @param changed called synchronously for every visible change */
  constructor(owner: string, epoch: number, changed: (change: RowChange) => void) {
    this.owner = owner
    this.#epoch = epoch
    this.#changed = changed
  }

  /** False during a reset, or while catching up to the purged version. An incomplete copy must not be served to other nodes. */
  get isComplete(): boolean {
    return this.#unconfirmed === undefined && this.#max >= this.#gc
  }

  /** The size of all rows, including tombstones and rows that a reset has not confirmed yet. */
  get sizeBytes(): number {
    return this.#bytes + this.#unconfirmedBytes
  }

  /** The number of rows that `sizeBytes` covers. */
  get size(): number {
    return this.#rows.size + (this.#unconfirmed?.size ?? 0)
  }

  get summary(): KeyspaceSummary {
    return { epoch: this.#epoch, gc: this.#gc, max: this.#max }
  }

  /** The hash of the current summary. */
  get hash(): Hash64 {
    const { epoch, gc, max } = this.#hashed?.at ?? emptySummary
    if (this.#hashed === undefined || epoch !== this.#epoch || gc !== this.#gc || max !== this.#max)
      this.#hashed = { at: this.summary, hash: summaryHash(this.owner, this.summary) }
    return this.#hashed.hash
  }

  /** True if there are no live rows. */
  get isEmpty(): boolean {
    return this.#rows.size === this.#tombstones.size && (this.#unconfirmed?.size ?? 0) === 0
  }

  get(table: string, key: string): Uint8Array | undefined {
    return this.#visible(nameOf(table, key))?.value
  }

  /** Live rows. */
  *rows(): Generator<GossipRow, void> {
    for (const row of this.#rows.values()) if (row.value !== undefined) yield row
    if (this.#unconfirmed !== undefined) yield* this.#unconfirmed.values()
  }

  /** Owner only. Writing an unchanged value does nothing. */
  write(table: string, key: string, value: Uint8Array): void {
    const was = this.get(table, key)
    if (was !== undefined && Buffer.compare(was, value) === 0) return
    this.#deletedAtMs.delete(nameOf(table, key))
    this.#put({ table, key, version: this.#max + 1, value })
  }

  /** Owner only. Leaves a tombstone until `purge`, so that a node that was offline cannot resurrect the row. */
  remove(table: string, key: string, nowMs: number): void {
    if (this.get(table, key) === undefined) return
    this.#deletedAtMs.set(nameOf(table, key), nowMs)
    this.#put({ table, key, version: this.#max + 1, value: undefined })
  }

  /**
   * Owner only. Purges tombstones older than `graceMs`, and nodes that missed them get a reset. Purges are batched, because each
   * purge restarts any catch-up in progress.
   */
  purge(nowMs: number, graceMs: number): void {
    if (nowMs - this.#purgedMs < graceMs / purgesPerGrace) return
    this.#purgedMs = nowMs
    let gc = this.#gc
    for (const [name, atMs] of this.#deletedAtMs) {
      if (nowMs - atMs < graceMs) break // set in order of time
      gc = Math.max(gc, this.#rows.get(name)?.version ?? 0)
    }
    this.#forgetTombstones(gc)
  }

  /** Owner only. Moves the live rows into a higher epoch, after the owner learned of a later epoch of itself. */
  beginAgain(epoch: number): void {
    assert(epoch > this.#epoch, 'epochs only rise')
    const live = [...this.rows()]
    this.#forgetAll(epoch)
    for (const row of live) {
      this.#max++
      this.#insert({ ...row, version: this.#max })
    }
  }

  /** The rows that a node at `peer` lacks, limited as in `deltaSince`. Undefined if there is nothing to send. */
  deltaFor(peer: KeyspaceSummary, budgetBytes: number): Delta | undefined {
    if (!this.isComplete) return undefined
    const isSameEpoch = peer.epoch === this.#epoch
    // A peer that is ahead but has purged less receives our purge version once we have caught up.
    const hasAll = peer.max > this.#max || (peer.max === this.#max && peer.gc >= this.#gc)
    if (peer.epoch > this.#epoch || (isSameEpoch && hasAll)) return undefined
    // The peer has purged deletions that we never saw. We may still hold those rows, so it would reject our delta.
    if (isSameEpoch && peer.gc > this.#max) return undefined
    const reset = isSameEpoch && peer.max < this.#gc && peer.gc < this.#gc
    const delta = this.deltaSince(isSameEpoch && !reset ? peer.max : 0, budgetBytes)
    return reset ? { ...delta, reset } : delta
  }

  /** The rows after version `from`: about `budgetBytes` at most, but at least one row. */
  deltaSince(from: number, budgetBytes: number): Delta {
    const rows: GossipRow[] = []
    let bytes = 0
    let to = this.#max
    for (let at = this.#firstAfter(from); at < this.#log.length; at++) {
      const row = this.#log[at] as GossipRow
      if (this.#rows.get(nameOf(row.table, row.key)) !== row) continue
      const size = rowBytes(row)
      if (rows.length > 0 && bytes + size > budgetBytes) {
        to = rows.at(-1)?.version ?? from
        break
      }
      rows.push(row)
      bytes += size
    }
    return {
      owner: this.owner,
      epoch: this.#epoch,
      from,
      to: Math.max(to, from),
      gc: this.#gc,
      max: this.#max,
      reset: false,
      rows,
    }
  }

  /** Applies a delta from the owner or from another holder. */
  apply(delta: Delta): DeltaResult {
    if (delta.epoch < this.#epoch) return 'old'
    // The sender missed deletions that we have purged, and would resurrect those rows.
    if (delta.epoch === this.#epoch && delta.max < this.#gc) return 'old'
    if (delta.epoch > this.#epoch) {
      if (delta.from > 0) return 'gap'
      this.#beginEpoch(delta.epoch)
    } else if (delta.reset && this.#max < delta.gc && this.#gc < delta.gc) this.#markUnconfirmed(delta.gc)
    else if (delta.from > this.#max || this.#missedTombstones(delta)) return 'gap'
    // A copy that starts empty never held the rows of the purged tombstones.
    if (this.#max === 0 && this.#unconfirmed === undefined) this.#gc = Math.max(this.#gc, delta.gc)
    const was = this.#max
    for (const row of delta.rows) if (row.version > was) this.#put(row)
    this.#max = Math.max(this.#max, delta.to)
    if (this.#unconfirmed !== undefined) {
      // A row overwritten during the reset arrives later, under its new version.
      this.#unconfirmedUntil = Math.max(this.#unconfirmedUntil, delta.max)
      if (this.#max >= this.#unconfirmedUntil) this.#sweep()
    }
    if (this.#max >= delta.gc) this.#forgetTombstones(delta.gc)
    return this.#max > was ? 'news' : 'known'
  }

  /** Deletes the rows on all nodes by starting an empty epoch for the owner. An owner that still runs moves above that epoch. */
  retract(): void {
    this.#beginEpoch(this.#epoch + 1)
    this.#max = retractedMax
  }

  /** Takes every row away. */
  clear(): void {
    this.#beginEpoch(this.#epoch)
  }

  /** Whether the sender has purged tombstones that this copy never received. */
  #missedTombstones({ gc }: Delta): boolean {
    return this.#max > 0 && this.#max < gc && this.#gc < gc
  }

  #put(row: GossipRow): void {
    const name = nameOf(row.table, row.key)
    const prev = this.#visible(name)?.value
    this.#insert(row)
    this.#confirm(name)
    this.#max = Math.max(this.#max, row.version)
    this.#notify(row, prev, row.value)
  }

  #insert(row: GossipRow): void {
    const name = nameOf(row.table, row.key)
    const before = this.#rows.get(name)
    this.#bytes += rowBytes(row) - (before === undefined ? 0 : rowBytes(before))
    this.#rows.set(name, row)
    this.#tombstones.delete(name)
    if (row.value === undefined) this.#tombstones.set(name, row)
    this.#log.push(row)
    this.#compact()
  }

  #confirm(name: string): void {
    const unconfirmedRow = this.#unconfirmed?.get(name)
    if (unconfirmedRow === undefined) return
    this.#unconfirmed?.delete(name)
    this.#unconfirmedBytes -= rowBytes(unconfirmedRow)
  }

  #compact(): void {
    if (this.#log.length <= 1.25 * this.#rows.size + logSlack) return
    this.#log = this.#log.filter((row) => this.#rows.get(nameOf(row.table, row.key)) === row)
  }

  #firstAfter(version: number): number {
    let low = 0
    let high = this.#log.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#log[middle] as GossipRow).version <= version) low = middle + 1
      else high = middle
    }
    return low
  }

  #forgetTombstones(gc: number): void {
    if (gc <= this.#gc) return
    this.#gc = gc
    for (const [name, row] of this.#tombstones) {
      if (row.version > gc) break
      this.#tombstones.delete(name)
      this.#rows.delete(name)
      this.#bytes -= rowBytes(row)
      this.#deletedAtMs.delete(name)
    }
    this.#compact()
  }

  #beginEpoch(epoch: number): void {
    const gone = [...this.rows()]
    this.#forgetAll(epoch)
    for (const row of gone) this.#notify(row, row.value, undefined)
  }

  #forgetAll(epoch: number): void {
    this.#epoch = epoch
    this.#gc = 0
    this.#max = 0
    this.#forgetRows()
    this.#unconfirmed = undefined
    this.#unconfirmedBytes = 0
    this.#deletedAtMs.clear()
  }

  #forgetRows(): void {
    this.#rows = new Map()
    this.#bytes = 0
    this.#tombstones.clear()
    this.#log = []
  }

  /** Starts a reset. All rows are resent, and the rows still unconfirmed at the end are deleted. */
  #markUnconfirmed(gc: number): void {
    for (const [name, row] of this.#tombstones) {
      this.#rows.delete(name)
      this.#bytes -= rowBytes(row)
    }
    // Repeated resets stay cheap: each moves only the rows received since the previous reset.
    if (this.#unconfirmed === undefined) this.#unconfirmed = this.#rows
    else for (const [name, row] of this.#rows) this.#unconfirmed.set(name, row)
    this.#unconfirmedBytes += this.#bytes
    this.#forgetRows()
    this.#max = 0
    this.#gc = gc
    this.#unconfirmedUntil = gc
  }

  #sweep(): void {
    const gone = this.#unconfirmed ?? new Map<string, GossipRow>()
    this.#unconfirmed = undefined
    this.#unconfirmedBytes = 0
    for (const row of gone.values()) this.#notify(row, row.value, undefined)
  }

  #visible(name: string): GossipRow | undefined {
    return this.#rows.get(name) ?? this.#unconfirmed?.get(name)
  }

  #notify({ table, key }: GossipRow, prev: Uint8Array | undefined, next: Uint8Array | undefined): void {
    if (prev === undefined && next === undefined) return
    this.#changed({ owner: this.owner, table, key, prev, next })
  }
}

function nameOf(table: string, key: string): string {
  return `${table}\0${key}`
}
