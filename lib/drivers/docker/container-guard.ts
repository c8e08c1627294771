/**
 * Removes containers that must not outlive their peer: those of self-fencing tasks, and all those of a peer without a directory,
 * which can never return. A helper process acts when its standard input closes, so it also covers SIGKILL.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Socket } from 'node:net'

/** What the helper removes for one task. */
export interface Guarded {
  readonly container: string
  readonly networks: readonly string[]
  readonly dir: string | undefined
}

/** Reads lines of `[task, Guarded | null]`. It ignores the signals that a service manager sends to all of a peer's processes. */
const script = `
for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.on(signal, () => {})
const tasks = new Map()
const remove = (path) => new Promise((done) => require('node:http')
  .request({ socketPath: process.argv[1], method: 'DELETE', path, agent: false, signal: AbortSignal.timeout(60000) })
  .on('response', (response) => done(response.resume())).on('error', done).end())
require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const [task, guarded] = JSON.parse(line)
  guarded ? tasks.set(task, guarded) : tasks.delete(task)
}).on('close', async () => {
  const all = [...tasks.values()]
  await Promise.all(all.map(({ container }) => remove('/containers/' + container + '?force=1&v=1')))
  for (const { dir } of all) if (dir) require('node:fs').rmSync(dir, { recursive: true, force: true })
  for (const id of new Set(all.flatMap(({ networks }) => networks))) await remove('/networks/' + id)
})`

export class ContainerGuard {
  readonly #socket: string
  readonly #tasks = new Map<string, Guarded>()
  #helper: ChildProcess | undefined

  constructor(socket: string) {
    this.#socket = socket
  }

  watch(task: string, guarded: Guarded): void {
    this.#tasks.set(task, guarded)
    if (this.#helper === undefined) this.#spawn()
    else this.#send(task, guarded)
  }

  forget(task: string): void {
    if (this.#tasks.delete(task)) this.#send(task, null)
  }

  /** Resolves when the helper has removed what is still guarded. */
  async close(): Promise<void> {
    this.#tasks.clear()
    const helper = this.#helper
    if (helper === undefined) return
    helper.ref()
    helper.stdin?.end()
    await once(helper, 'exit')
  }

  #spawn(): void {
    const env = { ELECTRON_RUN_AS_NODE: '1' }
    const helper = spawn(process.execPath, ['-e', script, '--', this.#socket], {
      env,
      stdio: ['pipe', 'ignore', 'ignore'],
      detached: true,
    })
    const gone = (_cause: unknown, signal?: string | null): void => {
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

  #send(task: string, guarded: Guarded | null): void {
    this.#helper?.stdin?.write(`${JSON.stringify([task, guarded])}\n`)
  }
}
