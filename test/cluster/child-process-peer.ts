import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Readable, Writable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import type { PeerOptions } from '../../lib/index.js'
import { freshDir, type Teardown } from '../support/cluster.js'
import type { Ready } from './chaos/peer-process.js'
import type { ClockJump } from './chaos/shiftable-clock.js'

const peerFile = fileURLToPath(new URL('./chaos/peer-process.bundle.js', import.meta.url))

/** A peer in a child process, so that a test can kill it, suspend and resume it, or make its clocks jump. */
export class ChildProcessPeer {
  readonly ready: Ready
  /** What it logged. */
  readonly logs: string[]
  readonly #child: ChildProcessByStdio<Writable, Readable, Readable>

  private constructor(child: ChildProcessByStdio<Writable, Readable, Readable>, ready: Ready, logs: string[]) {
    this.#child = child
    this.ready = ready
    this.logs = logs
  }

  /** @param options `dir: undefined` runs in memory. If `dir` is omitted, the peer gets a fresh directory. */
  static async start(
    t: Teardown,
    options: Omit<PeerOptions, 'dir'> & { readonly dir?: string | undefined },
  ): Promise<ChildProcessPeer> {
    const child = spawn(process.execPath, [peerFile, JSON.stringify({ name: 'laptop', dir: freshDir(t), ...options })], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: { ...process.env, DEBUG: 'skein:info,skein:warn,skein:error', DEBUG_COLORS: '0' },
    })
    t.teardown(async () => {
      if (child.exitCode !== null || child.signalCode !== null) return
      child.kill('SIGKILL')
      await once(child, 'exit')
    })
    const logs: string[] = []
    createInterface({ input: child.stderr }).on('line', (line) => logs.push(line))
    const [line] = (await Promise.race([
      once(createInterface({ input: child.stdout }), 'line'),
      once(child, 'exit').then(() => Promise.reject(new Error(`the laptop ended: ${logs.join('\n')}`))),
    ])) as [string]
    return new ChildProcessPeer(child, JSON.parse(line) as Ready, logs)
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  /** Suspends the process until `goOn`. */
  stop(): void {
    this.#child.kill('SIGSTOP')
  }

  goOn(): void {
    this.#child.kill('SIGCONT')
  }

  jump(jump: ClockJump): void {
    this.#child.stdin.write(`${JSON.stringify(jump)}\n`)
  }
}
