/**
 * Caches the IP addresses that the Docker API reports for tasks, and for services as virtual IPs, so that tools such as Traefik
 * and Prometheus can reach them. The node on this host allocates and keeps the addresses, so they survive a restart of the API
 * server.
 */

import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import type { Clock } from '../../../base/clock.js'
import { messageOf } from '../../../base/errors.js'
import type { Logger } from '../../../base/logger.js'
import { pause } from '../../../base/pause.js'
import type { TaskAddresses as AddressesResponse, Task, Tasks } from '../../../protocol/contract/tasks.js'

export interface TaskAddressDeps {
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

export class TaskAddressLookup {
  readonly #deps: TaskAddressDeps
  readonly #serially = limitConcurrency(1)
  /** By id. Undefined for an owner that got none. */
  readonly #known = new Map<string, string | undefined>()
  #isRenewing = false
  #blocker: string | undefined

  constructor(deps: TaskAddressDeps) {
    this.#deps = deps
  }

  /** Gets the missing addresses of services and running tasks, and returns the look-up. Never rejects: a failure is a warning. */
  async of(owners: readonly Owner[]): Promise<(owner: Owner) => string | undefined> {
    const isDue = ({ observed = 'running' }: Owner): boolean => observed === 'running' && this.#deps.node !== undefined
    const missing = () => owners.flatMap((owner) => (isDue(owner) && !this.#known.has(owner.id) ? owner.id : []))
    if (missing().length > 0) await this.#serially(() => this.#fetchAddresses(missing()))
    return (owner) => (isDue(owner) ? this.#known.get(owner.id) : undefined)
  }

  async #fetchAddresses(ids: readonly string[]): Promise<void> {
    for (let at = 0; at < ids.length; at += idsPerCall) {
      const some = ids.slice(at, at + idsPerCall)
      const { addresses, obstacle } = await this.#sendRequest(some)
      if (obstacle !== undefined) this.#warn(obstacle)
      for (const id of some) this.#known.set(id, addresses[id])
    }
    if (!this.#isRenewing) void this.#renewWhileUsed()
  }

  async #renewWhileUsed(): Promise<void> {
    const { clock, stopping } = this.#deps
    this.#isRenewing = true
    while (this.#known.size > 0) {
      await pause(clock, renewMs, stopping)
      if (stopping.aborted) return
      await this.#renew()
    }
    this.#isRenewing = false
  }

  /** Without a response the addresses stay, because the node's proxy needs no manager to serve them. */
  async #renew(): Promise<void> {
    for (const [id, address] of this.#known) if (address === undefined) this.#known.delete(id)
    const knownIds = [...this.#known.keys()].slice(0, idsPerCall)
    if (knownIds.length === 0) return
    const { addresses, obstacle } = await this.#sendRequest(knownIds)
    if (obstacle !== undefined && Object.keys(addresses).length === 0) return
    for (const id of knownIds) {
      if (addresses[id] === undefined) this.#known.delete(id)
      else this.#known.set(id, addresses[id])
    }
  }

  #sendRequest(ids: readonly string[]): Promise<AddressesResponse> {
    const { cluster, stopping: signal, node = '' } = this.#deps
    return cluster.tasks
      .addresses(node, ids, { signal })
      .catch((error: unknown) => ({ addresses: {}, obstacle: messageOf(error) }))
  }

  /** Clients poll, so the same reason is logged only once in a row. */
  #warn(blocker: string): void {
    if (blocker !== this.#blocker && !this.#deps.stopping.aborted)
      this.#deps.logger.warn({}, `running tasks get no address, so Traefik and Prometheus cannot reach them: ${blocker}`)
    this.#blocker = blocker
  }
}
