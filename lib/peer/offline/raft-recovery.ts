/**
 * Recovers a stopped manager after the other managers are permanently lost. Updates Raft membership and node records together.
 */
import { SkeinError } from '../../base/errors.js'
import { makeId } from '../../base/ids.js'
import { systemClock, systemRandom } from '../../base/system.js'
import { tablesOfLog } from '../../control/manager/replica/tables-of-log.js'
import { LogSealing, type RecordSealing } from '../../protocol/security/index.js'
import { encodeCommand } from '../../protocol/store/command-codec.js'
import { planRecovery, type RecoveryPlan, recoverRaft } from '../../raft/recovery.js'
import { listLog } from '../../raft/wal/index.js'
import { readIdentity, type StoredIdentity, stateDirAt } from '../directory/state-dir.js'
import { dirSealing } from './dir-sealing.js'
import { type DumpLine, linesOf, logOpener, whileStopped } from './inspect-raft.js'

export interface LostManager {
  readonly node: string
  readonly name: string
  readonly address: string
  readonly raftId: number | undefined
}

export interface RaftDirRecovery extends Omit<RecoveryPlan, 'entries'> {
  /** The surviving node; undefined for a directory of standalone skein/raft. */
  readonly node: string | undefined
  /** The managers whose records are removed. */
  readonly managers: readonly LostManager[]
  /** Entries that were not known to be committed and that the recovery commits. */
  readonly becomesCommitted: readonly DumpLine[]
  readonly state: 'planned' | 'done'
}

export interface RecoverOptions {
  /** Needed if the directory's keys are encrypted. */
  readonly passphrase?: string | undefined
}

/**
 * What a recovery of the manager under `path` would do; changes nothing.
 * @throws {SkeinError} as `recoverRaftDir`
 */
export function planRaftDirRecovery(path: string, options: RecoverOptions = {}): Promise<RaftDirRecovery> {
  return recovery(path, options, 'planned')
}

/**
 * Makes the stopped manager under `path` the only one of its cluster; services, keys and workers stay. The other managers are
 * removed for ever: one that is started again is refused with ERR_SKEIN_REMOVED.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (no log there), ERR_SKEIN_DIR_IN_USE (the peer runs), ERR_SKEIN_CORRUPT (file, offset,
 *   remedy), ERR_SKEIN_PRECONDITION (nothing to recover), ERR_SKEIN_OTHER_CLUSTER (the log is not of this peer), ERR_SKEIN_STORAGE,
 *   ERR_SKEIN_LOCKED (its keys are sealed: the passphrase is missing or wrong)
 */
export function recoverRaftDir(path: string, options: RecoverOptions = {}): Promise<RaftDirRecovery> {
  return recovery(path, options, 'done')
}

function recovery(path: string, { passphrase }: RecoverOptions, state: RaftDirRecovery['state']): Promise<RaftDirRecovery> {
  return whileStopped(path, async ({ raftDir: dir, releaseLog }) => {
    const identity = await readIdentity(stateDirAt(path))
    // Require the keys now: the manager could not restart without them anyway.
    const sealing = await dirSealing(path, passphrase)
    const options = { commands: identity === undefined ? [] : [keepOnly(identity, sealing)] }
    const { entries: _, ...plan } = await planRecovery(dir, options)
    if (identity !== undefined) rejectForeign(dir, identity, plan)
    const log = (await listLog(dir)).filter((item) => item.type === 'entry' && !item.replaced)
    const becomesCommitted = linesOf(
      log,
      (item) => item.type === 'entry' && item.entry.index > plan.commitIndex,
      logOpener(sealing),
    )
    const managers = identity === undefined || sealing === undefined ? [] : await otherManagersIn(dir, identity.node, sealing)
    if (state === 'done') {
      await releaseLog()
      await recoverRaft(dir, options)
    }
    return { ...plan, node: identity?.node, managers, becomesCommitted, state }
  })
}

/** The command that removes the lost managers' records. Otherwise the next leader would add them back to Raft. */
function keepOnly({ node }: StoredIdentity, sealing: RecordSealing | undefined): Uint8Array {
  const requestId = `recover-${makeId(systemRandom)}`
  const ops = [{ op: 'cluster.recover', keep: node }] as const
  const command = encodeCommand({ requestId, atMs: systemClock.wallMs(), by: node, ops })
  return sealing === undefined ? command : new LogSealing(sealing).seal(command)
}

function rejectForeign(dir: string, { cluster, raftId }: StoredIdentity, plan: Pick<RecoveryPlan, 'clusterId' | 'id'>): void {
  if (plan.clusterId === cluster && plan.id === raftId) return
  const [theirs, ours] = [`${plan.clusterId}/${plan.id}`, `${cluster}/${raftId ?? 'none'}`]
  throw new SkeinError(
    'ERR_SKEIN_OTHER_CLUSTER',
    `${dir}: the log belongs to ${theirs} (cluster/raft id), the directory to ${ours}; put the files back where they came from`,
    { ours, theirs, reason: 'directory' },
  )
}

async function otherManagersIn(raftDir: string, self: string, sealing: RecordSealing): Promise<readonly LostManager[]> {
  const tables = await tablesOfLog(raftDir, { sealing, clock: systemClock, random: systemRandom })
  return [...tables.nodes()].flatMap(({ id: node, name, role, address, raftId }) =>
    role === 'manager' && node !== self ? [{ node, name, address, raftId }] : [],
  )
}
