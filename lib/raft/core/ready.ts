/**
 * The output of the Raft core. The core does no I/O, so it hands its caller (the runner) a `Ready` with everything to persist,
 * send and apply, as in etcd/raft.
 */
import type { Message } from './messages.js'
import type { Entry, HardState, ReadState, Snapshot, SoftState } from './state.js'

/**
 * The work that the runner must do next. With synchronous storage the order is: persist (hard state, snapshot and entries in one
 * write), send, apply, advance. With asynchronous storage, `messages` carries the same work as MsgStorageAppend and
 * MsgStorageApply. A MsgStorageAppend whose term, vote and commit are all 0 carries no hard state.
 */
export interface Ready {
  /** Set if the leader or this peer's role has changed. */
  readonly softState?: SoftState
  /** Set if term, vote or commit index has changed. Store it. */
  readonly hardState?: HardState
  /** The reads that have been confirmed. */
  readonly readStates: readonly ReadState[]
  /** Must be written to the log before the `messages` that depend on them are sent. */
  readonly entries: readonly Entry[]
  /** A leader's snapshot, to store and to restore the state machine from. */
  readonly snapshot?: Snapshot
  /** The entries to apply, in order. */
  readonly committedEntries: readonly Entry[]
  /** The messages to send. */
  readonly messages: readonly Message[]
  /** False if the write holds only what may be lost in a crash. */
  readonly mustSync: boolean
}
