/**
 * Unpacks the uploaded code (`task.files`) of this node's process tasks, into one folder per service and version. A folder is
 * deleted once no task needs it. Files that a process wrote into it are first moved ("set aside") to the directory `written`.
 */
import { execFile } from 'node:child_process'
import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { limitConcurrency } from '../../base/async/limit-concurrency.js'
import { isSkeinError, messageOf } from '../../base/errors.js'
import { mkdir, mkdtemp, rename, rm, writeFile } from '../../base/storage/queued-files.js'
import { reportedPathsMax } from '../../model/data/files.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'
import type { DriverHost } from '../drivers/driver.js'

export interface FolderUser {
  readonly task: Pick<AssignedTask, 'id' | 'service' | 'spec'>
  readonly hasEnded: boolean
}

/** `dir` is a path in the peer's directory. Without it, the folders are temporary. */
export type TaskFoldersParts = Pick<DriverHost, 'dir' | 'logger' | 'blobs' | 'reportFiles'>

/** The number of set-aside folders kept per service. A service that writes a log into its folder leaves one with every version. */
const setAsideMax = 3
/**
 * The entries of a version's directory: the code and two marker files. The modification time of `unpacked` distinguishes uploaded
 * files from those that a process wrote.
 */
const parts = { code: 'code', unpacked: 'unpacked', synced: 'synced' } as const
const setAsideDir = 'written'

export class TaskFolders {
  readonly #parts: TaskFoldersParts
  /** One unpacking or removal at a time leaves disk bandwidth for the Raft log and for running tasks. */
  readonly #serially = limitConcurrency(1)
  /** The completely unpacked folders, in the order of their last use. */
  readonly #ready = new Set<string>()
  readonly #syncs = new Set<Promise<void>>()
  #root: string | undefined
  #users: () => Iterable<FolderUser> = () => []
  #isSweepDue = false
  #isClosed = false

  constructor(input: TaskFoldersParts) {
    this.#parts = input
    this.#root = input.dir
  }

