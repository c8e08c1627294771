/** The disk of one node in the Raft simulator. It models slow and failed syncs, torn writes and log corruption. */
import { assert } from '../../base/assert.js'
import type { Random } from '../../base/random.js'
import { randomBelow } from '../../base/random.js'
import { MemoryStorage, type MemoryStorageStart } from '../../raft/core/memory-storage.js'
import type { Message } from '../../raft/core/messages.js'
import type { Entry, HardState, Snapshot } from '../../raft/core/state.js'
import type { DiskPlan } from './sim-plan.js'

/**
 * One record for the Raft log. `hardState` is the term, vote and commit index. `mark` is a snapshot that the node itself took,
 * and `snapshot` is one that the leader sent.
 */
export interface DiskWrite {
  readonly hardState?: HardState | undefined
  readonly snapshot?: Snapshot | undefined
  readonly mark?: Snapshot | undefined
  readonly entries: readonly Entry[]
  /** To be delivered when the record is durable. */
  readonly responses: readonly Message[]
}

/** A stalled sync takes STALL_MIN extra time units, plus up to STALL_SPAN. That lasts for one election or several. */
const STALL_MIN = 80
const STALL_SPAN = 400

/** Corruption that a node finds in its log at a restart: an unreadable sector, or a record written to the wrong position. */
export type Damage =
  | { readonly type: 'latent'; readonly index: number }
  /** The record for `index` overwrote the record for `place`, leaving its own position empty. */
  | { readonly type: 'misdirected'; readonly index: number; readonly place: number }

const emptyHardState: HardState = { term: 0, vote: 0, commit: 0 }

/**
 * A disk that runs one sync at a time. Writes that arrive meanwhile form the next batch (group commit). `storage` holds the
 * durable state. A crash loses the rest, or keeps a prefix of the batch being synced.
 *
 * A record tears in this order: term, vote and snapshot atomically, then each entry, then the commit index. The commit index is
 * last so that it never refers to missing or stale entries.
 */
export class SimDisk {
  #plan: DiskPlan
  readonly #random: Random
  readonly #faults: Random
  #storage = new MemoryStorage()
  #waiting: DiskWrite[] = []
  #syncing: DiskWrite[] = []

  constructor(plan: DiskPlan, random: Random, faults: Random) {
    this.#plan = plan
    this.#random = random
    this.#faults = faults
  }

  /** The durable state. Each crash replaces this object. */
  get storage(): MemoryStorage {
    return this.#storage
  }

  get hardState(): HardState {
    return this.#storage.initialState().hardState ?? emptyHardState
  }

  /** Switches to `plan` when the simulation stops injecting faults. */
  calm(plan: DiskPlan): void {
    this.#plan = plan
  }

