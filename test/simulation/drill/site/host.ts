/**
 * A host of the drill (the chaos test), made of Linux namespaces. It has a disk, a network cable, a real Docker engine, and a
 * peer that runs with the settings of the systemd unit `docs/skein-containers.service`.
 */
import { chownSync, existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { eventually, lowCpuGoEnv } from '../../../support/engine.js'
import { accounts, UnitFile } from '../../../support/unit-file.js'
import type { HostName } from '../steps.js'
import { Boot, type Output, type RunOptions } from './boot.js'
import { Daemon } from './daemon.js'
import { Disk } from './disk.js'
import { Engine } from './engine.js'
import { projectDir, type Release } from './software.js'

export interface HostOptions {
  readonly name: HostName
  readonly number: number
  /** The host keeps its disk here. */
  readonly dir: string
  readonly logDir: string
  readonly software: string
  /** The engine's program and flags. */
  readonly dockerd: readonly string[]
  /** The peer runs as root, without the unit's `ExecStopPost`. */
  readonly asRoot: boolean
}

export type HostRunOptions = RunOptions & { readonly asPeer?: boolean }

export const unit = new UnitFile(join(projectDir, 'docs', 'skein-containers.service'))
export const peerDir = `/var/lib/${unit.words('StateDirectory')[0]}`

export class Host {
  readonly name: HostName
  readonly address: string
  readonly disk: Disk
  readonly engine: Engine
  readonly peer: Daemon
  /** These three apply from the peer's next start on. */
  release: Release = 'current'
  keepsTasks = false
  join: string | undefined
  readonly #options: HostOptions
  readonly #dockerd: Daemon
  #boot: Boot | undefined
  #cuts = 0

  constructor(options: HostOptions) {
    const { name, number, dir, logDir, dockerd } = options
    this.#options = options
    this.name = name
    this.address = `10.99.0.${number}`
    this.disk = new Disk(dir)
    this.engine = new Engine(() => this.#boot?.pathOf('/run/docker.sock'))
    const times = { restartMs: Number(unit.words('RestartSec')) * 1_000, stopMs: Number(unit.words('TimeoutStopSec')) * 1_000 }
    this.#dockerd = new Daemon({
      ...times,
      logFile: join(logDir, `${name}-engine.log`),
      finalCodes: [],
      spawn: () => this.#booted.spawn([...dockerd, `--group=${accounts.docker}`], { env: lowCpuGoEnv }),
    })
    this.peer = new Daemon({
      ...times,
      logFile: join(logDir, `${name}-peer.log`),
      finalCodes: unit.words('RestartPreventExitStatus').map(Number),
      spawn: () => this.#spawnPeer(),
      cleanUp: () => this.#cleanUpPeer(),
    })
  }

  /** False while the peer's directory is new. */
  get hasIdentity(): boolean {
    return existsSync(this.pathOf(`${peerDir}/identity.json`))
  }

  /** Resolves when the engine has started. The caller starts the peer. */
  async switchOn(): Promise<void> {
    this.#boot = await Boot.begin({ ...this.#options, disk: this.disk.dir })
    if (this.#cuts === 0) this.#boot.plugIn()
    await this.startEngine()
  }

  async cutPower(): Promise<void> {
    const boot = this.#booted
    const ends = [this.peer.abandon(), this.#dockerd.abandon()]
    this.#boot = undefined
    await Promise.all([boot.end(), ...ends])
  }

  async startEngine(): Promise<void> {
    this.#dockerd.start()
    await eventually(
      `the engine of ${this.name} starts`,
      async () => this.#dockerd.lastOutput !== '' || (await this.engine.isResponsive()),
    )
  }

  stopEngine(): Promise<void> {
    return this.#dockerd.stop()
  }

  cutCable(): void {
    this.#cuts++
    this.#boot?.unplug()
  }

  reconnectCable(): void {
    if (--this.#cuts === 0) this.#boot?.plugIn()
  }

  /** Runs a program as root, or with the peer's rights. */
  run(args: readonly string[], { asPeer = false, ...options }: HostRunOptions = {}): Promise<Output> {
    const env = { RELEASE: this.release, SKEIN_DIR: peerDir, ...options.env }
    const command = asPeer ? [...this.#asPeer, ...args] : args
    return this.#boot?.run(command, { ...options, env }) ?? Promise.resolve({ code: -1, stdout: '', stderr: 'the host is off' })
  }

  /** The command prefix that gives a program the peer's rights. */
  get #asPeer(): readonly string[] {
    return this.#options.asRoot ? [] : ['setpriv', ...unit.rights]
  }

  /** As systemd does for `StateDirectory`. */
  makePeerDir(): void {
    const dir = this.pathOf(peerDir)
    mkdirSync(dir, { recursive: true })
    if (!this.#options.asRoot) chownSync(dir, unit.user, unit.user)
  }

  /** Where the drill's own process finds a file below /var/lib or /srv. */
  pathOf(path: string): string {
    return join(this.disk.dir, path.replace(/^\/var/, ''))
  }

  get #booted(): Boot {
    if (this.#boot === undefined) throw new Error(`${this.name} is off`)
    return this.#boot
  }

  #spawnPeer() {
    this.makePeerDir()
    const flags = ['--name', this.name, ...(this.keepsTasks ? ['--keep-tasks'] : [])]
    const env = { RELEASE: this.release, ...(this.join !== undefined && { SKEIN_JOIN: this.join }) }
    return this.#booted.spawn([...this.#asPeer, ...unit.words('ExecStart'), ...flags], { env })
  }

  /** `ExecStopPost`. With `KillMode=process`, systemd leaves the unit's other processes alone. */
  async #cleanUpPeer(): Promise<void> {
    if (this.#options.asRoot) return
    await this.run(unit.words('ExecStopPost'), { asPeer: true })
  }
}
