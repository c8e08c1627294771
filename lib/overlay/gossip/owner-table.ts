/**
 * Holds a node's gossip rows for one scope (a separately replicated set of rows), in one keyspace for each owner, the node that
 * wrote them. An owner can be hidden, which keeps its rows but does not show them, or dropped, which deletes its rows and refuses
 * new ones up to an epoch. An owner's epoch rises when it restarts.
 *
 * Nodes compare their state by digests, which list a summary of each owner's epoch and versions. A digest's range is all owners,
 * the listed ones, or those whose ids hash into certain buckets.
 */
import { bucketCount, bucketHashes, bucketOf, fingerprintOf } from './buckets.js'
import { emptySummary, Keyspace, type KeyspaceSummary, type RowChange } from './keyspace.js'
import type { DigestRange, OwnerSummary } from './messages.js'

/** The refused epoch of an owner that is banned permanently. */
export const bannedEpoch = Number.MAX_SAFE_INTEGER

export class OwnerTable {
  /** The rows this process writes. */
  readonly own: Keyspace
  readonly #owners = new Map<string, Keyspace>()
  /** Owners dropped, with the last epoch that is refused. */
  readonly #rejectedEpochs = new Map<string, number>()
  /** When `expireRejected` first saw each dropped owner. */
  readonly #rejectedSinceMs = new Map<string, number>()
  /** Permanently banned owners. Digests omit them, because other nodes learn of a ban from the same source as this node. */
  readonly #banned = new Set<string>()
  readonly #hiddenSinceMs = new Map<string, number>()
  #changes: RowChange[] = []

  constructor(self: string, epoch: number) {
    this.own = this.open(self, epoch)
  }

  /** The length of a full digest: stored owners plus temporarily refused owners. */
  get size(): number {
    return this.#owners.size + this.#rejectedEpochs.size
  }

  /** Owners stored. */
  get ownerCount(): number {
    return this.#owners.size
  }

  get(owner: string): Keyspace | undefined {
    return this.#owners.get(owner)
  }

