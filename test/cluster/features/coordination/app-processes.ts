// Forks test apps that each embed a peer, and calls their commands over IPC. The lock, duty and job events that they print are
// collected in `history` and `jobHistory`.
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { systemClock } from '../../../../lib/base/system.js'
import { makeFoundingToken, type Status } from '../../../../lib/index.js'
import { type HolderEvent, idleSince } from '../../../simulation/features/coordination/history.js'
import type { JobHistoryEvent } from '../../../simulation/features/coordination/job-history.js'
import { eventually } from '../../../support/cluster.js'
import { freePorts } from '../../../support/ports.js'

type Callable = Record<string, (argument: never) => unknown>

export class App<Commands extends Callable> {
  id = ''
  readonly #fork: () => ChildProcess
  #child!: ChildProcess
  #closed!: Promise<unknown>

  constructor(forkChild: () => ChildProcess) {
    this.#fork = forkChild
  }

  /** Also restarts the app after `kill`. */
  async start(): Promise<void> {
    this.#child = this.#fork()
    this.#closed = once(this.#child, 'close')
    this.id = await this.#nextResponse()
  }

  /** One call at a time. */
  call<Name extends keyof Commands>(
    name: Name,
    argument?: Parameters<Commands[Name]>[0],
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    this.#child.send([name, argument])
    return this.#nextResponse()
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name)
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL')
    await this.#closed
  }

  async #nextResponse<T>(): Promise<T> {
    const died = this.#closed.then(() => Promise.reject(new Error('the app process ended')))
    const [[response]] = await Promise.race([once(this.#child, 'message'), died])
    return response
  }
}

/** The program takes its peer's options as JSON, and has at least the commands `status` and `invite`. */
export class AppProcesses<Commands extends Callable> implements AsyncDisposable {
  readonly apps: App<Commands>[] = []
  readonly history: HolderEvent[] = []
  readonly jobHistory: JobHistoryEvent[] = []
  readonly #program: URL
  readonly #sharedOptions: object
  readonly dir = mkdtempSync(join(tmpdir(), 'skein-apps-'))

  constructor(program = new URL('./peer-process.bundle.js', import.meta.url), sharedOptions = {}) {
    this.#sharedOptions = sharedOptions
    this.#program = program
  }

  async startManagers(): Promise<void> {
    for (let count = 0; count < 3; count++) await this.add('manager')
    await this.leader()
  }

  /** Bootstraps a cluster of three identical processes. Returns a function that starts another, with a new name and address. */
  async found(hasDirs: boolean): Promise<() => Promise<App<Commands>>> {
    const seeds = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const token = makeFoundingToken()
    let count = 0
    const start = (listen: string): Promise<App<Commands>> => {
      const dir = hasDirs ? join(this.dir, `pod-${count++}`) : undefined
      return this.fork({ join: `skein://${token}@${seeds.join(',')}`, expect: 3, listen, dir })
    }
    await Promise.all(seeds.map(start))
    return async () => {
      const listen = `127.0.0.1:${(await freePorts(1))[0]}`
      const app = await start(listen)
      seeds.unshift(listen) // as a host name would, that resolves to the running processes
      return app
    }
  }

  async add(role: 'manager' | 'worker', options = {}): Promise<App<Commands>> {
    const [port] = await freePorts(1)
    const invitation = await this.apps[0]?.call('invite', role as never)
    return await this.fork({
      dir: join(this.dir, String(this.apps.length)),
      listen: `127.0.0.1:${port}`,
      join: invitation,
      ...options,
    })
  }

  async fork(options: object | null): Promise<App<Commands>> {
    const app = new App<Commands>(() => {
      const child = fork(this.#program, [JSON.stringify(options && { ...this.#sharedOptions, ...options })], {
        execArgv: [],
        stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
      })
      createInterface({ input: child.stdout! }).on('line', (line) => {
        const event: HolderEvent | JobHistoryEvent = JSON.parse(line)
        if ('job' in event) this.jobHistory.push(event)
        else this.history.push(event)
      })
      return child
    })
    this.apps.push(app)
    await app.start()
    return app
  }

  /** Waits until the leader reaches all three voters. */
  leader(): Promise<App<Commands>> {
    return eventually('a leader of three voters', async () => {
      for (const app of this.apps.slice(0, 3)) {
        const { leading, quorum } = (await app.call('status')) as Status
        if (leading && quorum.reachable === 3) return app
      }
      return undefined
    })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.apps.map((app) => app.kill()))
    rmSync(this.dir, { recursive: true, force: true })
  }
}

/**
 * Waits until every lock and duty of the workload is active again, ignoring the node `without`. `after` names the fault, for the
 * error message.
 */
export async function resumed(history: readonly HolderEvent[], after: string, without?: { readonly id: string }): Promise<void> {
  const sinceMs = systemClock.now()
  await eventually(`all work runs after ${after}`, async () => {
    const idle = idleSince(
      history.filter(({ node }) => node !== without?.id),
      sinceMs,
    )
    if (idle.length > 0) throw new Error(`idle: ${idle.join(', ')}`)
    return true
  })
}
