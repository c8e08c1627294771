import { constants } from 'node:fs'
import { access, readFile, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import * as v from 'valibot'
import { messageOf, SkeinError } from '../../base/errors.js'
import { writeFileAtomic } from '../../base/storage/atomic-file.js'
import { deniedAccessAdvice } from '../../base/storage/denied-access.js'
import { diskFull } from '../../base/storage/disk-full.js'
import { mkdir, rm } from '../../base/storage/queued-files.js'
import { firstReleaseOf, releaseLevel, releaseVersion } from '../../base/version.js'
import { isFirstLevel } from '../../model/capabilities.js'

/**
 * The layout of a peer's directory:
 * - `identity.json`: node id, name, role and known managers
 * - `keys.json`: key and certificate (0600; sealed if there is a passphrase)
 * - `db/`: the applied index and the agent's tasks; its lock also locks the directory
 * - `raft/`: a manager's log and snapshots
 * - `members`: the last known member list
 * - `tasks/`: task logs, the unpacked code of processes, and the last plan of routed networks
 * - `blobs/`: encrypted files and layers
 * - `proxy/`: the sockets of proxies that outlive the peer (0700)
 * - `stopping`: exists while the peer stops, so that the next one waits
 * - `.gitignore`: keeps all this out of a repository
 * - `control.json`: how the CLI reaches the running peer (0600)
 */
export interface StateDir {
  readonly path: string
  readonly db: string
  readonly raft: string
  readonly tasks: string
  readonly logs: string
  readonly members: string
  readonly blobs: string
}

const manager = v.object({ node: v.string(), address: v.string() })

/** Release 0.1.0 opens only format 1 and quotes any other value in its error, so the value includes a hint. */
function writeFormat(level: number): number | string {
  return isFirstLevel(level) ? 1 : `${level}: start it with skein ${firstReleaseOf(level)} or newer`
}

function readFormat(format: number | string): number {
  return Number.parseInt(String(format), 10)
}

const identitySchema = v.object({
  /** The highest feature level that the cluster had while a manager ran here. */
  format: v.pipe(v.union([v.number(), v.string()]), v.transform(readFormat), v.safeInteger(), v.minValue(1)),
  /** '' until the node has joined. */
  cluster: v.string(),
  node: v.string(),
  name: v.string(),
  role: v.picklist(['manager', 'worker']),
  raftId: v.optional(v.pipe(v.number(), v.safeInteger())),
  /** True until the peer that bootstraps the cluster has written the first records. After an earlier crash it bootstraps again. */
  founding: v.optional(v.boolean()),
  /** True once this manager has taken part in raft: from then on its log must be there. */
  hasLog: v.optional(v.boolean()),
  /** True until a manager has admitted this node. After a crash the node retries under the same id. */
  joining: v.optional(v.boolean()),
  /** True if the directory was created without `join`, until another node joins. Such a directory often comes from a laptop. */
  standalone: v.optional(v.boolean()),
  address: v.string(),
  /** True if the node drained itself in order to stop. The next start undoes that, unless an operator also drained it. */
  draining: v.optional(v.boolean()),
  /** Increases with every start. State announced in a higher epoch replaces state from a lower one. */
  epoch: v.optional(v.pipe(v.number(), v.safeInteger()), 0),
  managers: v.array(manager),
})

/** This peer's identity, kept across restarts. */
export type StoredIdentity = v.InferOutput<typeof identitySchema>

/** Epochs have 32 bits on the wire. A larger value (about the year 2097) can only come from a wrong clock. */
const epochMax = 4_000_000_000

/** An epoch above all earlier ones, even if the directory was lost or the clock set back. Assumes one start a second at most. */
export function nextEpoch(last: number | undefined, wallMs: number): number {
  const known = [last ?? 0, Math.floor(wallMs / 1_000) - 1].filter((each) => each < epochMax)
  return Math.max(0, ...known) + 1
}

/** Makes the directory and its parts. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
export async function openStateDir(path: string): Promise<StateDir> {
  try {
    await makeDirectories(resolve(path))
    await access(path, constants.R_OK | constants.W_OK | constants.X_OK)
  } catch (cause) {
    throw unusableDirError({ path }, cause)
  }
  return stateDirAt(path)
}

/** Computes the paths without touching the disk. */
export function stateDirAt(path: string): StateDir {
  return {
    path,
    db: join(path, 'db'),
    raft: join(path, 'raft'),
    tasks: join(path, 'tasks'),
    logs: join(path, 'tasks', 'logs'),
    members: join(path, 'members'),
    blobs: join(path, 'blobs'),
  }
}

/** @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE, and ERR_SKEIN_CORRUPT when the file is there but not readable as an identity */
export async function readIdentity(dir: StateDir): Promise<StoredIdentity | undefined> {
  const file = join(dir.path, 'identity.json')
  let text: string
  try {
    text = await readFile(file, 'utf8')
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
    throw unusableDirError(dir, error)
  }
  try {
    const identity = v.parse(identitySchema, JSON.parse(text))
    if (identity.format <= releaseLevel) return identity
  } catch (cause) {
    throw new SkeinError(
      'ERR_SKEIN_CORRUPT',
      `${file}: not an identity this version understands (${messageOf(cause)}); restore it from a backup, or remove the directory and join again as a new node`,
      { file },
      { cause },
    )
  }
  const message = `dir ${dir.path}: a newer release has used it; this one is ${releaseVersion}. Start the newer release again: older releases cannot read what the cluster has written since`
  throw new SkeinError('ERR_SKEIN_DIR_UNUSABLE', message, { dir: dir.path })
}

/** @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
export async function writeIdentity(dir: StateDir, identity: StoredIdentity): Promise<void> {
  try {
    const stored = { ...identity, format: writeFormat(identity.format) }
    await writeFileAtomic(join(dir.path, 'identity.json'), `${JSON.stringify(stored, undefined, 2)}\n`)
  } catch (cause) {
    throw unusableDirError(dir, cause)
  }
}

/**
 * A manager whose log is gone has forgotten what it voted for and acknowledged: it must never take part again under its raft id.
 * @throws {SkeinError} ERR_SKEIN_CORRUPT
 * @see Ongaro 2014 §4.4: a server that lost its log is a new server
 */
export async function rejectLostLog({ path, raft }: StateDir, { hasLog, name }: StoredIdentity): Promise<void> {
  const file = join(raft, 'log')
  const isThere = await access(file).then(
    () => true,
    () => false, // opening the log reports the actual error
  )
  if (isThere || hasLog !== true) return
  throw new SkeinError(
    'ERR_SKEIN_CORRUPT',
    `${file}: this manager's log is gone, and with it what it voted for. Do not put an old copy back, which can lose ` +
      `acknowledged writes. Remove node ${name} from the cluster (skein node rm), then remove ${path} and join again as a new ` +
      'node. If no other manager has the log, use skein restore with a backup',
    { file },
  )
}

/** Deletes a former manager's log, so that its old raft id cannot be used again. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
export async function removeRaftDir(dir: StateDir): Promise<void> {
  try {
    await rm(dir.raft, { recursive: true, force: true })
  } catch (cause) {
    throw unusableDirError(dir, cause)
  }
}

/** Deletes what ties the directory to its node, so that the next start joins as a new one. @throws {SkeinError} ERR_SKEIN_DIR_UNUSABLE */
export async function forgetNode(dir: StateDir): Promise<void> {
  try {
    for (const path of [dir.members, dir.db, dir.raft, join(dir.path, 'keys.json'), join(dir.path, 'identity.json')])
      await rm(path, { recursive: true, force: true })
  } catch (cause) {
    throw unusableDirError(dir, cause)
  }
}

/** Replaces Node's recursive mkdir, which loops forever if mkdir gives ENOENT under an existing parent (as in /proc). */
async function makeDirectories(path: string): Promise<void> {
  try {
    await makeDirectory(path)
  } catch (error) {
    const parent = dirname(path)
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || parent === path) throw error
    await makeDirectories(parent) // another peer may have created the parent meanwhile
    await makeDirectory(path)
  }
}

async function makeDirectory(path: string): Promise<void> {
  try {
    await mkdir(path, { mode: 0o700 })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST' || !(await stat(path)).isDirectory()) throw error
  }
}

/** Wraps a file system error with the directory's path and a hint. */
export function unusableDirError({ path }: Pick<StateDir, 'path'>, cause: unknown): SkeinError {
  const advice = deniedAccessAdvice(path, cause) ?? 'give a directory this user can write, or make this one writable'
  const message = `dir ${path}: ${messageOf(cause)}; ${advice}`
  return diskFull(path, cause) ?? new SkeinError('ERR_SKEIN_DIR_UNUSABLE', message, { dir: path }, { cause })
}
