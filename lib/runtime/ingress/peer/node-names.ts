/**
 * The peer's side of reaching services by name. The node's proxy process serves DNS to containers, and opens loopback ports
 * (local addresses) for process tasks and the app. The peer keeps both lists here, so that it can send them again to a new proxy.
 */

import { messageOf } from '../../../base/errors.js'
import type { ServiceVariable } from '../../../model/traffic/catalog.js'
import type { AssignedTask } from '../../../protocol/contract/peers/session.js'
import type { TaskNames } from '../../agent/index.js'
import type { NamedContainer } from '../../drivers/container-names.js'
import { ServiceClients, type ServiceClientsDeps } from '../app/service-clients.js'
import type { RemoteCall } from '../channel.js'
import type { NodeProxy, ProxyState } from '../proxy/node-proxy.js'
import { type AddressesDeps, LocalAddresses } from './local-addresses.js'

export interface NodeNamesDeps extends AddressesDeps, Omit<ServiceClientsDeps, 'openGateway' | 'openAddress' | 'countRequests'> {
  /** Calls the proxy, and starts it if none runs. */
  readonly call: RemoteCall<NodeProxy>
  /** Resolves with undefined if the call fails or takes too long. */
  atMost<T>(timeoutMs: number, response: Promise<T>, signal?: AbortSignal): Promise<T | undefined>
}

/** Covers the start of a proxy and a wait for the lock of iptables. */
const responseTimeoutMs = 40_000
/** The placeholder owner of the addresses that were read from a proxy which outlived the previous peer. */
const earlierPeer = 'earlier peer'

export class NodeNames implements TaskNames {
  /** The HTTP agent and the other clients behind `peer.endpoints`. */
  readonly clients: ServiceClients
  readonly clientsDeps: ServiceClientsDeps
  /** Closes the app's connections to a task. A peer that runs in a worker thread replaces this function. */
  taskLeft = (task: string): void => this.clients.pool.leave(task)
  readonly #deps: NodeNamesDeps
  readonly #addresses: LocalAddresses
  readonly #containers = new Map<string, NamedContainer>()
  /** The containers that were read from such a proxy, and that their driver has not reported since. */
  readonly #unconfirmed = new Set<string>()
  #hasRunContainers = false

  constructor(deps: NodeNamesDeps) {
    this.#deps = deps
    this.#addresses = new LocalAddresses(deps)
    this.clientsDeps = {
      ...deps,
      openGateway: () => deps.call('openGateway'),
      countRequests: (byTask) => void deps.call('countRequests', byTask).catch(() => undefined), // the peer stops
      openAddress: async (address) => {
        const port = await this.#addresses.take('app', address)
        await deps.call('setAddresses', this.#addresses.all())
        return port
      },
    }
    this.clients = new ServiceClients(this.clientsDeps)
  }

  /** A node that has run containers keeps its proxy. Otherwise each job and each new service would wait for a process to start. */
  get needsProxy(): boolean {
    return this.#hasRunContainers || this.#addresses.all().length > 0
  }

  /** Takes over both lists from a proxy that has outlived the previous peer. */
  adopt({ containers, addresses }: ProxyState): void {
    for (const [task, container] of containers) {
      this.#containers.set(task, container)
      this.#unconfirmed.add(task)
      this.#hasRunContainers = true
    }
    this.#addresses.hold(earlierPeer, addresses)
  }

  /** Drops what was adopted and belongs to no recovered task. */
  recovered(): void {
    for (const task of this.#unconfirmed) this.setContainer(task, undefined).catch(() => undefined) // as in `resend`
    this.release(earlierPeer)
  }

  async setContainer(task: string, input: NamedContainer | undefined): Promise<void> {
    // A driver that recovers a container reports its bridges first. The container must keep its addresses meanwhile.
    const container = input && this.#unconfirmed.has(task) ? { ...this.#containers.get(task), ...input } : input
    this.#unconfirmed.delete(task)
    if (container !== undefined) this.#containers.set(task, container)
    else if (!this.#containers.delete(task)) return
    const { call, atMost } = this.#deps
    this.#hasRunContainers = true
    const failure = await atMost(
      responseTimeoutMs,
      call('setContainer', task, container).then(() => null, messageOf),
    )
    if (failure !== null) throw new Error(failure ?? 'the proxy of this node did not respond')
  }

  /** Opens the loopback ports for a task, and returns the `SKEIN_SVC_` environment variables that name them. */
  async variablesOf(task: AssignedTask, signal: AbortSignal): Promise<readonly ServiceVariable[] | undefined> {
    const variables = await this.#addresses.variablesOf(task, signal)
    if (variables.length === 0) return undefined
    await this.#sendAddresses(signal)
    return variables
  }

  /** Opens the addresses of a task that has outlived the previous peer. */
  hold({ id, serviceVariables = [] }: AssignedTask): void {
    if (this.#addresses.hold(id, serviceVariables)) void this.#sendAddresses()
  }

  release(task: string): void {
    if (this.#addresses.release(task)) void this.#sendAddresses()
  }

  /** Gives a new proxy the whole state. */
  resend(): void {
    // The proxy tries again by itself, and warns.
    for (const [task, container] of this.#containers) this.#deps.call('setContainer', task, container).catch(() => undefined)
    if (this.#addresses.all().length > 0) void this.#sendAddresses()
  }

  async #sendAddresses(signal?: AbortSignal): Promise<void> {
    await this.#deps.atMost(responseTimeoutMs, this.#deps.call('setAddresses', this.#addresses.all()), signal)
  }
}
