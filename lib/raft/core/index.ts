/**
 * The Raft algorithm as a synchronous state machine without I/O, so that it can be tested deterministically. It turns ticks,
 * messages and proposals into what the caller must write, send and apply. Published as `skein/raft/core`, which also runs in
 * browsers, so do not use Node's modules or globals here.
 * Source: Ongaro 2014 §3, §4, §5.1, §6.2, §6.4, §9.6; message flow and flow control after etcd/raft.
 *
 * May import: base. Must never know: sockets, disks, timers, promises, encodings of messages, what the entries mean.
 * @module
 */

export { decodeConfChange, encodeConfChange, isConfChange } from './conf-change.js'
export { entriesSizeBytes, entrySizeBytes, limitSize } from './entries.js'
export {
  type DropReason,
  ErrCompacted,
  ErrSnapshotTemporarilyUnavailable,
  ErrUnavailable,
  isRaftError,
  RaftError,
  type RaftErrorCode,
} from './errors.js'
export { checkInvariants } from './invariants.js'
export type { Moment } from './lease.js'
export { MemoryStorage, type MemoryStorageStart } from './memory-storage.js'
export { isLocalType, type Message, type MessageFields, type MessageType, makeMessage } from './messages.js'
export { type RaftOptions, resolveRaftOptions } from './options.js'
export type { ProgressState } from './progress.js'
export { RawNode } from './raw-node.js'
export { beatOf, type ReadWitness } from './reads.js'
export type { Ready } from './ready.js'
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
} from './state.js'
export type { BasicStatus, ProgressStatus, RaftStatus } from './status.js'
export { Succession, type SuccessionCore } from './succession.js'
