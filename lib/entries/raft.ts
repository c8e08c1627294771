/**
 * `skein/raft`: a Raft library that can be used without the rest of skein. Most users need only `Raft`, with a `StateMachine`
 * and a `RaftTransport`.
 * @module
 */

export type { Clock } from '../base/clock.js'
export type { AnySnapshot, SnapshotChunks } from '../base/machines/snapshot-chunks.js'
export type { Random } from '../base/random.js'
export type { RaftLane } from '../base/wire/channels.js'
export type { AutopilotOptions, AutopilotPlan, AutopilotStep, Waiting } from '../raft/autopilot/index.js'
export {
  APPEND_THREAD,
  APPLY_THREAD,
  type BasicStatus,
  type ConfChange,
  type ConfChangeSingle,
  type ConfState,
  type DropReason,
  decodeConfChange,
  type Entry,
  type EntryType,
  type HardState,
  isRaftError,
  MemoryStorage,
  type MemoryStorageStart,
  type Message,
  type MessageType,
  type Moment,
  NONE,
  type ProgressState,
  type ProgressStatus,
  RaftError,
  type RaftErrorCode,
  type RaftId,
  type RaftOptions,
  type RaftState,
  type RaftStatus,
  RawNode,
  type ReadState,
  type Ready,
  type Snapshot,
  type SoftState,
  type Storage,
} from '../raft/core/index.js'
export { type ApplyOptions, Raft, type RaftPeerOptions, type RaftPeerStatus, type ReadOptions } from '../raft/raft.js'
export { planRecovery, type RecoveryOptions, type RecoveryPlan, recoverRaft } from '../raft/recovery.js'
export {
  type EntryPosition,
  type ProposeOptions,
  type QuorumStatus,
  type RaftEvent,
  type RaftRole,
  RaftRunner,
  type RaftRunnerMetrics,
  type RaftRunnerOptions,
  type RaftRunnerStatus,
  type RaftTransport,
  type SnapshotTransfer,
  type StateMachine as RunnerStateMachine,
  type Summary,
  type WaitOptions,
} from '../raft/runner/index.js'
export type { ConfirmOptions } from '../raft/runner/requests/proposals.js'
export type { StateMachine } from '../raft/typed-machine.js'
export {
  nodeFiles,
  RaftDisk,
  type RaftDiskOpened,
  type RaftDiskOptions,
  type Repair,
  type SnapshotMark,
  type SnapshotMeta,
  type WalBatch,
  type WalContents,
  type WalFile,
  type WalFiles,
  type WalMetrics,
} from '../raft/wal/index.js'
export type { SnapshotDigest, SnapshotId } from '../raft/wal/snapshot-reader.js'
export type { WalOptions } from '../raft/wal/wal.js'
