/** A program that a host keeps running, as systemd does with `Restart=on-failure`. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { signalChildren } from '../../../support/processes.js'
import { timeOf } from '../transcript.js'

export interface DaemonOptions {
  readonly logFile: string
  readonly restartMs: number
  /** After this time a stop becomes SIGKILL. */
  readonly stopMs: number
  /** Exit codes after which the program is not started again, besides 0. */
  readonly finalCodes: readonly number[]
  spawn(): ChildProcessWithoutNullStreams
  /** Runs after each end of the program, unless the host is gone. */
  cleanUp?(): Promise<unknown>
}

export class Daemon {
  readonly #options: DaemonOptions
  #stopping = new AbortController()
  #isAbandoned = false
  #child: ChildProcessWithoutNullStreams | undefined
  #ended: Promise<void> = Promise.resolve()
  /** What the program printed in the last run that failed. Empty once it is started by hand. */
  lastOutput = ''

  constructor(options: DaemonOptions) {
    this.#options = options
  }

  start(): void {
    this.#stopping = new AbortController()
    this.#isAbandoned = false
    this.lastOutput = ''
    this.#ended = this.#supervise(this.#stopping.signal)
  }

  async stop(): Promise<void> {
    this.#stopping.abort()
    this.#signal('SIGTERM')
    const timer = setTimeout(() => this.#signal('SIGKILL'), this.#options.stopMs)
    await this.#ended
    clearTimeout(timer)
  }

  /** The program is started again, as after any crash. */
  kill(): void {
    this.#signal('SIGKILL')
  }

  /** The host is about to lose its power. Resolves when the program has ended. */
  abandon(): Promise<void> {
    this.#isAbandoned = true
    this.#stopping.abort()
    return this.#ended
  }

  async #supervise(stopping: AbortSignal): Promise<void> {
    const { finalCodes, restartMs } = this.#options
    while (!stopping.aborted) {
      const code = await this.#runOnce()
      if (!this.#isAbandoned) await this.#options.cleanUp?.()
      if (code === 0 || finalCodes.includes(code)) return
      await sleep(restartMs, undefined, { signal: stopping }).catch(() => undefined)
    }
  }

  async #runOnce(): Promise<number> {
    const child = this.#options.spawn()
    this.#child = child
    this.#log('-- started')
    const output: string[] = []
    child.stdin.end()
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (line) => {
        if (output.push(line) > 20) output.shift()
        this.#log(line)
      })
    const [code, signal] = await once(child, 'exit')
    this.#child = undefined
    this.#log(`-- ended with ${code ?? signal}`)
    if (code !== 0 && !this.#stopping.signal.aborted) this.lastOutput = output.join('\n')
    return (code as number | null) ?? -1
  }

  #signal(name: NodeJS.Signals): void {
    if (this.#child === undefined) return
    this.#log(`-- ${name}`)
    signalChildren(this.#child, name)
  }

  #log(line: string): void {
    appendFileSync(this.#options.logFile, `${timeOf(performance.now())}  ${line}\n`)
  }
}
