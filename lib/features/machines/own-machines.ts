/**
 * The state machines that the app has registered ("named") on this peer, either as objects or as factory functions ("makers").
 * Their replicas ("copies") run while the peer is a manager, and are dormant otherwise.
 */
import { setMaxListeners } from 'node:events'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { dismissPromise } from '../../base/user-code.js'
import { machinesMax, plainName, tenantOf, tenantsMachinesMax } from '../../model/apps/machine.js'
import { invalidOption } from '../../model/options.js'
import { defaultNamespace } from '../../model/tenants/namespace.js'
import type { AnyMachine, MachineMaker } from '../../protocol/contract/apps/machines.js'
import type { Store } from '../../protocol/store/store.js'
import { checkMachine, isMaker } from './check-machine.js'
import { versionWarner } from './codec-version.js'
import { MachineCopy, type MachineSource } from './copy.js'
import { thrownMessage } from './failure.js'
import { Waiters, type WaitLimits } from './waiters.js'

export interface OwnMachinesDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** True from the moment of a promotion, which is before `attach`. */
  isManager(): boolean
}

/** What the copies need of a running manager. */
export interface ManagerAccess extends Pick<MachineSource, 'refresh'> {
  readonly store: Pick<Store, 'view' | 'onWrite'>
  /** Resolves when the tables include every write committed before the call. */
  confirm(wait: WaitLimits): Promise<void>
}

/** The objects that managers of this process apply commands to. Two copies with one object would apply each command twice. */
const inUse = new WeakSet<object>()
/** The objects of dropped copies. They hold the state of a removed machine, which must not become another's initial state. */
const retiredObjects = new WeakSet<object>()

interface Entry {
  readonly copy: MachineCopy
  /** True if a factory function created the object, and so can create a replacement. */
  readonly isMade: boolean
  /** The ids that the namespace and the machine had when this copy first saw them. */
  namespaceId?: string | undefined
  machineId?: number | undefined
  /** Set while the copy runs. */
  ended?: AbortController | undefined
}

/** A machine's name here includes its namespace, as built by `machineKey`. */
export class OwnMachines {
  readonly warnOfVersion: ReturnType<typeof versionWarner>
  readonly #deps: OwnMachinesDeps
  readonly #entries = new Map<string, Entry>()
  /** Keyed by the machine's name without its namespace. */
  readonly #makers = new Map<string, MachineMaker>()
  /** Calls that wait until a machine is named, or until a manager is attached. All wait at the dummy index 0. */
  readonly #changes: Waiters
  #attached: ManagerAccess | undefined
  #isHurrying = false

  constructor(deps: OwnMachinesDeps) {
    this.#deps = deps
    this.warnOfVersion = versionWarner(deps.logger)
    this.#changes = new Waiters(deps.clock)
  }

