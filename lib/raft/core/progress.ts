/**
 * The Raft leader's replication state for each follower: how much of the log it has, what to send next, and the flow control that
 * limits unacknowledged appends.
 */
import { assert } from '../../base/assert.js'
import type { RaftId } from './state.js'

/**
 * How the leader replicates to a follower (diagram in contributing/internals/raft.md).
 * - probe: the match index is unknown, so the leader sends one append per heartbeat or response.
 * - replicate: the logs match, so the leader pipelines appends.
 * - snapshot: the needed entries are compacted, so the leader sends no appends until the snapshot has arrived.
 */
export type ProgressState = 'StateProbe' | 'StateReplicate' | 'StateSnapshot'

/** Limits on the appends in flight to one follower. */
export interface InflightLimits {
  readonly maxMessages: number
  readonly maxBytes: number
}

/** The appends in flight to one follower. A growing ring buffer holds the last index and size of each, oldest first. */
export class Inflights {
  readonly #limits: InflightLimits
  #indexes: number[] = []
  #sizes: number[] = []
  #start = 0
  #count = 0
  #bytes = 0

  constructor(limits: InflightLimits) {
    this.#limits = limits
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  /** True once either limit is reached. The last message may exceed the byte limit, so that a large message can still be sent. */
  get full(): boolean {
    return this.#count >= this.#limits.maxMessages || this.#bytes >= this.#limits.maxBytes
  }

  add(lastIndex: number, sizeBytes: number): void {
    assert(!this.full, 'nothing is added to a full window')
    if (this.#count === this.#indexes.length) this.#grow()
    const at = (this.#start + this.#count) % this.#indexes.length
    this.#indexes[at] = lastIndex
    this.#sizes[at] = sizeBytes
    this.#count++
    this.#bytes += sizeBytes
  }

  /** Forgets every message whose last index is at most `index`: they have all arrived. */
  freeUpTo(index: number): void {
    while (this.#count > 0 && this.#indexes[this.#start]! <= index) {
      this.#bytes -= this.#sizes[this.#start]!
      this.#start = (this.#start + 1) % this.#indexes.length
      this.#count--
    }
  }

  reset(): void {
    this.#start = 0
    this.#count = 0
    this.#bytes = 0
  }

  #grow(): void {
    const capacity = Math.min(Math.max(8, this.#indexes.length * 2), this.#limits.maxMessages)
    const indexes = new Array<number>(capacity).fill(0)
    const sizes = new Array<number>(capacity).fill(0)
    for (let i = 0; i < this.#count; i++) {
      const from = (this.#start + i) % this.#indexes.length
      indexes[i] = this.#indexes[from]!
      sizes[i] = this.#sizes[from]!
    }
    this.#indexes = indexes
    this.#sizes = sizes
    this.#start = 0
  }
}

/** One peer as the leader sees it. Always match < next. */
export class Progress {
  readonly id: RaftId
  readonly inflights: Inflights
  isLearner: boolean
  /** Highest index known to be durable on the peer. */
  match = 0
  /** Index of the next entry to send. */
  next: number
  /** Highest commit index sent to this peer. Lowered when the message may have been lost. */
  sentCommit = 0
  state: ProgressState = 'StateProbe'
  /** Index of the snapshot in flight; 0 outside StateSnapshot. */
  pendingSnapshot = 0
  /** Whether the peer has responded since the last quorum check. */
  recentActive = false
  /** Waiting for a response or a heartbeat before the next append. */
  appendPaused = false

  constructor(id: RaftId, next: number, isLearner: boolean, limits: InflightLimits) {
    this.id = id
    this.next = next
    this.isLearner = isLearner
    this.inflights = new Inflights(limits)
  }

  /** Resets to the state at the start of a term, when the leader knows only its own log. */
  reset(match: number, next: number): void {
    this.#enter('StateProbe')
    this.match = match
    this.next = next
    this.sentCommit = 0
    this.recentActive = false
  }

  becomeProbe(): void {
    // A snapshot that was sent has probably been restored, so probe after it instead of at the old match index.
    const next = this.state === 'StateSnapshot' ? Math.max(this.match, this.pendingSnapshot) + 1 : this.match + 1
    this.#enter('StateProbe')
    this.next = next
    this.#lowerSentCommit()
  }

  becomeReplicate(): void {
    this.#enter('StateReplicate')
    this.next = this.match + 1
  }

  becomeSnapshot(snapshotIndex: number): void {
    this.#enter('StateSnapshot')
    this.pendingSnapshot = snapshotIndex
    this.next = snapshotIndex + 1
    this.sentCommit = snapshotIndex
  }

  /** Returns to probing from the match index after a snapshot transfer failed. */
  abortSnapshot(): void {
    this.pendingSnapshot = 0
    this.becomeProbe()
  }

  /** Records an append message of `count` entries just sent. */
  sentEntries(count: number, sizeBytes: number): void {
    assert(this.state !== 'StateSnapshot', 'nothing is appended while a snapshot is under way')
    if (this.state === 'StateProbe') {
      if (count > 0) this.appendPaused = true
      return
    }
    if (count > 0) {
      this.next += count
      this.inflights.add(this.next - 1, sizeBytes)
    }
    // At a full window even an empty append is a probe: the next one waits for a heartbeat.
    this.appendPaused = this.inflights.full
  }

  /** True if sending `commit` could advance the follower's commit index beyond what earlier messages allow. */
  canBumpCommit(commit: number): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1
  }

  /** Records that the follower has all entries up to `index`. Returns false if that was already known. */
  maybeUpdate(index: number): boolean {
    if (index <= this.match) return false
    this.match = index
    this.next = Math.max(this.next, index + 1)
    this.appendPaused = false
    return true
  }

  /**
   * Lowers `next` after the follower rejected the append following index `rejected`. `matchHint` is where the follower thinks the
   * logs may match. Returns false if the rejection is stale.
   */
  maybeDecreaseTo(rejected: number, matchHint: number): boolean {
    if (this.state === 'StateReplicate') {
      if (rejected <= this.match) return false
      this.next = this.match + 1
    } else {
      // Probes are sent one at a time, so a response to any earlier probe is stale.
      if (this.next - 1 !== rejected) return false
      this.next = Math.max(Math.min(rejected, matchHint + 1), this.match + 1)
      this.appendPaused = false
    }
    this.#lowerSentCommit()
    return true
  }

  get paused(): boolean {
    return this.state === 'StateSnapshot' || this.appendPaused
  }

  #enter(state: ProgressState): void {
    this.state = state
    this.appendPaused = false
    this.pendingSnapshot = 0
    this.inflights.reset()
  }

  #lowerSentCommit(): void {
    this.sentCommit = Math.min(this.sentCommit, this.next - 1)
  }
}
