/**
 * A watchdog process that removes containers that must not outlive their peer: those of self-fencing tasks, which must never run
 * twice, and all those of a peer without a data directory, which can never return. It also unpauses containers that the peer had
 * paused, even if the peer only hangs.
 *
 * The helper acts when its standard input closes, so it also covers SIGKILL. A supervisor may kill the helper too, so the list is
 * also kept in a file for `skein fence`.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { codeOf, messageOf, SkeinError } from '../../../base/errors.js'
import { mkdir, rename, rm, writeFile } from '../../../base/storage/queued-files.js'

/** What the helper removes for one task. */
export interface GuardedResources {
  readonly container: string
  readonly networks: readonly string[]
  readonly dir: string | undefined
  /** The container is resumed instead. */
  readonly isPaused?: boolean
}

interface GuardFile {
  readonly socket: string
  readonly tasks: readonly GuardedResources[]
}

const fileName = 'guarded.json'

/**
 * Returns a test for the containers that the last peer in this directory may have left paused. Call it before the first `watch`.
 * Never rejects.
 */
export async function pausedByLastPeer(driverDir: string | undefined): Promise<(container: string) => boolean> {
  try {
    const { tasks }: GuardFile =
      driverDir === undefined ? { tasks: [] } : JSON.parse(await readFile(join(driverDir, fileName), 'utf8'))
    const paused = tasks.flatMap(({ container, isPaused }) => (isPaused ? container : []))
    return (container) => paused.includes(container)
  } catch (error) {
    // If the file is damaged, it is better to undo an operator's pause than to leave a service frozen.
    return () => codeOf(error) !== 'ENOENT'
  }
}

/**
 * Does the helper's work for a peer that has ended. Resolves with the ids of the containers that were still there.
 * @throws {SkeinError} ERR_SKEIN_UNREACHABLE, ERR_SKEIN_STORAGE
 */
export async function removeGuarded(driverDir: string): Promise<readonly string[]> {
  const file = join(driverDir, fileName)
  let listed: GuardFile
  try {
    listed = JSON.parse(await readFile(file, 'utf8'))
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return []
    throw new SkeinError('ERR_SKEIN_STORAGE', `${file} cannot be read: ${messageOf(cause)}`, { file }, { cause })
  }
  const { Engine, ignoreStatuses } = await import('./engine.js')
  const engine = new Engine(listed.socket)
  const removed = await Promise.all(
    listed.tasks.map(async ({ container, dir, isPaused }) => {
      // The engine answers 500 if the helper has resumed it already.
      if (isPaused)
        return await engine
          .call('POST', `/containers/${container}/unpause`)
          .catch(ignoreStatuses(404, 409, 500))
          .then(() => [])
      const request = engine.call('DELETE', `/containers/${container}`, { query: { force: true, v: true } })
      // 409: the helper has survived, and is removing the container.
      const isRemoved = await request.then(() => true, ignoreStatuses(404, 409))
      if (dir !== undefined) await rm(dir, { recursive: true, force: true })
      return isRemoved ? [container] : []
    }),
  )
  await rm(file, { force: true })
  return removed.flat()
}

/**
 * The helper's source. It reads JSON lines of `[task, GuardedResources | null]`, each of which is also a heartbeat. It ignores
 * the signals that a service manager sends to all of a peer's processes.
 */
const script = `
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(signal, () => {})
const tasks = new Map()
const call = (method, path) => new Promise((done) => require('node:http')
  .request({ socketPath: process.argv[1], method, path, agent: false, signal: AbortSignal.timeout(60000) })
  .on('response', (response) => done(response.resume())).on('error', done).end())
const silence = setTimeout(() => {
  for (const { container, isPaused } of tasks.values()) if (isPaused) call('POST', '/containers/' + container + '/unpause')
}, Number(process.argv[2])).unref()
require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
  silence.refresh()
  const [task, guarded] = JSON.parse(line)
  guarded ? tasks.set(task, guarded) : tasks.delete(task)
}).on('close', async () => {
  const all = [...tasks.values()]
  await Promise.all(all.map(({ container, isPaused }) =>
    isPaused ? call('POST', '/containers/' + container + '/unpause') : call('DELETE', '/containers/' + container + '?force=1&v=1')))
  for (const { dir } of all) if (dir) require('node:fs').rmSync(dir, { recursive: true, force: true })
  for (const id of new Set(all.flatMap(({ networks }) => networks))) await call('DELETE', '/networks/' + id)
})`

