/**
 * Verifies and dumps the Raft log of a stopped manager, without changing anything under `raft/`. The log's commands are encrypted
 * ("sealed") with the data key in keys.json.
 */

import { access } from 'node:fs/promises'
import { join } from 'node:path'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { LevelStorage } from '../../base/storage/level-storage.js'
import { isContinuation, isSealed, LogSealing, type RecordSealing } from '../../protocol/security/index.js'
import type { Op } from '../../protocol/store/command.js'
import { decodeEntry } from '../../protocol/store/command-codec.js'
import { inspectLog, type LogItem, type LogReport, listLog, lockDir, lockName, type WalDamage } from '../../raft/wal/index.js'
import { preservingOwner } from '../directory/owner.js'
import { readIdentity, stateDirAt } from '../directory/state-dir.js'
import { dirSealing } from './dir-sealing.js'

export interface RaftDirReport extends LogReport {
  /** The log's directory. */
  readonly dir: string
}

export interface DumpOptions {
  /** Only entries from this index on. */
  readonly from?: number
  /** Only entries up to this index. */
  readonly to?: number
  /** Needed if the directory's keys are encrypted. */
  readonly passphrase?: string | undefined
}

/** One line of a dump. For a store command, `ops` lists operations and their targets, never values. */
export interface DumpLine {
  readonly file: string
  readonly offset: number
  /** `sealed`: a command that the keys in this directory cannot decrypt. */
  readonly type: 'command' | 'sealed' | 'data' | 'empty' | 'conf' | 'snapshot' | 'hardState' | 'seal'
  readonly index?: number
  readonly term?: number
  readonly sizeBytes?: number
  /** True if a later record overwrote this entry. */
  readonly replaced?: boolean
  readonly ops?: readonly string[]
  /** For a sealed entry, how to make it readable. */
  readonly remedy?: string
  readonly change?: string
  readonly vote?: number
  readonly commit?: number
  readonly voters?: readonly number[]
  readonly learners?: readonly number[]
}

/**
 * Checks every file of the log under a peer's directory (or one that skein/raft was given).
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (no log there), ERR_SKEIN_DIR_IN_USE (the peer runs), ERR_SKEIN_CORRUPT (the identity)
 */
export function verifyRaftDir(path: string): Promise<RaftDirReport> {
  return whileStopped(path, async ({ raftDir: dir }) => {
    const report = await inspectLog(dir)
    return { dir, ...report, damage: [...report.damage, ...(await findForeignSegments(path, report))] }
  })
}

/**
 * Lists the log's records in write order.
 * @throws {SkeinError} as `verifyRaftDir`; ERR_SKEIN_LOCKED (the passphrase does not open the keys), ERR_SKEIN_DIR_UNUSABLE
 */
export function dumpRaftDir(path: string, options: DumpOptions = {}): Promise<readonly DumpLine[]> {
  return whileStopped(path, async ({ raftDir: dir }) => {
    const { from, to, passphrase } = options
    const isAll = from === undefined && to === undefined
    const items = await listLog(dir)
    const isWanted = (item: LogItem): boolean =>
      isAll || (item.type === 'entry' && item.entry.index >= (from ?? 0) && item.entry.index <= (to ?? Number.POSITIVE_INFINITY))
    const opener = await openerOf(path, passphrase)
    return linesOf(items, isWanted, opener)
  })
}

/** A locked directory, on which no peer can start. */
export interface StoppedDir {
  readonly raftDir: string
  /** Releases the log's lock for a caller that takes it itself. The database stays locked. */
  releaseLog(): Promise<void>
}

/**
 * Runs `work` under two locks. The database's lock keeps peers out; the log's lock keeps standalone skein/raft out.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (no log there), ERR_SKEIN_DIR_IN_USE, and what `work` throws
 */
export function whileStopped<T>(path: string, work: (stopped: StoppedDir) => Promise<T>): Promise<T> {
  return preservingOwner(path, () => whileLocked(path, work))
}

async function whileLocked<T>(path: string, work: (stopped: StoppedDir) => Promise<T>): Promise<T> {
  const raftDir = await raftDirOf(path)
  const db = await unlessInUse(path, join(path, 'db'), LevelStorage.open)
  try {
    let unlock = await unlessInUse(path, join(raftDir, lockName), () => lockDir(raftDir))
    const releaseLog = async (): Promise<void> => {
      await unlock?.()
      unlock = undefined
    }
    try {
      return await work({ raftDir, releaseLog })
    } finally {
      await releaseLog()
    }
  } finally {
    await db?.close()
  }
}

/** Opens the database only if it exists, because an inspection must not create it. */
async function unlessInUse<T>(path: string, database: string, open: (database: string) => Promise<T>): Promise<T | undefined> {
  if (!(await exists(database))) return undefined
  try {
    return await open(database)
  } catch (error) {
    if (isSkeinError(error, 'ERR_SKEIN_DIR_IN_USE')) {
      throw new SkeinError('ERR_SKEIN_DIR_IN_USE', `a peer runs on ${path}; stop it first, or look at a copy of the directory`, {
        dir: path,
      })
    }
    // A damaged or unwritable database keeps every peer out as well, and says nothing about the log.
    return undefined
  }
}

async function raftDirOf(path: string): Promise<string> {
  for (const dir of [join(path, 'raft'), path]) if (await exists(join(dir, 'log'))) return dir
  throw new SkeinError(
    'ERR_SKEIN_INVALID_OPTION',
    `${path}: no raft log is there; give the data directory of a manager (workers have none)`,
    { option: 'dir', got: path },
  )
}

