/**
 * Gives containers their secrets and configs as read-only bind mounts of files on a tmpfs. Each task has a private directory with
 * a random suffix, which outlives the peer as the container does.
 */
import { createHash } from 'node:crypto'
import { chmod, chown, lstat, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, posix } from 'node:path'
import type Dockerode from 'dockerode'
import type { PayloadRef } from '../../../model/data/payload.js'
import type { Assigned } from '../driver.js'
import { isTmpfs } from '../process/task-files.js'

/** Where Docker puts a relative target. */
const bases = { secrets: '/run/secrets', configs: '/' } as const
const digestChars = 16

export class PayloadFiles {
  readonly #memory: string
  /** Configs may lie on disk, so they also work on a host without a tmpfs. */
  readonly #root: string
  readonly #prefix: string

  constructor(memory: string, node: string) {
    this.#memory = memory
    this.#root = isTmpfs(memory) ? memory : tmpdir()
    this.#prefix = `skein-container-${digest(node)}-`
  }

  /** Writes the task's files. Returns their mounts, and their directory if there are any. */
  async write(task: Assigned): Promise<{ readonly dir?: string; readonly mounts: readonly Dockerode.MountSettings[] }> {
    if (task.secrets.size + task.configs.size === 0) return { mounts: [] }
    if (task.secrets.size > 0 && !isTmpfs(this.#root))
      throw new Error(`secrets are never written to disk, and ${this.#memory} is not a writable tmpfs; mount one there`)
    const dir = await mkdtemp(join(this.#root, this.#prefix + digest(task.id)))
    const mounts: Dockerode.MountSettings[] = []
    for (const kind of ['secrets', 'configs'] as const) {
      for (const [target, data] of task[kind]) {
        const file = join(dir, String(mounts.length))
        await writeFile(file, data, { mode: 0o600 })
        await setAccess(file, task.spec[kind].find((ref) => ref.target === target) ?? { target })
        mounts.push({ Type: 'bind', Source: file, Target: posix.resolve(bases[kind], target), ReadOnly: true })
      }
    }
    return { dir, mounts }
  }

  /** An empty directory that `keepOnly` treats as the task's. */
  scratch(task: string): Promise<string> {
    return mkdtemp(join(this.#root, this.#prefix + digest(task)))
  }

  async remove({ id, spec, secrets, configs }: Assigned): Promise<void> {
    if (spec.secrets.length + spec.configs.length + secrets.size + configs.size === 0) return
    await this.#removeAll((await this.#list()).filter(({ task }) => task === digest(id)))
  }

  /** Removes the files of all other tasks. Reads `tasks` after listing the files, so that a task that starts meanwhile is safe. */
  async keepOnly(tasks: ReadonlySet<string>): Promise<void> {
    const found = await this.#list()
    const kept = new Set([...tasks].map(digest))
    await this.#removeAll(found.filter(({ task }) => !kept.has(task)))
  }

  async #list(): Promise<readonly { readonly task: string; readonly dir: string }[]> {
    const { length } = this.#prefix
    const names = (await readdir(this.#root)).filter((name) => name.startsWith(this.#prefix))
    return names.map((name) => ({ task: name.slice(length, length + digestChars), dir: join(this.#root, name) }))
  }

  async #removeAll(found: readonly { readonly dir: string }[]): Promise<void> {
    for (const { dir } of found) {
      // Any user can create a directory with a matching name.
      const owner = (await lstat(dir).catch(() => undefined))?.uid
      if (owner === process.getuid?.()) await rm(dir, { recursive: true, force: true })
    }
  }
}

function digest(id: string): string {
  return createHash('sha256').update(id).digest('hex').slice(0, digestChars)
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
