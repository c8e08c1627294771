/**
 * `skein/raft/core`: the Raft algorithm as a synchronous state machine without I/O. Start with `RawNode` and `MemoryStorage`. It
 * also runs in browsers.
 * @module
 */

export { decodeConfChange, encodeConfChange, isConfChange } from '../raft/core/conf-change.js'
export { ENTRY_OVERHEAD_BYTES, entriesSizeBytes, entrySizeBytes, limitSize, payloadSizeBytes } from '../raft/core/entries.js'
export {
  type DropReason,
  ErrCompacted,
  ErrSnapOutOfDate,
  ErrSnapshotTemporarilyUnavailable,
  ErrStepLocalMsg,
  ErrStepPeerNotFound,
  ErrUnavailable,
  isRaftError,
  proposalDropped,
  RaftError,
  type RaftErrorCode,
} from '../raft/core/errors.js'
export { checkInvariants } from '../raft/core/invariants.js'
export type { Moment } from '../raft/core/lease.js'
export { MemoryStorage, type MemoryStorageStart } from '../raft/core/memory-storage.js'
export { decodeMessage, encodeMessage } from '../raft/core/message-text.js'
export {
  isLocalType,
  isResponseType,
  isStorageThread,
  type Message,
  type MessageFields,
  type MessageType,
  makeMessage,
} from '../raft/core/messages.js'
export { type RaftOptions, type ResolvedRaftOptions, resolveRaftOptions } from '../raft/core/options.js'
export type { ProgressState } from '../raft/core/progress.js'
export { RawNode } from '../raft/core/raw-node.js'
export { beatOf } from '../raft/core/reads.js'
export type { Ready } from '../raft/core/ready.js'
export {
  APPEND_THREAD,
  APPLY_THREAD,
  type ConfChange,
  type ConfChangeSingle,
  type ConfState,
  type Entry,
  type EntryType,
  type HardState,
  NONE,
  type RaftId,
  type RaftState,
  type ReadState,
  type Snapshot,
  type SoftState,
  type Storage,
} from '../raft/core/state.js'
export type { BasicStatus, ProgressStatus, RaftStatus } from '../raft/core/status.js'
export { Succession, type SuccessionCore } from '../raft/core/succession.js'