  /** Creates the empty keyspace that stores an owner's rows. */
  open(owner: string, epoch: number): Keyspace {
    const keyspace = new Keyspace(owner, epoch, (change) => {
      if (!this.#hiddenSinceMs.has(owner)) this.#changes.push(change)
    })
    this.#owners.set(owner, keyspace)
    return keyspace
  }

  /** Visible changes since the last call, in order. */
  takeChanges(): readonly RowChange[] {
    const changes = this.#changes
    this.#changes = []
    return changes
  }

  /** All stored owners, this node first. Returns a copy, so callers may drop owners while iterating. */
  owners(): readonly string[] {
    return [...this.#owners.keys()]
  }

  isHidden(owner: string): boolean {
    return this.#hiddenSinceMs.has(owner)
  }

  /** Hides an owner's rows. If they are already hidden, the earlier time applies. */
  hide(owner: string, sinceMs: number): void {
    const wasMs = this.#hiddenSinceMs.get(owner)
    this.#hiddenSinceMs.set(owner, Math.min(sinceMs, wasMs ?? sinceMs))
    if (wasMs !== undefined) return
    for (const { table, key, value } of this.#owners.get(owner)?.rows() ?? [])
      this.#changes.push({ owner, table, key, prev: value, next: undefined })
  }

  reveal(owner: string): void {
    if (!this.#hiddenSinceMs.delete(owner)) return
    for (const { table, key, value } of this.#owners.get(owner)?.rows() ?? [])
      this.#changes.push({ owner, table, key, prev: undefined, next: value })
  }

  /** Owners that have been hidden for at least `ms`. */
  hiddenFor(ms: number, nowMs: number): readonly string[] {
    return [...this.#hiddenSinceMs].filter(([, sinceMs]) => nowMs - sinceMs >= ms).map(([owner]) => owner)
  }

  forget(owner: string): void {
    this.#owners.get(owner)?.clear()
    this.#owners.delete(owner)
    this.#hiddenSinceMs.delete(owner)
  }

  /** Forgets an owner, and refuses it up to this epoch. */
  drop(owner: string, rejectedEpoch: number): void {
    this.forget(owner)
    if (rejectedEpoch === bannedEpoch) {
      this.#banned.add(owner)
      this.#rejectedEpochs.delete(owner)
    } else this.#rejectedEpochs.set(owner, Math.max(rejectedEpoch, this.#rejectedEpochs.get(owner) ?? 0))
  }

  /** Forgets owners that have been refused for `ms`. Call periodically, or the list grows for as long as the process runs. */
  expireRejected(ms: number, nowMs: number): void {
    for (const owner of this.#rejectedEpochs.keys()) {
      const sinceMs = this.#rejectedSinceMs.get(owner) ?? nowMs
      this.#rejectedSinceMs.set(owner, sinceMs)
      if (nowMs - sinceMs >= ms) this.#rejectedEpochs.delete(owner)
    }
    for (const owner of this.#rejectedSinceMs.keys()) if (!this.#rejectedEpochs.has(owner)) this.#rejectedSinceMs.delete(owner)
  }

  /** Forgets a ban once the cluster no longer lists the owner as removed. The id is never reused. */
  pardon(owner: string): void {
    this.#banned.delete(owner)
  }

  /** The last epoch of this owner that is refused. */
  rejectedEpoch(owner: string): number | undefined {
    return this.#banned.has(owner) ? bannedEpoch : this.#rejectedEpochs.get(owner)
  }

  /** Accepts the owner's updates again, unless the owner is banned. */
  readmit(owner: string): void {
    this.#rejectedEpochs.delete(owner)
  }

  /** The summary to report for an owner. Refused owners get the highest version, so that no peer resends their rows. */
  standOf(owner: string): KeyspaceSummary {
    const epoch = this.rejectedEpoch(owner)
    if (epoch !== undefined) return { epoch, gc: bannedEpoch, max: bannedEpoch }
    return this.#owners.get(owner)?.summary ?? emptySummary
  }

  /** The keyspaces in a range, the local keyspace first. A listed range follows the order of `listed` instead. */
  *inRange(range: DigestRange, listed: ReadonlyMap<string, KeyspaceSummary>): Generator<Keyspace, void> {
    if (range.of !== 'listed') {
      const isInRange = membership(range)
      for (const [owner, keyspace] of this.#owners) if (isInRange(owner)) yield keyspace
      return
    }
    for (const owner of listed.keys()) {
      const keyspace = this.#owners.get(owner)
      if (keyspace !== undefined) yield keyspace
    }
  }

  /** The local summaries for a range. A listed range yields only this node's own summary. */
  *summaries(range: DigestRange): Generator<OwnerSummary, void> {
    for (const { owner, summary } of this.inRange(range, new Map([[this.own.owner, emptySummary]]))) yield { owner, ...summary }
    if (range.of === 'listed') return
    const isInRange = membership(range)
    for (const owner of this.#rejectedEpochs.keys()) if (isInRange(owner)) yield { owner, ...this.standOf(owner) }
  }

  /** The number of digest entries in each bucket. */
  bucketSizes(): Uint32Array {
    const sizes = new Uint32Array(bucketCount)
    for (const owners of [this.#owners, this.#rejectedEpochs]) {
      for (const owner of owners.keys()) {
        const bucket = bucketOf(owner)
        sizes[bucket] = (sizes[bucket] ?? 0) + 1
      }
    }
    return sizes
  }

  /**
   * A hash of the visible owners, which collides with probability 2^-64. Refused owners are excluded because newer nodes never
   * knew them. Hidden owners are excluded because each node drops them at a different time.
   */
  fingerprint(): Uint8Array {
    return fingerprintOf(this.#visible())
  }

  /** Like `fingerprint`, with one hash per bucket. */
  bucketHashes(): Uint8Array {
    return bucketHashes(this.#visible())
  }

  *#visible(): Generator<Keyspace, void> {
    for (const [owner, keyspace] of this.#owners) if (!this.isHidden(owner)) yield keyspace
  }
}

/** Returns a membership test for an `all` or `buckets` range. */
function membership(range: DigestRange): (owner: string) => boolean {
  const buckets = new Set(range.of === 'buckets' ? range.buckets : [])
  return (owner) => range.of === 'all' || buckets.has(bucketOf(owner))
}
