/**
 * Gives containers their secrets and configs as read-only bind mounts of files on a tmpfs. Each task has a private directory with
 * a random suffix, which outlives the peer as the container does. It also holds the task's resolv.conf, if skein writes that.
 */

import { existsSync } from 'node:fs'
import { lstat, readdir } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { basename, dirname, join, posix } from 'node:path'
import type Dockerode from 'dockerode'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { chmod, chown, mkdir, mkdtemp, rename, rm, rmdir, writeFile } from '../../../base/storage/queued-files.js'
import { sha256Hex } from '../../../base/values/sha256.js'
import type { PayloadRef } from '../../../model/data/payload.js'
import type { Assigned } from '../driver.js'
import { isOurs, makePrivate, restoreAfterLogout } from '../process/private-dir.js'
import { isTmpfs } from '../process/task-files.js'

/** Where Docker puts a relative target. */
const bases = { secrets: '/run/secrets', configs: '/' } as const
const digestChars = 16

export const payloadKinds = ['secrets', 'configs'] as const

export interface ContainerFile {
  /** Its name in the task's directory. */
  readonly name: string
  readonly data: Uint8Array | string
  /** Where the container mounts it, if at all. */
  readonly path?: string
  readonly access?: Omit<PayloadRef, 'id'>
}

export interface WrittenFiles {
  readonly dir?: string
  readonly files: readonly string[]
  readonly mounts: readonly Dockerode.MountSettings[]
}

export function payloadPath(kind: keyof typeof bases, target: string): string {
  return posix.resolve(bases[kind], target)
}

export class PayloadFiles {
  readonly #tmpfsDir: string
  /** The tmpfs, or a directory on disk if the host has none. Only configs may be written to disk. */
  readonly #root: string
  readonly #prefix: string
  /** By directory, the function that stops restoring its files. */
  readonly #watches = new Map<string, () => void>()
  /** By directory, the hashed id of the task that owns it now. A reused container's directory is named after its first task. */
  readonly #currentOwners = new Map<string, string>()
  /** Prevents a directory from being removed while it is handed to another task. */
  readonly #serially = limitConcurrency(1)

  constructor(tmpfsDir: string, node: string) {
    this.#tmpfsDir = tmpfsDir
    this.#root = isTmpfs(tmpfsDir) ? tmpfsDir : diskRoot()
    this.#prefix = `skein-container-${digest(node)}-`
  }

  /** Writes the task's files. Returns their mounts, and their directory if there are any. */
  async write(task: Assigned, other?: ContainerFile): Promise<WrittenFiles> {
    const all = [...payloadFilesOf(task), ...(other === undefined ? [] : [other])]
    if (all.length === 0) return { files: [], mounts: [] }
    if (task.secrets.size > 0 && !isTmpfs(this.#root))
      throw new Error(`secrets are never written to disk, and ${this.#tmpfsDir} is not a writable tmpfs; mount one there`)
    const dir = await this.scratch(task.id)
    const mounts: Dockerode.MountSettings[] = []
    for (const { name, data, path, access = { target: name } } of all) {
      const file = join(dir, name)
      await writeFile(file, data, { mode: 0o600 })
      await setAccess(file, access)
      if (path !== undefined) mounts.push({ Type: 'bind', Source: file, Target: path, ReadOnly: true })
    }
    const files = all.map(({ name }) => join(dir, name))
    return this.#watchFiles(dir, files, mounts)
  }

  /** Moves a task's files to the paths that an existing container mounts. */
  moveInto(task: Assigned, written: WrittenFiles, container: Dockerode.ContainerInspectInfo): Promise<WrittenFiles> {
    return this.#serially(async () => {
      if (written.dir === undefined) return written
      const dir = this.#adopt(task.id, container)
      // A container can do without its other files.
      if (dir === undefined && payloadFilesOf(task).length === 0) return written
      if (dir === undefined) throw new Error(`its secrets and configs were mounted from another directory than ${this.#root}`)
      if (dir === written.dir) return written
      this.#unwatch(dir)
      this.#unwatch(written.dir)
      makePrivate(dir)
      // A task that reuses a container numbers its files as the container's first task did.
      const moved = (file: string): string => join(dir, basename(file))
      for (const file of written.files) await rename(file, moved(file))
      await rmdir(written.dir)
      const mounts = written.mounts.map((mount) => ({ ...mount, Source: moved(mount.Source) }))
      return this.#watchFiles(dir, written.files.map(moved), mounts)
    })
  }

