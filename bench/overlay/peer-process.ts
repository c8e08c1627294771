/** A process that runs peers, as seen by the benchmark that orders it. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { cpuMsOf } from '../raft/cluster.js'
import { starter } from './group.js'
import type { IdleOrder } from './idle-peers.js'

/** One file with all it needs, as an app is deployed. */
const bundle = fileURLToPath(new URL('./idle-peers.bundle.cjs', import.meta.url))

const running = new Set<ChildProcess>()
// Kill the children on any exit, before their directories are removed.
process.prependListener('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export class PeerProcess {
  readonly child: ChildProcess
  #nextTag = 1

  /** `execArgv`: Node's own flags. */
  constructor({
    execArgv = [],
    env = process.env,
  }: { readonly execArgv?: readonly string[]; readonly env?: NodeJS.ProcessEnv } = {}) {
    this.child = fork(starter, [bundle], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      execArgv: [...execArgv],
      env,
    })
    running.add(this.child)
    this.child.once('exit', () => running.delete(this.child))
  }

  async request(order: IdleOrder): Promise<unknown> {
    const tag = this.#nextTag++
    this.child.send({ tag, order })
    return new Promise((resolve, reject) => {
      const over = (): void => {
        this.child.off('message', onMessage)
        this.child.off('exit', gone)
      }
      const gone = (): void => {
        over()
        reject(new Error(`${order.type}: its process ended`))
      }
      const onMessage = (message: { readonly tag: number; readonly answer?: unknown; readonly error?: string }): void => {
        if (message.tag !== tag) return
        over()
        if (message.error === undefined) resolve(message.answer)
        else reject(new Error(`${order.type}: ${message.error}`))
      }
      this.child.on('message', onMessage)
      this.child.once('exit', gone)
    })
  }

  /** Counts ready nodes according to the process's first peer, which is a manager. */
  async readyNodes(): Promise<number> {
    const states = (await this.request({ type: 'nodes' })) as string[]
    return states.filter((state) => state === 'ready').length
  }

  /** Milliseconds of processor time so far; NaN where the system does not tell. */
  cpuMs(): number {
    return cpuMsOf([this.child.pid as number]) ?? Number.NaN
  }

  async end(): Promise<void> {
    if (this.child.exitCode !== null || this.child.signalCode !== null) return
    const ended = once(this.child, 'exit')
    if (this.child.connected) this.child.disconnect()
    await ended
  }
}