  /** Takes over the folders of the last start. One that was not synced may have lost data in a power cut. Never rejects. */
  async open(users: () => Iterable<FolderUser>): Promise<void> {
    this.#users = users
    for (const name of await this.#list()) {
      if ((await this.#timeOf(name, 'synced')) !== undefined) this.#ready.add(name)
      else void this.#serially(() => this.#retire(name))
    }
  }

  /** The directory in which the task starts. */
  async prepare(task: FolderUser['task'], signal: AbortSignal): Promise<string> {
    const name = nameOf(task)
    // A restart does not wait for the unpacking of another folder.
    if (!this.#ready.has(name)) await this.#serially(() => this.#unpack(task, signal))
    this.#ready.delete(name)
    this.#ready.add(name)
    return join(this.#root as string, name, parts.code, task.spec.workingDir ?? '')
  }

  /** Removes the unused folders in the background. */
  sweep(): void {
    if (this.#ready.size === 0 || this.#isSweepDue || this.#isClosed) return
    this.#isSweepDue = true
    void this.#serially(async () => {
      this.#isSweepDue = false
      for (const name of [...this.#ready]) {
        if (this.#isClosed || neededFolders(this.#users(), [...this.#ready]).has(name)) continue
        this.#ready.delete(name)
        await this.#retire(name)
      }
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#serially(() => Promise.all(this.#syncs))
    if (this.#parts.dir === undefined && this.#root !== undefined)
      await rm(this.#root, { recursive: true, force: true }).catch(() => {})
  }

  async #unpack(task: FolderUser['task'], signal: AbortSignal): Promise<void> {
    const { blobs, dir } = this.#parts
    const name = nameOf(task)
    signal.throwIfAborted()
    if (this.#ready.has(name)) return
    if (blobs === undefined) throw new Error('task.files: this node cannot fetch files')
    const { unpackFolder } = await import('../files/index.js')
    this.#root ??= await mkdtemp(join(tmpdir(), 'skein-code-'))
    const at = join(this.#root, name)
    const file = await blobs.file(task.id, task.spec.files as string, signal)
    try {
      await mkdir(at, { recursive: true, mode: 0o700 })
      await unpackFolder(createReadStream(file.path, { signal }), join(at, parts.code))
      await writeFile(join(at, parts.unpacked), '')
    } catch (cause) {
      await rm(at, { recursive: true, force: true })
      if (isSkeinError(cause, 'ERR_SKEIN_BAD_MESSAGE')) throw new Error(`task.files: ${cause.message}`, { cause })
      if ((cause as NodeJS.ErrnoException).code !== 'ENOSPC') throw cause
      throw new Error(`task.files: the disk of ${this.#root} is full; free space on this node`, { cause })
    } finally {
      await file[Symbol.asyncDispose]()
    }
    if (dir !== undefined) this.#sync(at)
    // Tell the leader about files that a process wrote into the previous version's folder, because the new folder lacks them.
    const earlier = [...this.#ready].findLast((other) => other.startsWith(`${task.service}.`))
    this.#ready.add(name)
    const written = earlier === undefined ? [] : await this.#writtenIn(earlier)
    const left = { dir: join(this.#root, setAsideDir), paths: written.slice(0, reportedPathsMax), count: written.length }
    if (written.length > 0) void this.#parts.reportFiles?.(task.id, { type: 'left', ...left })
  }

  /** One sync of the file system costs far less than one for each file. The task does not wait for it. */
  #sync(at: string): void {
    const synced = new Promise<void>((resolve, reject) =>
      execFile('sync', ['-f', at], (error) => (error ? reject(error) : resolve())),
    )
      .then(() => writeFile(join(at, parts.synced), ''))
      .catch(() => {}) // the next start unpacks the folder again
      .finally(() => this.#syncs.delete(synced))
    this.#syncs.add(synced)
  }

  /** Never rejects. */
  async #retire(name: string): Promise<void> {
    const root = this.#root as string
    try {
      const written = await this.#writtenIn(name)
      if (written.length > 0) await this.#setAside(name, written)
      await Promise.all(this.#syncs)
      await rm(join(root, name), { recursive: true, force: true })
    } catch (error) {
      this.#parts.logger.warn({ folder: join(root, name), why: messageOf(error) }, 'could not remove unused code')
    }
  }

  async #setAside(name: string, written: readonly string[]): Promise<void> {
    const [root, service] = [this.#root as string, name.slice(0, name.indexOf('.') + 1)]
    const to = join(root, setAsideDir, `${service}${new Date().toISOString().replace(/[:.]/g, '-')}`)
    await mkdir(join(root, setAsideDir), { recursive: true, mode: 0o700 })
    await rename(join(root, name, parts.code), to)
    await (await import('../files/index.js')).keepOnly(to, new Set(written))
    this.#parts.logger.info({ folder: to, files: written.length }, 'set aside what a process wrote into its folder')
    const all = (await readdir(join(root, setAsideDir))).filter((each) => each.startsWith(service)).sort()
    for (const old of all.slice(0, -setAsideMax)) await rm(join(root, setAsideDir, old), { recursive: true, force: true })
  }

  async #writtenIn(name: string): Promise<readonly string[]> {
    const sinceMs = await this.#timeOf(name, 'unpacked')
    const { changedIn } = await import('../files/index.js')
    return sinceMs === undefined ? [] : await changedIn(join(this.#root as string, name, parts.code), sinceMs)
  }

  async #timeOf(name: string, part: keyof typeof parts): Promise<number | undefined> {
    return (await stat(join(this.#root as string, name, part)).catch(() => undefined))?.mtimeMs
  }

  async #list(): Promise<readonly string[]> {
    const names = this.#root === undefined ? [] : await readdir(this.#root).catch(() => [])
    return names.filter((name) => name !== setAsideDir)
  }
}

/**
 * The folders of tasks that have not ended. A service without such a task keeps the folder that it used last while the node still
 * lists one of its tasks, so that a restart or the next run of a job finds it. Pure.
 * @param ready In the order of their last use.
 */
export function neededFolders(users: Iterable<FolderUser>, ready: readonly string[]): ReadonlySet<string> {
  const all = [...users]
  const live = all.filter(({ hasEnded }) => !hasEnded).map(({ task }) => task)
  const busy = new Set(live.map(({ service }) => service))
  const resting = new Set(all.map(({ task }) => task.service).filter((service) => !busy.has(service)))
  const last = [...resting].flatMap((service) => ready.findLast((name) => name.startsWith(`${service}.`)) ?? [])
  return new Set([...live.filter(({ spec }) => spec.files !== undefined).map(nameOf), ...last])
}

function nameOf({ service, spec }: FolderUser['task']): string {
  return `${service}.${spec.files?.slice(-32)}`
}
