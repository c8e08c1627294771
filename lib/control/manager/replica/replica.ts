/**
 * Opens a manager's replica of the cluster state. Raft replicates commands, the store applies them to its tables, and a layer
 * between the two encrypts (seals) the log and the snapshots.
 */
import { SkeinError } from '../../../base/errors.js'
import { LogSealing, RecordSealer, sealedExtraBytes } from '../../../protocol/security/index.js'
import { commandBytesMax } from '../../../protocol/store/command-codec.js'
import { Store } from '../../../protocol/store/store.js'
import { RaftRunner } from '../../../raft/runner/index.js'
import type { ManagerOptions } from '../options.js'
import { EncryptedMachine } from './encrypted-machine.js'
import { RaftLinks } from './raft-links.js'

export interface StoreReplica {
  readonly store: Store
  readonly raft: RaftRunner
  readonly links: RaftLinks
}

export type ReplicaOptions = Pick<
  ManagerOptions,
  | 'cluster'
  | 'dataKey'
  | 'raftId'
  | 'founding'
  | 'storage'
  | 'pool'
  | 'clock'
  | 'random'
  | 'tickMs'
  | 'electionTicks'
  | 'raftDir'
  | 'raftFiles'
> &
  Partial<Pick<ManagerOptions, 'logger'>>

/** @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE */
export async function openReplica(options: ReplicaOptions): Promise<StoreReplica> {
  const { cluster, dataKey, raftId, founding, storage, pool, clock, random, tickMs, electionTicks } = options
  const sealing = { cluster, dataKey }
  const log = new LogSealing(sealing)
  const links = new RaftLinks(raftId, pool)
  // The store proposes through the runner, and the runner applies to the store. Late binding breaks this cycle.
  const late: { raft?: RaftRunner } = {}
  const store = await Store.open({
    storage,
    clock,
    random,
    propose: (command, o) => {
      if (late.raft === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'raft is not open yet', { what: 'raft' })
      return o.more === undefined ? late.raft.propose(command, o) : late.raft.proposeRun(command, o.more, o)
    },
  })
  const raft = await RaftRunner.open({
    id: raftId,
    clusterId: cluster,
    dir: options.raftDir,
    ...(options.raftFiles && { files: options.raftFiles }),
    ...(founding && {
      bootstrap: {
        voters: founding.members.map((each) => each.raftId),
        votersOutgoing: [],
        learners: [],
        learnersNext: [],
        autoLeave: false,
      },
    }),
    stateMachine: new EncryptedMachine(store, log, new RecordSealer('snapshots', sealing)),
    entriesOf: (commands) => log.sealBatch(commands),
    deduplicates: true,
    transport: links,
    clock,
    random,
    tickMs,
    electionTicks,
    restsWhenIdle: true,
    waitsForStandby: true,
    // A restart replays the log before the JIT has warmed up, so snapshots are taken early. Under full load they are not, because
    // that would cost a fifth of the write throughput.
    snapshotEveryEntries: 50_000,
    snapshotEarlyEntries: 1_000,
    onSnapshotFailed: (error, raftId) => {
      if (raftId === undefined) options.logger?.warn({ error }, 'a Raft snapshot failed, so the log keeps growing')
      else options.logger?.warn({ error, raftId }, 'a Raft snapshot cannot be sent, so a manager stays behind')
    },
    maxEntryBytes: commandBytesMax + sealedExtraBytes,
  })
  late.raft = raft
  return { store, raft, links }
}
