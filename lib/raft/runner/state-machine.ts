import type { AnySnapshot, SnapshotChunks } from '../../base/machines/snapshot-chunks.js'
import { dismissPromise, warnOfFailure, warnProcess } from '../../base/user-code.js'

/**
 * The deterministic state machine to which every peer applies the same entries in the same order. Entries are opaque to the
 * runner.
 */
export interface StateMachine<Snapshot extends AnySnapshot = SnapshotChunks> {
  /** Index of the last entry already reflected when the machine was opened from its own disk; 0 when new. Entries up to it are not applied again. */
  readonly appliedIndex: number
  /**
   * An index that the machine had applied before the restart, or 0 if unknown. If set, all entries known to be committed are
   * applied during `open`. Otherwise applying begins at `start`.
   */
  readonly reachedIndex?: number | undefined
  /** True while the next entry may depend on an applied entry. A snapshot would drop that entry, so it waits. @internal */
  readonly isMidBatch?: boolean
  /**
   * Called once per committed entry with data, in order. Must be synchronous and deterministic. The result goes to the local
   * proposer. Throwing stops this peer, because other peers may have applied the entry.
   * @param data A view into memory shared with other entries. Copy it to keep it, and never modify it.
   */
  apply(data: Uint8Array, at: EntryPosition): unknown
  /** Called after each batch of entries (also of entries without data), so that the machine can persist and notify. */
  applied(index: number): void
  /**
   * Returns the state as chunks of under 64 MiB. An array or a generator is read at once. For a promise or an `async *snapshot`, no
   * command is applied until it has finished, within a minute. Any other async iterable is read while `apply` goes on, so it must
   * have captured the state before it is returned.
   */
  snapshot(): Snapshot
  /** Replaces the whole state by that of a snapshot at `at.index`. */
  restore(chunks: AsyncIterable<Uint8Array>, at: EntryPosition): Promise<void>
  /** If present, it restores a snapshot from the leader in place of `restore`, and may read it several times. @internal */
  install?(read: () => AsyncIterable<Uint8Array>, at: EntryPosition): Promise<void>
}

/** The index and term that identify one entry of the log. */
export interface EntryPosition {
  /** The position in the log. */
  readonly index: number
  /** The term of the leader that created the entry. */
  readonly term: number
}

const asyncMachines = new WeakSet<object>()
const applyRejected = (error: unknown): void => warnOfFailure('stateMachine.apply', error)

/** A promise only causes a warning, because a machine that changes its state before its first `await` works. @internal */
export function applyTo(machine: StateMachine<AnySnapshot>, data: Uint8Array, at: EntryPosition): unknown {
  const result = machine.apply(data, at)
  // `dismissPromise` returns whether the result is a promise, and if so sends its rejection to `applyRejected`. Warn once per
  // machine.
  if (dismissPromise(result, applyRejected) && !asyncMachines.has(machine)) {
    asyncMachines.add(machine)
    warnProcess(
      'stateMachine.apply returned a promise, which Raft does not await. If it changes the state after an await, confirmed commands can be lost and the members can diverge. Make apply synchronous',
    )
  }
  return result
}
