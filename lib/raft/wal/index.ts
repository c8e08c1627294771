/**
 * raft/wal: durable storage for one raft peer's entries, term, vote, commit index and snapshots.
 *
 * May import: base, wire, storage, raft/core. Must never know: peers, elections, what the entries mean.
 * Source: Ongaro 2014 §3.8, §5, §11.7.3; torn-write rules after etcd's WAL; one batch in flight after raft-wal.
 * @module
 */
export type { SnapshotMark, SnapshotMeta, WalBatch } from './batch.js'
export {
  confStateMaxBytes,
  entriesMaxBytes,
  packConfState,
  packEntries,
  readTuple,
  unpackConfState,
  unpackEntries,
  unpackRaftId,
} from './entry-codec.js'
export { nodeFiles, type WalFile, type WalFiles } from './files.js'
export { inspectLog, type LogItem, type LogReport, listLog, readLog, type WalDamage } from './inspect.js'
export { lockDir, lockName } from './lock.js'
export { MemoryFiles } from './memory-files.js'
export { Packer, scalarMaxBytes, Unpacker } from './msgpack.js'
export type { PartialSnapshot } from './partial-snapshot.js'
export { RaftDisk, type RaftDiskOpened, type RaftDiskOptions } from './raft-disk.js'
export { corruptFileError, type Repair } from './recover.js'
export type { WalContents } from './replay.js'
export type { SnapshotDigest, SnapshotId, SnapshotReader } from './snapshot-reader.js'
export { SnapshotStore } from './snapshots.js'
export type { WalMetrics } from './wal.js'
