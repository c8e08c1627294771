/**
 * Writes the data directory of the founder, the first manager of a cluster that is restored from a backup. It gets new keys, a
 * Raft log that already contains the restored tables, and the backup's blobs (`copies`).
 */

import { access, type FileHandle, mkdir, open, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { assert } from '../../base/assert.js'
import { codeOf, isSkeinError, SkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { LevelStorage } from '../../base/storage/level-storage.js'
import { systemClock } from '../../base/system.js'
import { releaseLevel } from '../../base/version.js'
import { certificateFields } from '../../control/manager/joining/join-server.js'
import { writeFirstLog } from '../../control/manager/replica/first-log.js'
import type { CopyPart, RestoringManager } from '../../features/backup/index.js'
import { KeyStore, keyFile, type StoredKeys, sealSecret } from '../../protocol/security/index.js'
import { AppliedIndexMarker } from '../../protocol/store/applied-index.js'
import type { Tables } from '../../protocol/store/tables.js'
import { ignoreInGit } from '../directory/git-ignore.js'
import { preservingOwner } from '../directory/owner.js'
import { openStateDir, type StoredIdentity, stateDirAt, unusableDirError, writeIdentity } from '../directory/state-dir.js'
import { planPeer } from '../joining/startup-plan.js'
import { restoreMarkerFile } from './restore-marker.js'

export interface PlannedFounder extends RestoringManager {
  readonly identity: StoredIdentity
  readonly keys: StoredKeys
  readonly dataKey: Uint8Array
}

export interface FounderOptions {
  readonly dir: string
  readonly name: string
  readonly nowMs: number
  /** Must not be guessable. */
  readonly random: Random
}

/** Generates the new cluster's id, keys, root CA and join tokens. Writes nothing. */
export async function planFounder({ dir, name, nowMs, random }: FounderOptions): Promise<PlannedFounder> {
  const noStoredState = { joinString: undefined, stored: undefined, keys: undefined }
  const plan = await planPeer({ dir, name, isNamed: true, nowMs, random, ...noStoredState })
  // Restored data must not be mistaken for a development directory.
  const { founding: _, standalone: __, ...identity } = plan.identity
  const { founding: access, certificate, dataKey } = plan.keys
  const { cluster, node: id, raftId } = identity
  assert(access !== undefined && certificate !== undefined && dataKey !== undefined, 'a founder has the first record')
  assert(raftId !== undefined, 'a founder has a raft id')
  return {
    // The first records are already written, so the peer starts like a restarted manager.
    identity: { ...identity, format: releaseLevel, hasLog: true, epoch: 0 },
    keys: { ...plan.keys, founding: undefined },
    dataKey,
    cluster,
    access,
    node: { id, name, raftId, certificate: certificateFields(certificate, access) },
    sealSecret: (secret, data) => sealSecret(secret, data, { cluster, dataKey }),
    nowMs,
    random,
  }
}

/** Entries that hold no state, such as that of a freshly formatted volume, and what `rm dir/*` leaves behind. */
const ignoredEntries = new Set(['lost+found', '.gitignore', restoreMarkerFile])
/** What `writeFounder` creates. */
export const founderFileNames = [keyFile, 'raft', 'identity.json', 'db', 'blobs']

/** @throws {SkeinError} ERR_SKEIN_DIR_IN_USE (a peer runs there), ERR_SKEIN_PRECONDITION (it is not empty), ERR_SKEIN_DIR_UNUSABLE */
export async function rejectUsedDir(dir: string): Promise<void> {
  const names = await namesIn(dir)
  if (names.length === 0) return
  if (names.includes('db')) await preservingOwner(dir, () => rejectRunning(dir))
  const displayed = names.slice(0, 3).join(', ')
  const message = `dir ${dir}: it is not empty (${displayed}${names.length > 3 ? ', …' : ''}); restore into a new directory. Nothing in it was changed`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'directory is not empty', reason: 'not-empty' })
}

/**
 * Writes the keys first and the identity last, so that a peer refuses a directory left incomplete by a crash.
 * @param tablesOf Called after the last blob is written, because table rows follow the blobs in a backup.
 * @throws {SkeinError} as `rejectUsedDir`, and ERR_SKEIN_STORAGE
 */
export function writeFounder(...args: Parameters<typeof writeFiles>): Promise<void> {
  return preservingOwner(args[0], () => writeFiles(...args))
}

async function writeFiles(
  path: string,
  founder: PlannedFounder,
  tablesOf: () => Tables,
  copies: AsyncIterable<CopyPart> | readonly CopyPart[] = [],
): Promise<void> {
  const { cluster, node, identity, keys, dataKey } = founder
  const wasThere = await access(path).then(
    () => true,
    () => false,
  )
  const dir = await openStateDir(path)
  await rejectUsedDir(path) // check again: reading the backup took time
  // The open database locks out peers and other restores.
  const storage = await LevelStorage.open(dir.db)
  let isDone = false
  try {
    await new KeyStore(path).write(keys)
    await writeBlobs(dir.blobs, copies).catch((cause: unknown) => {
      throw cause instanceof SkeinError ? cause : unusableDirError(dir, cause)
    })
    const tables = tablesOf()
    await writeFirstLog(tables, { dir: dir.raft, raftId: node.raftId, sealing: { cluster, dataKey } })
    // Record in the database how far the log has been applied.
    const marker = await AppliedIndexMarker.open(storage, systemClock)
    marker.reached(tables.version)
    await marker.close()
    await writeIdentity(dir, identity)
    await ignoreInGit(path)
    isDone = true
  } finally {
    await storage.close()
    // On failure, remove only what this call created.
    const made = wasThere ? founderFileNames.map((name) => join(path, name)) : [path]
    if (!isDone) for (const each of made) await rm(each, { recursive: true, force: true })
  }
}

async function writeBlobs(dir: string, copies: AsyncIterable<CopyPart> | readonly CopyPart[]): Promise<void> {
  let last: { readonly file: string; readonly handle: FileHandle } | undefined
  try {
    for await (const { file, data } of copies) {
      if (last?.file !== file) {
        await last?.handle.datasync()
        await last?.handle.close()
        await mkdir(dir, { recursive: true, mode: 0o700 })
        last = { file, handle: await open(join(dir, file), 'w', 0o600) }
      }
      await last.handle.writeFile(data)
    }
    await last?.handle.datasync()
  } finally {
    await last?.handle.close()
  }
}

async function namesIn(dir: string): Promise<readonly string[]> {
  try {
    return (await readdir(dir)).filter((name) => !ignoredEntries.has(name)).sort()
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return []
    throw unusableDirError({ path: dir }, error)
  }
}

/** Throws ERR_SKEIN_DIR_IN_USE if a peer runs on `dir`. A running peer holds the database's lock. */
export async function rejectRunning(dir: string): Promise<void> {
  try {
    await (await LevelStorage.open(stateDirAt(dir).db)).close()
  } catch (error) {
    if (!isSkeinError(error, 'ERR_SKEIN_DIR_IN_USE')) return // the caller refuses a damaged database as "not empty"
    const message = `dir ${dir}: a peer runs on it; restore into a new directory. Nothing in it was changed`
    throw new SkeinError('ERR_SKEIN_DIR_IN_USE', message, { dir }, { cause: error })
  }
}