  /** A running manager makes the copy if it has a maker for the name. */
  get(name: string): MachineCopy | undefined {
    const entry = this.#entries.get(name)
    if (entry === undefined) return this.#make(name)
    if (!entry.isMade || !this.#isObsolete(entry)) return entry.copy
    this.#drop(entry)
    return this.#make(name)
  }

  /**
   * Names a machine. Idempotent for the same object. A tenant's object may be replaced once its machine or namespace was removed.
   * @throws {SkeinError} ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_INVALID_OPTION
   */
  add(name: string, machine: AnyMachine | MachineMaker): void {
    if (isMaker(machine)) {
      this.#makers.set(name, machine)
      return
    }
    const [known, tenant] = [this.#entries.get(name), tenantOf(name)]
    if (known?.copy.machine === machine) return
    if (known !== undefined && (tenant === undefined || !this.#isObsolete(known))) {
      const message = `machine ${plainName(name)}: this peer has another object under this name; pass that object, or only { codec }`
      throw new SkeinError('ERR_SKEIN_ALREADY_EXISTS', message, { kind: 'machine', name: plainName(name) })
    }
    this.#rejectShared(name, machine)
    if (known !== undefined) this.#drop(known)
    const peers = () =>
      [...this.#entries].filter(([key, { isMade }]) => !isMade && (tenantOf(key) === undefined) === (tenant === undefined))
    const limit = tenant === undefined ? machinesMax : tenantsMachinesMax
    if (tenant !== undefined && peers().length >= limit)
      for (const [, entry] of peers()) if (this.#isObsolete(entry)) this.#drop(entry)
    if (peers().length >= limit)
      throw invalidOption('name', `machine ${plainName(name)}: a peer names at most ${limit} machines`, plainName(name))
    this.#addEntry(name, machine, { isMade: false })
  }

  /**
   * Starts the copies on a manager's tables. Returns a function that stops them.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION if another peer of this process runs one of the objects
   */
  attach(replica: ManagerAccess): () => void {
    for (const { copy } of this.#entries.values()) if (inUse.has(copy.machine)) throw sharedObject(copy.name)
    this.#attached = replica
    for (const entry of this.#entries.values()) this.#start(entry, replica)
    const unwatch = [this.#wakeWritten(replica.store), replica.store.onWrite(['namespace'], () => this.#dropObsolete())]
    this.#changes.releaseAt(0)
    return () => {
      if (this.#attached !== replica) return
      for (const each of unwatch) each()
      this.#attached = undefined
      for (const entry of this.#entries.values()) entry.isMade ? this.#drop(entry) : entry.ended?.abort()
      this.stop()
    }
  }

  /**
   * Wakes only the replicas whose records were written, so that the cost of a command does not grow with the number of machines.
   */
  #wakeWritten(store: ManagerAccess['store']): () => void {
    const written = new Set<string>()
    let observed: { readonly machines: unknown; readonly end: () => void } | undefined
    const wake = (): void => {
      const { machines } = store.view()
      // A snapshot replaces the tables.
      if (observed?.machines !== machines) {
        observed?.end()
        observed = { machines, end: machines.observe((name) => written.add(name)) }
        for (const name of [...this.#entries.keys(), ...Array.from(machines.all(), (each) => each.name)]) written.add(name)
      }
      for (const name of written) {
        const entry = this.#entries.get(name)
        if (entry !== undefined && this.#isObsolete(entry) && entry.isMade) this.#drop(entry)
        const copy = machines.get(name) === undefined ? this.#entries.get(name)?.copy : this.get(name)
        copy?.wake()
      }
      written.clear()
    }
    wake()
    const unwatch = store.onWrite(['machine'], wake)
    return () => {
      unwatch()
      observed?.end()
    }
  }

  #dropObsolete(): void {
    for (const entry of this.#entries.values()) if (this.#isObsolete(entry) && entry.isMade) this.#drop(entry)
  }

  /** True if the copy has seen a machine or a namespace that was removed since. Also records the ids that it sees first. */
  #isObsolete(entry: Entry): boolean {
    const view = this.#attached?.store.view()
    const { name } = entry.copy
    if (view === undefined) return false
    const [namespaceId, machineId] = [view.namespace(tenantOf(name) ?? defaultNamespace)?.id, view.machines.get(name)?.id]
    entry.namespaceId ??= namespaceId
    entry.machineId ??= machineId
    return entry.namespaceId !== namespaceId || entry.machineId !== machineId
  }

  /** Never throws, because the store's listeners call it. */
  #make(name: string): MachineCopy | undefined {
    const make = this.#makers.get(plainName(name))
    const tenant = tenantOf(name)
    const view = this.#attached?.store.view()
    if (make === undefined || view === undefined || (tenant !== undefined && view.namespace(tenant) === undefined))
      return undefined
    try {
      const made = make(tenant ?? defaultNamespace)
      if (made === undefined) return undefined
      if (dismissPromise(made)) throw new TypeError('it returned a promise; make it synchronous')
      const machine = checkMachine(`machines.${plainName(name)}`, made)
      this.#rejectShared(name, machine)
      return this.#addEntry(name, machine, { isMade: true })
    } catch (error) {
      this.#deps.logger.error({ machine: name }, `machine ${name}: its function gave no usable object: ${thrownMessage(error)}`)
      return undefined
    }
  }

  #rejectShared(name: string, machine: AnyMachine): void {
    const isTaken =
      this.#attached === undefined ? [...this.#entries.values()].some(({ copy }) => copy.machine === machine) : inUse.has(machine)
    if (isTaken || retiredObjects.has(machine)) throw sharedObject(name)
  }

  #addEntry(name: string, machine: AnyMachine, { isMade }: Pick<Entry, 'isMade'>): MachineCopy {
    this.warnOfVersion(plainName(name), machine.codec)
    const entry = { copy: new MachineCopy(name, machine, this.#deps), isMade }
    this.#entries.set(name, entry)
    if (this.#attached !== undefined) this.#start(entry, this.#attached)
    if (!isMade) this.#changes.releaseAt(0)
    return entry.copy
  }

  #start(entry: Entry, replica: ManagerAccess): void {
    const { machine } = entry.copy
    entry.ended = new AbortController()
    const { signal: ended } = entry.ended
    setMaxListeners(0, ended)
    inUse.add(machine)
    ended.addEventListener('abort', () => inUse.delete(machine), { once: true })
    // Called only to record the current ids of the machine and its namespace.
    this.#isObsolete(entry)
    entry.copy.follow({ ...replica, view: () => replica.store.view(), ended })
  }

  #drop({ copy, ended }: Entry): void {
    this.#entries.delete(copy.name)
    retiredObjects.add(copy.machine)
    ended?.abort()
  }

  /** Called after a promotion or demotion. */
  roleChanged(): void {
    this.#changes.releaseAt(0)
  }

  /** Asks the leader for its commit index, which it would otherwise hold back for a moment. */
  hurry(wait: WaitLimits): void {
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

  /** Like `get`, but undefined unless this peer is running as a manager. */
  running(name: string): MachineCopy | undefined {
    return this.#attached && this.get(name)
  }

  /** The running manager. Waits during a promotion, and returns undefined on a worker. */
  async replica(wait: WaitLimits): Promise<ManagerAccess | undefined> {
    await this.#until(() => this.#attached !== undefined || !this.#deps.isManager(), wait)
    return this.#attached
  }

  /** Returns undefined if the app does not name the machine in time. */
  async named(name: string, wait: WaitLimits): Promise<MachineCopy | undefined> {
    await this.#until(() => this.get(name) !== undefined, wait)
    return this.get(name)
  }

  /** Resolves when the condition holds or the deadline has passed. @throws {SkeinError} ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED */
  async #until(holds: () => boolean, wait: WaitLimits): Promise<void> {
    const { clock } = this.#deps
    const endMs = clock.now() + wait.deadlineMs
    try {
      while (!holds())
        await this.#changes.wait(
          0,
          () => undefined,
          { ...wait, deadlineMs: endMs - clock.now() },
          () => waitExpired,
        )
    } catch (error) {
      if (error !== waitExpired) throw error
    }
  }
}

/** Ends a wait. Callers never see this error. */
const waitExpired = new SkeinError('ERR_SKEIN_TIMEOUT', 'the wait is over', { what: 'machine', timeoutMs: 0 })

function sharedObject(name: string): SkeinError {
  const message = `machine ${plainName(name)}: this object already serves another name or manager; make a new object for each, and for each namespace`
  return invalidOption('machines', message, plainName(name))
}
