import type { Message } from './messages.js'
import type { Entry, HardState, ReadState, Snapshot, SoftState } from './state.js'

/**
 * The work that the runner must do next. With synchronous storage the order is: persist (hard state, snapshot and entries in one
 * write), send, apply, advance. With asynchronous storage, `messages` carries the same work as MsgStorageAppend and
 * MsgStorageApply. A MsgStorageAppend whose term, vote and commit are all 0 carries no hard state.
 */
export interface Ready {
  readonly softState?: SoftState
  readonly hardState?: HardState
  readonly readStates: readonly ReadState[]
  /** Must be written to the log before the `messages` that depend on them are sent. */
  readonly entries: readonly Entry[]
  readonly snapshot?: Snapshot
  readonly committedEntries: readonly Entry[]
  readonly messages: readonly Message[]
  readonly mustSync: boolean
}
