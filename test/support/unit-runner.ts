/**
 * Runs a unit file as systemd would, with its user, groups, capabilities, `KillMode` and `ExecStopPost`. It signals all processes
 * of the unit's user, so it must run inside the tests' sandbox (the lab).
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { chownSync, mkdirSync } from 'node:fs'
import { processesOfUser, signal } from './processes.js'
import { UnitFile } from './unit-file.js'

export class UnitRunner {
  readonly file: UnitFile
  readonly #path: string
  #main: ChildProcess | undefined
  /** Resolves when the main process has ended and the unit has stopped. */
  stopped: Promise<void> = Promise.resolve()

  /** @param path A PATH that contains `skein`. */
  constructor(file: string, path: string) {
    this.file = new UnitFile(file)
    this.#path = path
  }

  /** @param flags Extra arguments for `ExecStart`, as a systemd drop-in would add them. */
  start(flags: readonly string[] = []): void {
    const state = `/var/lib/${this.file.words('StateDirectory')[0]}`
    mkdirSync(state, { recursive: true })
    chownSync(state, this.file.user, this.file.user)
    this.#main = spawn('setpriv', [...this.#asUnit('ExecStart'), ...flags], {
      env: { PATH: this.#path },
      cwd: '/',
      stdio: 'ignore',
    })
    this.stopped = once(this.#main, 'exit').then(() => {
      if (this.#killMode !== 'process') this.#signalAll('SIGKILL')
      if (this.file.words('ExecStopPost').length > 0)
        execFileSync('setpriv', this.#asUnit('ExecStopPost'), { env: { PATH: this.#path }, cwd: '/' })
    })
  }

  /** The other processes are frozen first, so that none of them acts before systemd's signal would arrive. */
  async crash(): Promise<void> {
    if (this.#killMode !== 'process') this.#signalAll('SIGSTOP')
    this.#main?.kill('SIGKILL')
    await this.stopped
  }

  async stop(): Promise<void> {
    if (this.#killMode === 'mixed' || this.#killMode === 'process') this.#main?.kill('SIGTERM')
    else this.#signalAll('SIGTERM')
    await this.stopped
  }

  get #killMode(): string | undefined {
    return this.file.words('KillMode')[0]
  }

  #asUnit(key: string): readonly string[] {
    return [...this.file.rights, ...this.file.words(key)]
  }

  /** The user's processes stand for the unit's control group. */
  #signalAll(name: NodeJS.Signals): void {
    signal(processesOfUser(this.file.user), name)
  }
}
