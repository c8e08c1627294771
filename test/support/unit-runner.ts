/** Runs a unit file as systemd would, inside a lab: with its user, groups, capabilities, `KillMode` and `ExecStopPost`. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'

/** The lab has no accounts of its own, so these names stand for numbers. */
export const accounts: Readonly<Record<string, number>> = { skein: 4241, docker: 4242 }

export class UnitRunner {
  readonly #settings = new Map<string, string>()
  readonly #path: string
  #main: ChildProcess | undefined
  /** Resolves when the main process has ended and the unit has stopped. */
  stopped: Promise<void> = Promise.resolve()

  /** @param path The PATH on which `skein` lies. */
  constructor(file: string, path: string) {
    for (const [, key = '', value = ''] of readFileSync(file, 'utf8').matchAll(/^(\w+)=(.*)$/gm)) this.#settings.set(key, value)
    this.#path = path
  }

  words(key: string): readonly string[] {
    return this.#settings.get(key)?.split(' ') ?? []
  }

  start(): void {
    const state = `/var/lib/${this.words('StateDirectory')[0]}`
    mkdirSync(state, { recursive: true })
    chownSync(state, this.#user, this.#user)
    this.#main = spawn('setpriv', this.#asUnit('ExecStart'), { env: { PATH: this.#path }, cwd: '/', stdio: 'ignore' })
    this.stopped = once(this.#main, 'exit').then(() => {
      this.#signalAll('SIGKILL')
      if (this.#settings.has('ExecStopPost'))
        execFileSync('setpriv', this.#asUnit('ExecStopPost'), { env: { PATH: this.#path }, cwd: '/' })
    })
  }

  /** The other processes are frozen first, so that none of them acts before systemd's signal would arrive. */
  async crash(): Promise<void> {
    this.#signalAll('SIGSTOP')
    this.#main?.kill('SIGKILL')
    await this.stopped
  }

  async stop(): Promise<void> {
    if (this.words('KillMode')[0] === 'mixed') this.#main?.kill('SIGTERM')
    else this.#signalAll('SIGTERM')
    await this.stopped
  }

  get #user(): number {
    return accounts[this.words('User')[0] ?? ''] ?? 0
  }

  #asUnit(key: string): readonly string[] {
    const groups = [this.#user, ...this.words('SupplementaryGroups').map((name) => accounts[name])]
    const capabilities = this.words('AmbientCapabilities').map((name) => `+${name.slice('CAP_'.length).toLowerCase()}`)
    const sets = capabilities.length === 0 ? [] : ['inh', 'ambient'].map((set) => `--${set}-caps=${capabilities.join(',')}`)
    return [`--reuid=${this.#user}`, `--regid=${this.#user}`, `--groups=${groups.join(',')}`, ...sets, ...this.words(key)]
  }

  /** The user's processes stand for the unit's control group. The lab's /proc shows no process outside the lab. */
  #signalAll(signal: NodeJS.Signals): void {
    for (const pid of readdirSync('/proc').filter((name) => /^\d+$/.test(name))) {
      try {
        if (readFileSync(`/proc/${pid}/status`, 'utf8').includes(`\nUid:\t${this.#user}\t`)) process.kill(Number(pid), signal)
      } catch {
        // The process has ended meanwhile.
      }
    }
  }
}