  /** Takes charge of the files of a container that has outlived the peer. */
  async recover(task: string, container: Dockerode.ContainerInspectInfo): Promise<void> {
    const dir = this.#adopt(task, container)
    if (dir === undefined || !isOurs(dir)) return
    const files = (await readdir(dir).catch(() => [])).map((name) => join(dir, name))
    this.#watchFiles(dir, files, [])
  }

  /** Makes the directory of a container's files the task's, and returns it. The files are the container's last mounts. */
  #adopt(task: string, { HostConfig }: Dockerode.ContainerInspectInfo): string | undefined {
    const dir = dirname(HostConfig.Mounts?.at(-1)?.Source ?? '')
    if (dir !== join(this.#root, basename(dir)) || !basename(dir).startsWith(this.#prefix)) return undefined
    this.#currentOwners.set(dir, digest(task))
    return dir
  }

  /**
   * Restores the files if the host deletes them at a logout. A running container keeps its mounts, but the engine needs the paths
   * for a start and for each `docker cp`.
   */
  #watchFiles(dir: string, files: readonly string[], mounts: WrittenFiles['mounts']): WrittenFiles {
    this.#watches.set(
      dir,
      restoreAfterLogout(dir, files, () => makePrivate(dir)),
    )
    return { dir, files, mounts }
  }

  /** An empty directory that `keepOnly` treats as the task's. */
  async scratch(task: string): Promise<string> {
    await mkdir(this.#root, { recursive: true, mode: 0o700 })
    return await mkdtemp(join(this.#root, this.#prefix + digest(task)))
  }

  async remove({ id }: Assigned): Promise<void> {
    await this.#serially(async () => this.#removeAll((await this.#list()).filter(({ task }) => task === digest(id))))
    for (const [dir, task] of this.#currentOwners) if (task === digest(id)) this.#currentOwners.delete(dir)
  }

  /** Removes the files of all other tasks. Reads `tasks` after listing the files, so that a task that starts meanwhile is safe. */
  async keepOnly(tasks: ReadonlySet<string>): Promise<void> {
    await this.#serially(async () => {
      const found = await this.#list()
      const retained = new Set([...tasks].map(digest))
      await this.#removeAll(found.filter(({ task }) => !retained.has(task)))
    })
  }

  /** The files stay, as their containers do. */
  close(): void {
    for (const end of this.#watches.values()) end()
  }

  async #list(): Promise<readonly { readonly task: string; readonly dir: string }[]> {
    const { length } = this.#prefix
    const names = (existsSync(this.#root) ? await readdir(this.#root) : []).filter((name) => name.startsWith(this.#prefix))
    return names.map((name) => {
      const dir = join(this.#root, name)
      return { task: this.#currentOwners.get(dir) ?? name.slice(length, length + digestChars), dir }
    })
  }

  #unwatch(dir: string): void {
    this.#watches.get(dir)?.()
    this.#watches.delete(dir)
  }

  async #removeAll(found: readonly { readonly dir: string }[]): Promise<void> {
    for (const { dir } of found) {
      this.#unwatch(dir)
      // Any user can create a directory with a matching name.
      const owner = (await lstat(dir).catch(() => undefined))?.uid
      if (owner === process.getuid?.()) await rm(dir, { recursive: true, force: true })
    }
  }
}

function payloadFilesOf(task: Assigned): readonly ContainerFile[] {
  const payloads = payloadKinds.flatMap((kind) => Array.from(task[kind], ([target, data]) => ({ kind, target, data })))
  return payloads.map(({ kind, target, data }, at) => {
    const access = task.spec[kind].find((ref) => ref.target === target) ?? { target }
    return { name: String(at), data, path: payloadPath(kind, target), access }
  })
}

/** On macOS the engine runs in a virtual machine, and Colima shares only the home directory with it. */
function diskRoot(): string {
  return process.platform === 'darwin' ? join(homedir(), '.cache', 'skein') : tmpdir()
}

function digest(id: string): string {
  return sha256Hex(id).slice(0, digestChars)
}

async function setAccess(file: string, { target, uid = 0, gid = 0, mode = 0o444 }: Omit<PayloadRef, 'id'>): Promise<void> {
  await chmod(file, mode)
  try {
    await chown(file, uid, gid)
  } catch (cause) {
    // Only root can give a file away. The owner does not matter if the intended user can read the file anyway.
    if ((mode & 0o004) !== 0 || (uid === 0 && gid === 0) || uid === process.getuid?.()) return
    throw new Error(`${target} cannot be given to ${uid}:${gid}; run the peer as root, or use the mode 0444`, { cause })
  }
}
