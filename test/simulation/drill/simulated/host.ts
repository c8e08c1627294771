/** A simulated host: its container engine, its disk, and a supervisor that restarts its peer as systemd would. */
import { isSkeinError, messageOf } from '../../../../lib/base/errors.js'
import type { HostName } from '../steps.js'
import type { Directory } from './directory.js'
import { Engine } from './engine.js'
import { Peer } from './peer.js'
import type { Site } from './site.js'

export type Tasks = 'keep-tasks' | 'stop-tasks'

const restartMs = 2_000

export class Host {
  readonly name: HostName
  readonly address: string
  readonly writeMs: number
  isHung = false
  readonly #sim: Site
  /** Whether the peer runs with `--keep-tasks`, which decides what an orderly stop does with its tasks. */
  readonly usualStop: Tasks
  engine: Engine
  directory: Directory | undefined
  peer: Peer | undefined
  /** A peer on the `previous` release runs this code too, but reports the minimum feature level. */
  release: 'previous' | 'present' = 'present'
  /** The number of active faults on each part. Faults can overlap, and a part recovers when its count reaches zero. */
  readonly #blockers = { peer: 0, engine: 0, disk: 0 }
  #stopped: Promise<void> | undefined
  #killed = (): void => undefined

  constructor(sim: Site, name: HostName) {
    this.#sim = sim
    this.name = name
    this.address = `${name}:7946`
    this.writeMs = sim.time.between(1, 8)
    this.usualStop = sim.time.random() < 0.5 ? 'keep-tasks' : 'stop-tasks'
    this.engine = new Engine(sim, name)
  }

  get isFull(): boolean {
    return this.#blockers.disk > 0
  }

  /** Starts the peer unless something prevents that. */
  startPeer(): void {
    if (this.peer !== undefined || this.directory === undefined || this.#blockers.peer > 0) return
    // A start writes the peer's identity file.
    if (this.isFull) return void this.#sim.time.clock.after(restartMs, () => this.startPeer())
    const peer = new Peer(this.#sim, this, this.directory)
    this.peer = peer
    this.#sim.record(`${this.name}: the peer starts`)
    peer.start()
    void peer.failed.promise.then(async (error) => {
      if (this.peer !== peer) return
      this.#sim.record(`${this.name}: the peer fails: ${messageOf(error)}`)
      if (!isSkeinError(error, 'ERR_SKEIN_STORAGE')) this.#sim.checker.escaped(error)
      this.#sim.time.clock.after(restartMs, await this.stopPeer('keep-tasks'))
    })
  }

  /** Resolves, once the process has ended, with the function that lets the peer start again. */
  async stopPeer(tasks: Tasks): Promise<() => void> {
    const { peer } = this
    const allow = this.#block('peer', () => this.startPeer())
    if (peer === undefined) return allow
    this.#stopped ??= new Promise<void>((resolve) => {
      this.#killed = resolve
      peer.stop(tasks).then(resolve, (error: unknown) => this.#sim.checker.escaped(error))
    }).then(() => {
      if (this.peer === peer) this.peer = undefined
      this.#stopped = undefined
      this.#sim.record(`${this.name}: the peer has stopped`)
    })
    await this.#stopped
    return allow
  }

  /** This and the next three methods each inject a fault, and return the function that repairs it. */
  killPeer(): () => void {
    const allowPeer = this.#block('peer', () => this.startPeer())
    this.peer?.end('reset')
    this.peer = undefined
    this.#killed()
    return allowPeer
  }

  stopEngine(): () => void {
    this.engine.halt()
    return this.#block('engine', () => this.engine.resume())
  }

  fillDisk(): () => void {
    const repair = this.#block('disk', () => this.engine.changed())
    this.engine.changed()
    return repair
  }

  cutPower(): () => void {
    const repairs = [this.#sim.cutCable(this.name), this.stopEngine()]
    const allowPeer = this.killPeer()
    return () => {
      for (const repair of repairs) repair()
      this.#sim.time.clock.after(this.#sim.time.between(300, 1_500), allowPeer)
    }
  }

  /** Only while the power is cut. */
  destroyDisk(): void {
    this.directory = undefined
    this.engine = new Engine(this.#sim, this.name)
    this.engine.halt()
  }

  #block(part: 'peer' | 'engine' | 'disk', freed: () => void): () => void {
    this.#blockers[part]++
    return () => {
      if (--this.#blockers[part] === 0) freed()
    }
  }
}
