/**
 * Keeps a process task's secrets and configs as files in a private directory while the task runs, on tmpfs if available. The
 * directory is named after the mark, a random id for each start of the driver. In a shared location it also has a liveness
 * socket, by which other peers detect that its owner has died.
 */
import { accessSync, constants, mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { isError } from '../../../base/errors.js'
import { rm, writeFile } from '../../../base/storage/queued-files.js'
import { sumBy } from '../../../base/values/sum.js'
import type { Assigned } from '../driver.js'
import { hasOwnerExited, LivenessSocket, sharesPidNamespace } from './liveness-socket.js'
import { isOurs, makePrivate, restoreAfterLogout } from './private-dir.js'

/** The standard tmpfs mount on Linux. */
export const sharedMemory = '/dev/shm'
/** `f_type` of Linux's tmpfs (statfs(2)). */
const tmpfsType = 0x01021994
/** Marks are read from files and used in paths, so they are validated against path traversal. */
const markPattern = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/

const sharedPrefix = 'skein-'

/** A task's files, by target. The targets of configs may include directories. */
export type TaskFileLayout = Pick<Assigned, 'secrets' | 'configs'>

/** The files of one start of a driver, all under one directory, so that one removal is enough. */
export class TaskFiles {
  readonly root: string
  readonly #isShared: boolean
  readonly #livenessSocket = new LivenessSocket()
  /** By task, the function that stops restoring its files. */
  readonly #watches = new Map<string, () => void>()
  #made = false

  /**
   * @param mark Unique for this start.
   * @param dir The driver's directory, used if there is no tmpfs. Without either, the system's temporary directory is used.
   * @param memory Where to look for a tmpfs.
   */
  constructor(mark: string, dir: string | undefined, memory = sharedMemory) {
    const own = isTmpfs(memory) ? undefined : dir
    this.#isShared = own === undefined
    this.root = own === undefined ? sharedRootOf(mark, memory) : ownRootOf(mark, own)
  }

  /** The directory for a task's secrets or configs. */
  dirOf(task: string, kind: keyof TaskFileLayout): string {
    return join(this.#dirOf(task), kind)
  }

  /**
   * Creates the directory before its name becomes visible, so that no other user can create it first. Best effort: a task without
   * files needs no directory, and `write` reports the error.
   */
  claim(): void {
    try {
      this.#make()
    } catch {
      // `write` tries again.
    }
  }

  /**
   * Writes a task's files. Synchronous, so that no stop can come between the last abort check and the spawn.
   * @throws the file system's error
   */
  write(task: string, { secrets, configs }: TaskFileLayout): void {
    this.#make()
    this.#watches.get(task)?.()
    rmSync(this.#dirOf(task), { recursive: true, force: true })
    try {
      const files = [
        ...writeEach(this.dirOf(task, 'secrets'), secrets, 0o400),
        ...writeEach(this.dirOf(task, 'configs'), configs, 0o444),
      ]
      if (this.#isShared)
        this.#watches.set(
          task,
          restoreAfterLogout(this.root, files, () => this.#make()),
        )
    } catch (error) {
      rmSync(this.#dirOf(task), { recursive: true, force: true })
      throw isFull(error)
        ? new Error(noSpaceMessage(this.root, [...secrets.values(), ...configs.values()]), { cause: error })
        : error
    }
  }

  /** Best effort: `close` removes anything that remains. */
  async remove(task: string): Promise<void> {
    this.#watches.get(task)?.()
    this.#watches.delete(task)
    if (this.#made) await rm(this.#dirOf(task), { recursive: true, force: true }).catch(() => {})
  }

  async close(): Promise<void> {
    for (const end of this.#watches.values()) end()
    if (this.#made) await rm(this.root, { recursive: true, force: true })
    this.#livenessSocket.hide()
  }

  #make(): void {
    const isNew = makePrivate(this.root)
    this.#made = true
    if (isNew && this.#isShared) this.#livenessSocket.show(this.root)
  }

  #dirOf(task: string): string {
    return join(this.root, encodeURIComponent(task).replaceAll('.', '%2E'))
  }
}

function isFull(error: unknown): boolean {
  return isError(error) && 'code' in error && (error.code === 'ENOSPC' || error.code === 'EDQUOT')
}

function noSpaceMessage(root: string, files: readonly Uint8Array[]): string {
  const parent = dirname(root)
  const { bavail, bsize } = statfsSync(parent)
  const inMiB = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(1)} MiB`
  const neededBytes = sumBy(files, ({ length }) => length)
  const advice = parent === sharedMemory ? '; a container gets more by docker run --shm-size, or shm_size in a stack file' : ''
  return `secrets and configs of the task take ${inMiB(neededBytes)}, and ${parent} has room for ${inMiB(bavail * bsize)}${advice}`
}

function writeEach(dir: string, files: ReadonlyMap<string, Uint8Array>, mode: number): readonly string[] {
  return [...files].map(([name, data]) => {
    const file = join(dir, name)
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
    writeFileSync(file, data, { mode, flag: 'wx' })
    return file
  })
}

/** How long the liveness socket of another container's dead peer is kept for a peer that can kill its tasks. */
const deadPeerRetentionMs = 86_400_000

/** Removes a dead peer's files from the shared directory. With `tasks`, its liveness socket stays for `deadPeerRetentionMs`. */
export async function removeSharedFiles(mark: string, what: 'all' | 'tasks' = 'all'): Promise<void> {
  if (!markPattern.test(mark)) return
  const dir = sharedRootOf(mark)
  try {
    // No task's directory begins with a dot.
    const tasks = what === 'tasks' ? (await readdir(dir)).filter((name) => !name.startsWith('.')) : []
    for (const task of tasks) await rm(join(dir, task), { recursive: true, force: true })
    if (what === 'all' || (await foundForMs(dir)) > deadPeerRetentionMs) await rm(dir, { recursive: true, force: true })
  } catch {
    // Another peer may be removing the same files, or they belong to another user.
  }
}

/** Milliseconds since the first call for this directory, by any process. */
async function foundForMs(dir: string): Promise<number> {
  const file = join(dir, '.found')
  await writeFile(file, '', { flag: 'wx' }).catch(() => {}) // the file already exists
  return Date.now() - (await stat(file)).mtimeMs
}

export interface DeadPeer {
  readonly mark: string
  /** Whether the dead peer ran in this pid namespace, so that its remaining tasks are visible here. */
  readonly isSeenHere: boolean
}

/**
 * Finds this user's peers that died together with their cleanup helpers (guardians), and left files in the shared directory.
 * Other peers must clean up for them: a pod's tmpfs outlives its containers, and a peer without a data directory has no next
 * start.
 */
export async function findDeadPeers(memory = sharedMemory): Promise<DeadPeer[]> {
  const found: DeadPeer[] = []
  const shared = sharedDir(memory)
  for (const name of await readdir(shared).catch(() => [])) {
    const mark = name.slice(sharedPrefix.length)
    const dir = join(shared, name)
    if (name.startsWith(sharedPrefix) && markPattern.test(mark) && isOurs(dir) && (await hasOwnerExited(dir)))
      found.push({ mark, isSeenHere: sharesPidNamespace(dir) })
  }
  return found
}

/** Removes what an earlier start left in the driver's directory, or what was copied with it. */
export async function removeOwnFiles(mark: string, dir: string): Promise<void> {
  if (markPattern.test(mark)) await rm(ownRootOf(mark, dir), { recursive: true, force: true })
}

/** The directory that every starting peer searches for the files of dead peers. */
function sharedDir(memory: string): string {
  return isTmpfs(memory) ? memory : tmpdir()
}

function sharedRootOf(mark: string, memory = sharedMemory): string {
  return join(sharedDir(memory), `${sharedPrefix}${mark}`)
}

function ownRootOf(mark: string, dir: string): string {
  return join(dir, `secrets-${mark}`)
}

/** Whether `dir` is a tmpfs that this user may write to. */
export function isTmpfs(dir: string): boolean {
  try {
    accessSync(dir, constants.W_OK | constants.X_OK)
    return statfsSync(dir).type === tmpfsType
  } catch {
    return false // the directory is missing or not writable
  }
}