  /** True when (index, term) would survive a crash, in the log or inside the snapshot. */
  covers(index: number, term: number): boolean {
    if (index > this.#storage.lastIndex()) return false
    return index < this.#storage.firstIndex() || this.#storage.term(index) === term
  }

  /** Queues a record. Returns the delay after which `finish` is due, or undefined when a sync is already under way. */
  write(record: DiskWrite): number | undefined {
    this.#waiting.push(record)
    return this.#begin()
  }

  /** Ends the sync under way: its records are durable. `nextDelay` is that of the following sync, if one begins. */
  finish(): { readonly durable: readonly DiskWrite[]; readonly nextDelay: number | undefined } {
    const durable = this.#syncing
    assert(durable.length > 0, 'a sync ends only after it began')
    this.#syncing = []
    for (const record of durable) this.writeNow(record)
    return { durable, nextDelay: this.#begin() }
  }

  /** Randomly decides whether the sync that is about to end fails. */
  isSyncFailing(): boolean {
    const { syncFailRate } = this.#plan
    return syncFailRate > 0 && this.#faults() < syncFailRate
  }

  /** Reports a failed sync as successful, although none of its records is durable. */
  finishInVain(): { readonly durable: readonly DiskWrite[]; readonly nextDelay: number | undefined } {
    const lost = this.#syncing
    this.#syncing = []
    return { durable: lost, nextDelay: this.#begin() }
  }

  /** Randomly picks damage to the log, or none. */
  damage(): Damage | undefined {
    const { latentRate, misdirectRate } = this.#plan
    const first = this.#storage.firstIndex()
    const size = this.#storage.lastIndex() - first + 1
    if (latentRate > 0 && size > 0 && this.#faults() < latentRate) {
      return { type: 'latent', index: first + randomBelow(this.#faults, size) }
    }
    if (misdirectRate > 0 && size > 1 && this.#faults() < misdirectRate) {
      const place = first + randomBelow(this.#faults, size - 1)
      return { type: 'misdirected', place, index: place + 1 + randomBelow(this.#faults, first + size - 1 - place) }
    }
    return undefined
  }

  /** Writes and syncs in one step, as a node with synchronous storage does. */
  writeNow(record: DiskWrite): void {
    this.#writeHead(record)
    if (record.entries.length > 0) this.#storage.append(record.entries)
  }

  /** Drops durable entries up to `index`; a snapshot must have them. */
  compact(index: number): void {
    if (index >= this.#storage.firstIndex()) this.#storage.compact(index)
  }

  /** Simulates power loss. Unsynced writes are lost, except for a prefix of the current batch if the write tears. */
  crash(found: (start: MemoryStorageStart) => MemoryStorageStart): void {
    if (this.#syncing.length > 0) this.tear(this.#syncing)
    this.#syncing = []
    this.#waiting = []
    this.rewrite(found)
  }

  /** Replaces the durable state with the result of `found`, which lets a test alter what the node finds at its restart. */
  rewrite(found: (start: MemoryStorageStart) => MemoryStorageStart): void {
    const snapshot = this.#storage.snapshot()
    const first = snapshot.index + 1
    const last = this.#storage.lastIndex()
    const entries = last < first ? [] : this.#storage.entries(first, last + 1, Number.POSITIVE_INFINITY)
    this.#storage = new MemoryStorage(found({ hardState: this.hardState, snapshot, entries }))
  }

  /**
   * Simulates a torn write: with probability `tornRate`, persists a random prefix of `records`. An atom is a part that is written
   * completely or not at all.
   */
  tear(records: readonly DiskWrite[]): void {
    if (this.#random() >= this.#plan.tornRate) return
    let atoms = 0
    for (const record of records) atoms += record.entries.length + 2
    let retained = randomBelow(this.#random, atoms + 1)
    for (const record of records) {
      if (retained === 0) return
      const { commit } = this.hardState
      this.#writeHead({ ...record, hardState: record.hardState && { ...record.hardState, commit } })
      const entries = record.entries.slice(0, retained - 1)
      this.#storage.append(entries)
      retained -= 1 + entries.length
      if (retained === 0) return
      if (record.hardState !== undefined) this.#storage.setHardState(record.hardState)
      retained--
    }
  }

  #begin(): number | undefined {
    if (this.#syncing.length > 0 || this.#waiting.length === 0) return undefined
    this.#syncing = this.#waiting
    this.#waiting = []
    const { syncMin, syncMean, stallRate } = this.#plan
    const delay = syncMin - Math.log(1 - this.#random()) * syncMean
    return stallRate > 0 && this.#faults() < stallRate ? delay + STALL_MIN + this.#faults() * STALL_SPAN : delay
  }

  #writeHead({ hardState, snapshot, mark }: DiskWrite): void {
    if (hardState !== undefined) this.#storage.setHardState(hardState)
    const snapshotIndex = this.#storage.snapshot().index
    if (snapshot !== undefined && snapshot.index > snapshotIndex) {
      this.#storage.applySnapshot(snapshot)
      this.#commitAtLeast(snapshot.index)
    }
    if (mark !== undefined && mark.index > snapshotIndex) {
      this.#storage.setSnapshot(mark)
      this.#commitAtLeast(mark.index)
    }
  }

  /** A node cannot start if its durable commit index is below its snapshot. */
  #commitAtLeast(index: number): void {
    const { term, vote, commit } = this.hardState
    if (commit < index) this.#storage.setHardState({ term, vote, commit: index })
  }
}
