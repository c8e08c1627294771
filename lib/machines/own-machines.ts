/** The machines that one peer has named. Their copies run while the peer is a manager, and are dormant otherwise. */
import { setMaxListeners } from 'node:events'
import type { Clock } from '../base/clock.js'
import { SkeinError } from '../base/errors.js'
import type { Logger } from '../base/logger.js'
import type { StateMachine } from '../contract/machines.js'
import { machinesMax } from '../model/machine.js'
import { invalidOption } from '../model/options.js'
import type { Store } from '../store/store.js'
import { versionWarner } from './codec-version.js'
import { Copy, type Source } from './copy.js'
import { type Wait, Waiters } from './waiters.js'

export interface OwnMachinesWorld {
  readonly clock: Clock
  readonly logger: Logger
  /** True from the moment of a promotion, which is before `attach`. */
  isManager(): boolean
}

/** What the copies need of a running manager. */
export interface Replica extends Pick<Source, 'refresh'> {
  readonly store: Pick<Store, 'view' | 'onWrite'>
  /** Resolves when the tables include every write committed before the call. */
  confirm(wait: Wait): Promise<void>
}

/** The objects that managers of this process apply commands to. Two copies with one object would apply each command twice. */
const inUse = new WeakSet<object>()

export class OwnMachines {
  readonly warnOfVersion: ReturnType<typeof versionWarner>
  readonly #world: OwnMachinesWorld
  readonly #copies = new Map<string, Copy>()
  /** Calls that wait until a machine is named, or until a manager is attached. */
  readonly #changes: Waiters
  #attached: (Source & Replica) | undefined
  #isHurrying = false

  constructor(world: OwnMachinesWorld) {
    this.#world = world
    this.warnOfVersion = versionWarner(world.logger)
    this.#changes = new Waiters(world.clock)
  }

  get(name: string): Copy | undefined {
    return this.#copies.get(name)
  }

  /** Names a machine. Idempotent for the same object. @throws {SkeinError} ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_INVALID_OPTION */
  add(name: string, machine: StateMachine<unknown, unknown>): void {
    const known = this.#copies.get(name)
    if (known?.machine === machine) return
    if (known !== undefined) {
      const words = `machine ${name}: this peer has another object under this name; pass that object, or only { codec }`
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', words, { kind: 'machine', name })
    }
    if (this.#copies.size >= machinesMax)
      throw invalidOption('name', `machine ${name}: a peer names at most ${machinesMax} machines`, name)
    const isNamed = [...this.#copies.values()].some((each) => each.machine === machine)
    if (isNamed || (this.#attached !== undefined && inUse.has(machine))) throw sharedObject(name)
    this.warnOfVersion(name, machine.codec)
    const copy = new Copy(name, machine, this.#world)
    this.#copies.set(name, copy)
    if (this.#attached !== undefined) start(copy, this.#attached)
    this.#changes.releaseAt(0)
  }

  /**
   * Starts the copies on a manager's tables. Returns a function that stops them.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if another peer of this process runs one of the objects
   */
  attach(replica: Replica): () => void {
    for (const { name, machine } of this.#copies.values()) if (inUse.has(machine)) throw sharedObject(name)
    const ended = new AbortController()
    const { store } = replica
    const attached = { ...replica, view: () => store.view(), ended: ended.signal }
    setMaxListeners(0, ended.signal)
    this.#attached = attached
    for (const copy of this.#copies.values()) start(copy, attached)
    const unwatch = store.onWrite(['machine'], () => {
      for (const copy of this.#copies.values()) copy.wake()
    })
    this.#changes.releaseAt(0)
    return () => {
      if (ended.signal.aborted) return
      unwatch()
      this.#attached = undefined
      ended.abort()
      this.stop()
    }
  }

  /** Called after a promotion or demotion. */
  roleChanged(): void {
    this.#changes.releaseAt(0)
  }

  /** Asks the leader for its commit index, which it would otherwise hold back for a moment. */
  hurry(wait: Wait): void {
    if (this.#attached === undefined || this.#isHurrying) return
    this.#isHurrying = true
    const done = (): void => {
      this.#isHurrying = false
    }
    this.#attached.confirm(wait).then(done, done)
  }

  /** Ends the calls that wait for a name or a manager. */
  stop(): void {
    this.#changes.failAll(new SkeinError('ERR_SKEIN_STOPPED', 'this peer no longer runs as a manager', { what: 'manager' }))
  }

  /** Undefined on a worker too. */
  running(name: string): Copy | undefined {
    return this.#attached && this.#copies.get(name)
  }

  /** The running manager. Waits during a promotion, and returns undefined on a worker. */
  async replica(wait: Wait): Promise<Replica | undefined> {
    await this.#until(() => this.#attached !== undefined || !this.#world.isManager(), wait)
    return this.#attached
  }

  /** Returns undefined if the app does not name the machine in time. */
  async named(name: string, wait: Wait): Promise<Copy | undefined> {
    await this.#until(() => this.#copies.has(name), wait)
    return this.#copies.get(name)
  }

  /** Resolves when the condition holds or the deadline has passed. @throws {SkeinError} ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED */
  async #until(holds: () => boolean, wait: Wait): Promise<void> {
    const { clock } = this.#world
    const endMs = clock.now() + wait.deadlineMs
    try {
      while (!holds())
        await this.#changes.wait(
          0,
          () => undefined,
          { ...wait, deadlineMs: endMs - clock.now() },
          () => late,
        )
    } catch (error) {
      if (error !== late) throw error
    }
  }
}

/** Ends a wait. Callers never see this error. */
const late = new SkeinError('ERR_SKEIN_TIMEOUT', 'the wait is over', { what: 'machine', timeoutMs: 0 })

function start(copy: Copy, source: Source): void {
  inUse.add(copy.machine)
  source.ended.addEventListener('abort', () => inUse.delete(copy.machine), { once: true })
  copy.follow(source)
}

function sharedObject(name: string): SkeinError {
  const words = `machine ${name}: this object already serves another name or manager; make a new object for each`
  return invalidOption('machines', words, name)
}
