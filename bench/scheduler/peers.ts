/** Peers in child processes that report their processor time and how long their event loop was held. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { type Client, connect, createPeer, inlineDriver, type PeerOptions, processDriver } from '../../lib/index.js'

/** Counted since the previous reading. */
export interface Reading {
  readonly cpuMs: number
  readonly loopP99Ms: number
  readonly loopMaxMs: number
}

export const idleTask = { driver: 'inline', command: ['idle'] }
const file = fileURLToPath(import.meta.url)

export class Peers implements AsyncDisposable {
  readonly #children: ChildProcess[] = []
  #client: Client | undefined

  /** If there are workers, the managers take no tasks. */
  async start(managers: number, workers: number): Promise<Client> {
    const manager = { availability: workers === 0 ? 'active' : 'drain' } as const
    const join = await this.#fork(manager)
    const client = await connect(join)
    this.#client = client
    const worker = { join: await client.invite('worker') }
    await Promise.all(
      Array.from({ length: managers + workers - 1 }, (_, at) => this.#fork(at < managers - 1 ? { ...manager, join } : worker)),
    )
    await until(async () => (await client.nodes.list()).items.every(({ state, raft }) => state === 'ready' && raft !== 'learner'))
    return client
  }

  /** Managers first. */
  async read(): Promise<readonly Reading[]> {
    return await Promise.all(this.#children.map((child) => sendRequest<Reading>(child, 'read')))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client?.[Symbol.asyncDispose]()
    // The peers have no directories, and their guardians end their processes.
    await Promise.all(this.#children.filter((child) => child.kill('SIGKILL')).map((child) => once(child, 'exit')))
  }

  #fork(options: PeerOptions): Promise<string> {
    const child = fork(file, { execArgv: ['--max-old-space-size=4096'] })
    this.#children.push(child)
    return sendRequest(child, { ...options, name: `p${this.#children.length}` })
  }
}

export async function until(holds: () => Promise<boolean>, everyMs = 20): Promise<void> {
  const signal = AbortSignal.timeout(900_000)
  while (!(await holds())) await setTimeout(everyMs, undefined, { signal })
}

async function sendRequest<Reply>(child: ChildProcess, question: string | object): Promise<Reply> {
  child.send(question)
  return (await once(child, 'message', { signal: AbortSignal.timeout(120_000) }))[0]
}

async function serve(): Promise<void> {
  process.once('disconnect', () => process.exit())
  const [options] = (await once(process, 'message')) as [PeerOptions]
  const idle = ({ signal }: { signal: AbortSignal }) =>
    new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))
  const peer = await createPeer({ ...options, drivers: [processDriver(), inlineDriver({ functions: { idle } })] })
  const loop = monitorEventLoopDelay({ resolution: 5 })
  let before = process.cpuUsage()
  process.on('message', () => {
    const { user, system } = process.cpuUsage(before)
    process.send?.({ cpuMs: (user + system) / 1e3, loopP99Ms: loop.percentile(99) / 1e6, loopMaxMs: loop.max / 1e6 })
    before = process.cpuUsage()
    loop.reset()
    loop.enable()
  })
  process.send?.(options.join ?? (await peer.invite('manager')))
}

if (process.argv[1] === file) await serve()
