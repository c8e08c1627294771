/**
 * Raft's write-ahead log and snapshot files. They store one peer's entries, term, vote and commit index durably, so that a
 * restarted peer still has everything that it acknowledged. The log consists of checksummed records in segment files. At startup,
 * an incomplete last write is truncated, and other damage is reported as corruption.
 * Source: Ongaro 2014 §3.8, §5, §11.7.3; torn-write rules after etcd's WAL; one batch in flight after raft-wal.
 *
 * May import: base, wire, storage, raft/core. Must never know: peers, elections, what the entries mean.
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