async function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    (error: NodeJS.ErrnoException) => (error.code === 'ENOENT' || error.code === 'ENOTDIR' ? false : Promise.reject(error)),
  )
}

/** Reports segments that belong to another peer. A starting peer would refuse them too. */
async function findForeignSegments(path: string, { segments }: LogReport): Promise<readonly WalDamage[]> {
  const identity = await readIdentity(stateDirAt(path))
  if (identity === undefined) return []
  return segments.flatMap(({ file, header }) => {
    if (header === undefined || (header.clusterId === identity.cluster && header.nodeId === identity.raftId)) return []
    const [theirs, ours] = [`${header.clusterId}/${header.nodeId}`, `${identity.cluster}/${identity.raftId ?? 'none'}`]
    return [
      {
        file,
        offset: 0,
        why: `the segment belongs to ${theirs} (cluster/raft id), the directory to ${ours}`,
        lost: 'the log of this peer',
        remedy: 'put the files back where they came from; a peer never takes over the log of another one',
      },
    ]
  })
}

/** The means to decrypt a log's commands, and the remedy to print if that fails. */
export interface LogOpener {
  readonly sealing: LogSealing | undefined
  readonly remedy: string
  /** The operations of a run's writes whose entries are still to be read. The first entry of a run holds them all. */
  writesLeft?: string[][]
}

const wrongKeyRemedy = 'put back the keys.json that was written with this log: that in the directory does not open it'
const missingKeyRemedy = 'put identity.json and keys.json of this manager beside raft/: they hold the data key'
const continuationRemedy = 'its command is stored in an earlier entry, which is encrypted too, or which a snapshot has replaced'
const passphraseRemedy = 'set SKEIN_PASSPHRASE to the passphrase of keys.json'

export function logOpener(sealing: RecordSealing | undefined): LogOpener {
  return sealing === undefined
    ? { sealing: undefined, remedy: missingKeyRemedy }
    : { sealing: new LogSealing(sealing), remedy: wrongKeyRemedy }
}

/** If the keys are locked and no passphrase is given, only unencrypted data is shown. @throws {SkeinError} as `dirSealing` */
async function openerOf(path: string, passphrase: string | undefined): Promise<LogOpener> {
  try {
    return logOpener(await dirSealing(path, passphrase))
  } catch (error) {
    if (passphrase !== undefined || !isSkeinError(error, 'ERR_SKEIN_LOCKED')) throw error
    return { sealing: undefined, remedy: passphraseRemedy }
  }
}

/** Reads all items, because an entry that is not wanted may hold the commands of those that are. */
export function linesOf(items: readonly LogItem[], isWanted: (item: LogItem) => boolean, opener: LogOpener): DumpLine[] {
  return items.flatMap((item) => {
    const line = lineOf(item, opener)
    return isWanted(item) ? line : []
  })
}

function lineOf(item: LogItem, opener: LogOpener): DumpLine {
  const { file, offset } = item
  switch (item.type) {
    case 'seal':
      return { file, offset, type: 'seal' }
    case 'hardState':
      return { file, offset, type: 'hardState', ...item.hardState }
    case 'snapshot': {
      const { index, term, confState } = item.mark
      return { file, offset, type: 'snapshot', index, term, voters: confState.voters, learners: confState.learners }
    }
    case 'entry':
      return { file, offset, ...entryLine(item, opener) }
  }
}

function entryLine(
  { entry, replaced }: Extract<LogItem, { type: 'entry' }>,
  opener: LogOpener,
): Omit<DumpLine, 'file' | 'offset'> {
  const { sealing, remedy } = opener
  const { index, term, data } = entry
  const fields = { index, term, sizeBytes: data.length, ...(replaced && { replaced }) }
  if (entry.type !== 'EntryNormal') return { type: 'conf', ...fields, change: Buffer.from(data).toString('latin1') }
  if (data.length === 0) return { type: 'empty', ...fields }
  try {
    if (isSealed(data) && sealing === undefined) return { type: 'sealed', ...fields, remedy }
    const command = sealing === undefined ? data : sealing.open(data, index, term)
    return { type: 'command', ...fields, ops: opsOf(decodeEntry(command), opener) }
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    if (error.code === 'ERR_SKEIN_CORRUPT')
      return { type: 'sealed', ...fields, remedy: isContinuation(data) ? continuationRemedy : remedy }
    return { type: 'data', ...fields } // an entry of a custom state machine
  }
}

function opsOf(entry: ReturnType<typeof decodeEntry>, opener: LogOpener): string[] {
  if (entry !== 'next-write' && 'ops' in entry) return entry.ops.map(describeOp)
  if (entry !== 'next-write')
    opener.writesLeft =
      'series' in entry
        ? entry.series.flatMap(({ writes }) => writes).map(({ ops }) => ops.map(describeOp))
        : entry.keys.map((key) => [`kv.put ${key}`])
  return opener.writesLeft?.shift() ?? []
}

/** The operation and its target, such as `kv.put colour`. Values are omitted because they may be secrets. */
function describeOp(op: Op): string {
  if ('key' in op) return `${op.op} ${op.key}`
  if ('id' in op) return `${op.op} ${op.id}`
  return 'service' in op ? `${op.op} ${op.service}` : op.op
}
