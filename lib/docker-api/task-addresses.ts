/**
 * The addresses that the API reports for tasks, and for services as their virtual IPs. The node of this host hands them out and
 * keeps them, so they outlast the server.
 */
import type { Clock } from '../base/clock.js'
import { messageOf } from '../base/errors.js'
import { limited } from '../base/limited.js'
import type { Logger } from '../base/logger.js'
import { pause } from '../base/pause.js'
import type { Task, Tasks } from '../contract/tasks.js'

export interface AddressWorld {
  readonly cluster: { readonly tasks: Pick<Tasks, 'addresses'> }
  readonly clock: Clock
  readonly logger: Pick<Logger, 'warn'>
  readonly stopping: AbortSignal
  /** The id of the node on this host. Undefined on a laptop. */
  readonly node: string | undefined
}

/** A task, or a service. */
type Owner = Pick<Task, 'id'> & Partial<Pick<Task, 'observed'>>

/**
 * How often the node is asked for all addresses again. A restarted peer then serves them before a client's next poll, and the
 * owners that got none have another chance.
 */
const renewMs = 5_000
/** The most that `tasks.addresses` takes. */
const idsPerCall = 10_000

export class TaskAddresses {
  readonly #world: AddressWorld
  readonly #inTurn = limited(1)
  /** By id. Undefined for an owner that got none. */
  readonly #known = new Map<string, string | undefined>()
  #isRenewing = false
  #obstacle: string | undefined

  constructor(world: AddressWorld) {
    this.#world = world
  }

  /** Gets the missing addresses of services and running tasks, and returns the look-up. Never rejects: a failure is a warning. */
  async of(owners: readonly Owner[]): Promise<(owner: Owner) => string | undefined> {
    const isDue = ({ observed = 'running' }: Owner): boolean => observed === 'running' && this.#world.node !== undefined
    const missing = () => owners.flatMap((owner) => (isDue(owner) && !this.#known.has(owner.id) ? owner.id : []))
    if (missing().length > 0) await this.#inTurn(() => this.#learn(missing()))
    return (owner) => (isDue(owner) ? this.#known.get(owner.id) : undefined)
  }

  async #learn(ids: readonly string[]): Promise<void> {
    for (let at = 0; at < ids.length; at += idsPerCall) {
      const some = ids.slice(at, at + idsPerCall)
      const addresses = await this.#ask(some)
      for (const id of some) this.#known.set(id, addresses?.[id])
    }
    if (!this.#isRenewing) void this.#renewWhileUsed()
  }

  async #renewWhileUsed(): Promise<void> {
    const { clock, stopping } = this.#world
    this.#isRenewing = true
    while (this.#known.size > 0) {
      await pause(clock, renewMs, stopping)
      if (stopping.aborted) return
      await this.#renew()
    }
    this.#isRenewing = false
  }

  /** Without an answer the addresses stay, because the node's proxy needs no manager to serve them. */
  async #renew(): Promise<void> {
    for (const [id, address] of this.#known) if (address === undefined) this.#known.delete(id)
    const held = [...this.#known.keys()].slice(0, idsPerCall)
    const addresses = held.length === 0 ? undefined : await this.#ask(held)
    if (addresses === undefined) return
    for (const id of held) {
      if (addresses[id] === undefined) this.#known.delete(id)
      else this.#known.set(id, addresses[id])
    }
  }

  /** Undefined if the node has not answered. */
  async #ask(ids: readonly string[]): Promise<Readonly<Record<string, string>> | undefined> {
    const { cluster, stopping: signal, node = '' } = this.#world
    try {
      const { addresses, obstacle } = await cluster.tasks.addresses(node, ids, { signal })
      if (obstacle !== undefined) this.#warn(obstacle)
      return obstacle !== undefined && Object.keys(addresses).length === 0 ? undefined : addresses
    } catch (error) {
      if (!signal.aborted) this.#warn(messageOf(error))
      return undefined
    }
  }

  /** Clients poll, so the same reason is logged only once in a row. */
  #warn(obstacle: string): void {
    if (obstacle !== this.#obstacle)
      this.#world.logger.warn({}, `running tasks get no address, so Traefik and Prometheus cannot dial them: ${obstacle}`)
    this.#obstacle = obstacle
  }
}
