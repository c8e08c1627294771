/**
 * Rebuilds a Raft peer's state from the batches in its write-ahead log, and validates new batches before they are written. The
 * hard state is the term, vote and commit index. A snapshot mark records that a snapshot took effect: `taken` locally, or
 * `installed` from the leader. Pure.
 */
import { assert } from '../../base/assert.js'
import type { Entry, HardState } from '../core/state.js'
import type { SnapshotMark, WalBatch } from './batch.js'

/**
 * The log's contents after replay. `entries` follow `snapshot` without a gap.
 * @advanced Use `Raft`, which manages its own log.
 */
export interface WalContents {
  /** Undefined only when nothing was ever written. */
  readonly hardState: HardState | undefined
  /** The newest snapshot that the log records. Undefined if there is none. */
  readonly snapshot: SnapshotMark | undefined
  /** The entries after the snapshot, in index order. */
  readonly entries: readonly Entry[]
}

/** Thrown by `contents` when the records are intact but inconsistent. */
export class ReplayError extends Error {
  override readonly name = 'ReplayError'
}

export class WalReplay {
  #hardState: HardState | undefined
  #snapshot: SnapshotMark | undefined
  /** Entries in order. After a gap, left by released segments, only the later entries are kept. */
  #entries: Entry[] = []

  apply({ snapshot, entries, hardState }: WalBatch): void {
    if (snapshot !== undefined) this.#mark(snapshot)
    if (entries !== undefined) this.#append(entries)
    if (hardState !== undefined) this.#hardState = mergeHardState(this.#hardState, hardState)
  }

  /** @throws {ReplayError} with a message for the operator, when entries are missing or the states contradict each other */
  contents(): WalContents {
    const base = this.#snapshot?.index ?? 0
    const entries = this.#entries.filter((entry) => entry.index > base)
    const first = entries[0]
    if (first !== undefined && first.index !== base + 1) {
      throw new ReplayError(`entries ${base + 1} to ${first.index - 1} are missing from the log`)
    }
    const last = entries.at(-1)?.index ?? base
    const commit = this.#hardState?.commit ?? 0
    if (commit > last) throw new ReplayError(`entries ${last + 1} to ${commit} were committed and are missing from the log`)
    if (commit < base) throw new ReplayError(`the snapshot at ${base} is ahead of the commit index ${commit}`)
    return { hardState: this.#hardState, snapshot: this.#snapshot, entries }
  }

  #mark(mark: SnapshotMark): void {
    this.#snapshot = mark
    this.#entries = mark.kind === 'installed' ? [] : this.#entries.filter((entry) => entry.index > mark.index)
  }

  #append(entries: readonly Entry[]): void {
    const first = entries[0]?.index
    if (first === undefined) return
    // New entries overwrite those from their first index on, as when a new leader replaces uncommitted entries.
    const retained = first - (this.#entries[0]?.index ?? first)
    if (retained < 0 || retained > this.#entries.length) {
      this.#entries = [...entries]
      return
    }
    this.#entries.length = retained
    for (const entry of entries) this.#entries.push(entry)
  }
}

/** The log state needed to validate appends and to start the next segment. */
export class WalHead {
  hardState: HardState | undefined
  snapshot: SnapshotMark | undefined
  lastIndex = 0

  /**
   * Asserts that the batch may follow the current state, and updates the state with it.
   * @throws {SkeinBug}
   */
  advance({ snapshot, entries = [], hardState }: WalBatch): void {
    if (snapshot !== undefined) {
      assert(snapshot.index >= (this.snapshot?.index ?? 0), 'snapshots only move forward')
      assert(snapshot.kind === 'installed' || snapshot.index <= this.lastIndex, 'a snapshot is taken of entries in the log')
      this.snapshot = snapshot
      if (snapshot.kind === 'installed') this.lastIndex = snapshot.index
    }
    const [first, last] = [entries[0], entries.at(-1)]
    if (first !== undefined && last !== undefined) {
      assert(first.index <= this.lastIndex + 1, 'entries follow the log without a gap')
      assert(first.index > (this.snapshot?.index ?? 0), 'what a snapshot covers is never rewritten')
      this.lastIndex = last.index
    }
    if (hardState !== undefined) {
      assert(hardState.term >= (this.hardState?.term ?? 0), 'terms never fall')
      this.hardState = mergeHardState(this.hardState, hardState)
    }
    // Rule: the durable commit index is never behind a durable snapshot, or a restart would apply beyond it.
    const [commit, marked] = [this.hardState?.commit ?? 0, this.snapshot?.index ?? 0]
    assert(commit >= marked, 'the commit index is never behind the snapshot')
    assert(commit <= this.lastIndex, 'what is committed is in the log')
  }

  /**
   * The state that opens a new segment (log file), so that older segments can be deleted. The mark is repeated as `taken`,
   * because replaying `installed` would discard the entries written since.
   */
  carry(): WalBatch {
    return {
      ...(this.snapshot !== undefined && { snapshot: { ...this.snapshot, kind: 'taken' } as const }),
      ...(this.hardState !== undefined && { hardState: this.hardState }),
    }
  }
}

/** Takes the later state but never lowers the commit index, because a queued batch may carry an older index. */
function mergeHardState(old: HardState | undefined, next: HardState): HardState {
  return { term: next.term, vote: next.vote, commit: Math.max(next.commit, old?.commit ?? 0) }
}
