import { RecordSealer, type RecordSealing } from '../../../protocol/security/index.js'
import { snapshotChunks } from '../../../protocol/store/snapshot.js'
import type { Tables } from '../../../protocol/store/tables.js'
import type { RaftId } from '../../../raft/runner/index.js'
import { RaftDisk, type WalFiles } from '../../../raft/wal/index.js'
import { sealEach } from './encrypted-machine.js'

export interface FirstLogOptions {
  /** Must be empty or not exist yet. */
  readonly dir: string
  /** The disk, for simulations. */
  readonly files?: WalFiles
  readonly raftId: RaftId
  readonly sealing: RecordSealing
}

/**
 * Creates the log of a single-member Raft group. The tables become its first snapshot, with their version as the index.
 * @throws {SkeinError} ERR_SKEIN_STORAGE, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_DIR_IN_USE
 */
export async function writeFirstLog(tables: Tables, { raftId, sealing, ...location }: FirstLogOptions): Promise<void> {
  const [index, term] = [tables.version, 1]
  const confState = { voters: [raftId], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
  const { disk } = await RaftDisk.open({ ...location, clusterId: sealing.cluster, nodeId: raftId })
  try {
    await disk.saveSnapshot({ index, term, confState }, sealEach(snapshotChunks(tables), new RecordSealer('snapshots', sealing)))
    await disk.append([{ snapshot: { kind: 'installed', index, term, confState }, hardState: { term, vote: 0, commit: index } }])
  } finally {
    await disk.close()
  }
}
