/**
 * Allocates the loopback ports through which process tasks and the embedding app reach services. The node's proxy listens on each
 * port and forwards to the service, and a task gets the addresses in its `SKEIN_SVC_` environment variables. Ports are shared and
 * reference-counted.
 */

import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import type { Clock } from '../../../base/clock.js'
import { pause } from '../../../base/pause.js'
import { inNamespace } from '../../../model/tenants/namespace.js'
import type { ServiceVariable } from '../../../model/traffic/catalog.js'
import { hasOwnAddress } from '../../../model/traffic/port.js'
import type { AssignedTask } from '../../../protocol/contract/peers/session.js'
import { type Catalog, stackOf, variablesFor } from '../../discovery/index.js'
import type { LocalAddress } from '../destination.js'
import type { TaskPorts } from './task-ports.js'

interface AddressEntry {
  readonly address: LocalAddress
  users: number
  /** By name. Tasks share these objects, because each task may have hundreds. */
  readonly variables: Map<string, ServiceVariable>
}

export interface AddressesDeps {
  readonly catalog: Catalog
  readonly ports: Pick<TaskPorts, 'free' | 'release'>
  readonly clock: Clock
}

/**
 * A deploy creates a stack's services one by one, and a task's variables are fixed at its start. So a task waits until its stack
 * has not grown for `quiet`. With less it would miss services on a slow link; more delays each first deploy.
 */
const settleMs = { quiet: 300, most: 5_000 }

export class LocalAddresses {
  readonly #deps: AddressesDeps
  /** By local port. */
  readonly #entries = new Map<number, AddressEntry>()
  /** The same, by service and port name. */
  readonly #byName = new Map<string, AddressEntry>()
  /** A user is a task's id, or the app. */
  readonly #byUser = new Map<string, AddressEntry[]>()
  /** When each service with ports appeared in its stack, by id. */
  readonly #appeared = new Map<
    string,
    { readonly namespace: string | undefined; readonly stack: string; readonly atMs: number }
  >()
  readonly #serially = limitConcurrency(1)

  constructor(deps: AddressesDeps) {
    this.#deps = deps
    deps.catalog.observe(({ services, removed, isComplete }) => {
      for (const id of removed) this.#appeared.delete(id)
      // A new session with the leader delivers all services at once, which does not indicate a deploy.
      const atMs = isComplete ? Number.NEGATIVE_INFINITY : deps.clock.now()
      for (const { id, namespace, stack, ports } of services)
        if (stack !== undefined && ports.length > 0 && !this.#appeared.has(id)) this.#appeared.set(id, { namespace, stack, atMs })
    })
  }

  all(): readonly LocalAddress[] {
    return [...this.#entries.values()].map(({ address }) => address)
  }

  /**
   * The `SKEIN_SVC_` variables for a task. A container with its own address gets none, because it cannot reach the node's
   * loopback and uses DNS instead.
   */
  async variablesOf({ id, serviceName, spec }: AssignedTask, signal: AbortSignal): Promise<readonly ServiceVariable[]> {
    if (hasOwnAddress(spec)) return []
    const { catalog } = this.#deps
    const services = () => catalog.services().filter(({ namespace }) => namespace === spec.namespace)
    await this.#waitForStackToSettle(spec.namespace, stackOf(serviceName, services()), signal)
    const variables: ServiceVariable[] = []
    for (const each of variablesFor(serviceName, spec.networks, services())) {
      const wanted = { ...each, ...inNamespace(spec.namespace) }
      const localPort = await this.take(id, wanted)
      const shared = this.#entries.get(localPort)?.variables
      const variable = shared?.get(wanted.variable) ?? { ...wanted, localPort }
      shared?.set(wanted.variable, variable)
      variables.push(variable)
    }
    return variables
  }

  /** All users of a service's port share one local port. @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
  take(user: string, { namespace, service, portName }: Omit<LocalAddress, 'localPort'>): Promise<number> {
    return this.#serially(async () => {
      const address = { ...inNamespace(namespace), service, portName }
      const name = nameOf(address)
      const localPort = this.#byName.get(name)?.address.localPort ?? (await this.#deps.ports.free(name))
      this.hold(user, [{ ...address, localPort }])
      return localPort
    })
  }

  /**
   * Registers `user` as a user of these addresses, which may be those of a task that survived the peer's restart. Returns whether
   * an address is new.
   */
  hold(user: string, addresses: readonly LocalAddress[]): boolean {
    const before = this.#entries.size
    const own = this.#byUser.get(user) ?? []
    for (const address of addresses) {
      const entry = this.#entries.get(address.localPort) ?? { address, users: 0, variables: new Map() }
      if (own.includes(entry)) continue
      own.push(entry)
      entry.users++
      this.#byUser.set(user, own)
      this.#entries.set(address.localPort, entry)
      this.#byName.set(nameOf(entry.address), entry)
    }
    return this.#entries.size > before
  }

  /** Returns whether an address has lost its last user. */
  release(user: string): boolean {
    const before = this.#entries.size
    for (const entry of this.#byUser.get(user) ?? []) {
      if (--entry.users > 0) continue
      const name = nameOf(entry.address)
      this.#entries.delete(entry.address.localPort)
      if (this.#byName.get(name) === entry) this.#byName.delete(name)
      this.#deps.ports.release(name)
    }
    this.#byUser.delete(user)
    return this.#entries.size < before
  }

  async #waitForStackToSettle(namespace: string | undefined, stack: string | undefined, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps
    const untilMs = clock.now() + settleMs.most
    while (stack !== undefined && !signal.aborted) {
      const grownMs = Math.max(
        ...[...this.#appeared.values()].flatMap((each) =>
          each.stack === stack && each.namespace === namespace ? each.atMs : [],
        ),
      )
      const leftMs = Math.min(grownMs + settleMs.quiet, untilMs) - clock.now()
      if (leftMs <= 0) return
      await pause(clock, leftMs, signal)
    }
  }
}

/** A port's name may consist of digits, so a number is written differently. */
function nameOf({ namespace = '', service, portName = '' }: Omit<LocalAddress, 'localPort'>): string {
  return `${namespace} ${service}${typeof portName === 'number' ? ':' : '/'}${portName}`
}
