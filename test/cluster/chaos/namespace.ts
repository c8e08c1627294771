import { type ChildProcessByStdio, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable, Writable } from 'node:stream'

type Holder = ChildProcessByStdio<Writable, Readable, null>

/** What a namespace separates, as `unshare` and `nsenter` name it. */
const flags = { network: '-n', mounts: '-m' } as const
export type NamespaceKind = keyof typeof flags

/**
 * An anonymous Linux network or mount namespace, kept alive by an idle child that exits whenever this process does. So the
 * namespace, its links and its mounts are never left behind.
 */
export class Namespace {
  readonly #holder: Holder
  readonly #flag: string

  private constructor(holder: Holder, flag: string) {
    this.#holder = holder
    this.#flag = flag
  }

  static async open(kind: NamespaceKind = 'network'): Promise<Namespace> {
    const flag = flags[kind]
    // `cat` exits when its standard input closes, which happens when this process exits.
    const holder = spawn('unshare', [flag, 'sh', '-c', 'echo && exec cat'], { stdio: ['pipe', 'pipe', 'inherit'] })
    const opened = await Promise.race([once(holder.stdout, 'data'), once(holder, 'exit').then(() => undefined)])
    if (opened === undefined) throw new Error(`no namespace for ${kind}: unshare ended with ${holder.exitCode}`)
    holder.unref()
    return new Namespace(holder, flag)
  }

  get pid(): number {
    return this.#holder.pid as number
  }

  /** The command line that runs a program in it. */
  command(file: string, args: readonly string[]): readonly [file: string, args: readonly string[]] {
    return ['nsenter', ['-t', String(this.pid), this.#flag, file, ...args]]
  }

  /** Releases the namespace, which disappears when its last process exits. Idempotent. */
  async close(): Promise<void> {
    if (this.#holder.exitCode !== null || this.#holder.signalCode !== null) return
    this.#holder.ref()
    const gone = once(this.#holder, 'exit')
    this.#holder.kill('SIGKILL')
    await gone
  }
}