export class ContainerGuard {
  readonly #socket: string
  readonly #dir: string | undefined
  readonly #tasks = new Map<string, GuardedResources>()
  readonly #silenceMs: number
  readonly #serially = limitConcurrency(1)
  #isSaving = false
  #helper: ChildProcess | undefined

  /**
   * @param dir The driver's directory.
   * @param silenceMs If the peer sends no heartbeat for this long, its paused containers are resumed. A shorter time would fail
   * the volume snapshots of a busy peer.
   */
  constructor(socket: string, dir: string | undefined, silenceMs = 10_000) {
    this.#silenceMs = silenceMs
    this.#socket = socket
    this.#dir = dir
  }

  /** Resolves once the container is listed in the file. Start or pause it only then. */
  async watch(task: string, guarded: GuardedResources): Promise<void> {
    this.#tasks.set(task, guarded)
    if (this.#helper === undefined) this.#spawn()
    else this.#send(task, guarded)
    await this.#save()
  }

  forget(task: string): void {
    if (!this.#tasks.delete(task)) return
    this.#send(task, null)
    void this.#save()
  }

  /** Resolves when the helper has removed what is still guarded. */
  async close(): Promise<void> {
    this.#tasks.clear()
    const helper = this.#helper
    helper?.ref()
    helper?.stdin?.end()
    await Promise.all([helper && once(helper, 'exit'), this.#serially(async () => undefined)])
  }

  /**
   * Never rejects. On a hung disk a synchronous write would freeze the peer, which then could not stop its self-fencing tasks. The
   * file is not synced, because a power cut ends the containers.
   */
  async #save(): Promise<void> {
    const dir = this.#dir
    if (dir === undefined) return
    const file = join(dir, fileName)
    const listed: GuardFile = { socket: this.#socket, tasks: [...this.#tasks.values()] }
    await this.#serially(async () => {
      this.#isSaving = true
      try {
        await mkdir(dir, { recursive: true, mode: 0o700 })
        await writeFile(`${file}.new`, JSON.stringify(listed))
        await rename(`${file}.new`, file)
      } catch {
        // A disk that refuses this also refuses the task's state, and the peer stops its tasks.
      }
      this.#isSaving = false
    })
  }

  #spawn(): void {
    const env = { ELECTRON_RUN_AS_NODE: '1' }
    const helper = spawn(process.execPath, ['-e', script, '--', this.#socket, String(this.#silenceMs)], {
      env,
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    })
    // A write that hangs stops the heartbeats, so that no container stays paused while the next pause waits for the disk.
    const beat = (): unknown =>
      !this.#isSaving && [...this.#tasks.values()].some(({ isPaused }) => isPaused) && this.#send('', null)
    const beats = setInterval(beat, this.#silenceMs / 10).unref()
    const gone = (_cause: unknown, signal?: string | null): void => {
      clearInterval(beats)
      this.#helper = undefined
      // A helper that failed by itself is started again only by the next task, which avoids a busy loop.
      if (signal === 'SIGKILL' && this.#tasks.size > 0) this.#spawn()
    }
    helper.on('error', gone).on('exit', gone).unref()
    const input = helper.stdin as Socket | undefined
    input?.on('error', () => {}).unref() // `gone` handles a dead helper
    this.#helper = helper
    for (const [task, guarded] of this.#tasks) this.#send(task, guarded)
  }

  #send(task: string, guarded: GuardedResources | null): void {
    this.#helper?.stdin?.write(`${JSON.stringify([task, guarded])}\n`)
  }
}
