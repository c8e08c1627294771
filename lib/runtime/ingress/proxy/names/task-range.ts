/**
 * The task range: virtual addresses on this node that the proxy forwards to individual tasks of any node, for programs such as
 * Prometheus that connect to each task. The range belongs to no Docker network, so it needs no container here, and uses up no
 * service's addresses. It exists only while a task has an address.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import type { ProxyResponse } from '../../../../protocol/contract/peers/proxy.js'
import { type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import { hasDevice } from '../../../drivers/net-tools.js'
import type { ProxyContext } from '../context.js'
import type { LocalContainers } from './containers.js'
import { addDevice, removeDevice, removeStaleBridgeRules, savedBridgeRules, uninstallBridgeRules } from './firewall.js'
import { isInstalled } from './rules.js'
import { AddressShares, bridgeOfClient, sharesNetwork, targetOfPublished, taskRangeOf } from './task-range-rules.js'
import { VirtualPorts } from './virtual-ports.js'

export interface RangeDeps {
  readonly node: string
  readonly context: ProxyContext
  readonly containers: LocalContainers
  /** The bridges of this node's containers. */
  bridges(): readonly NetworkBridge[]
  /** Asks for a call of `sync`. */
  changed(): void
}

/**
 * How long to wait for a task that the leader knows, but has not yet sent to this node's catalog. A longer wait delays each
 * response of a node that has lost its session with the leader.
 */
const catalogMs = { step: 20, most: 1_000 }

/** Calls of `assign`, `sync` and `close` must not overlap. */
export class TaskRange {
  readonly #deps: RangeDeps
  /** An empty bridge device, which only holds the route for the range. */
  readonly bridge: NetworkBridge
  /**
   * Set while the range is served. Its `book` maps each address to its task (the owner), and its `redirects` are the listeners
   * and iptables rules.
   */
  #ports: VirtualPorts | undefined
  /** An earlier proxy has left the range, and clients may still hold its addresses. */
  #isInherited: boolean
  /** A restarted peer has a proxy before it has the catalog. */
  #hasCatalog = false

  constructor(deps: RangeDeps) {
    this.#deps = deps
    this.bridge = taskRangeOf(deps.node)
    this.#isInherited = hasDevice(this.bridge.device)
    deps.context.catalog.observe(({ services }) => {
      this.#hasCatalog ||= services.length > 0
    })
  }

  get isInUse(): boolean {
    return this.#ports !== undefined || (this.#isInherited && this.#hasCatalog)
  }

  /** The addresses as a subnet, while they are served. */
  get subnet(): string | undefined {
    return this.#ports && formatSubnet(virtualRangeOf(this.bridge))
  }

  hasAddress(address: string): boolean {
    return this.#ports?.book.owners.has(address) ?? false
  }

  async awaitCatalog(tasks: readonly string[]): Promise<void> {
    const isMissing = (task: string): boolean => this.#serviceOf(task) === undefined
    for (let ms = 0; ms < catalogMs.most && tasks.some(isMissing); ms += catalogMs.step) await sleep(catalogMs.step)
  }

  /**
   * Gives each task an address, or '' if the task is unknown or its namespace has used its share. The addresses work when this
   * resolves.
   * @throws {Error} with the reason why this node cannot serve the range
   */
  async assign(tasks: readonly string[]): Promise<ProxyResponse> {
    const wasInUse = this.isInUse
    const ports = await this.#open()
    ports.prune()
    try {
      if (!ports.redirects.isInstalled) await this.#install(ports)
    } catch (error) {
      if (!wasInUse) await this.close().catch(() => undefined) // the first error is the cause
      throw error
    }
    const shares = new AddressShares(Array.from(ports.book.owners.values(), (task) => this.#serviceOf(task)?.namespace))
    let problem: string | undefined
    const addresses = tasks.map((task) => {
      const service = this.#serviceOf(task)
      if (service === undefined) return ''
      const rejection = ports.book.has(task) ? undefined : shares.take(service.namespace)
      problem ??= rejection
      return rejection === undefined ? (ports.book.addressOf(task) ?? '') : ''
    })
    // One iptables rule already redirects the whole range. The addresses' owners are written into the rules only for the next
    // proxy, so that can happen later.
    this.#deps.changed()
    return { addresses, problem }
  }

  /** Brings listeners and rules up to date. */
  async sync(): Promise<void> {
    if (!this.isInUse) return
    const ports = await this.#open()
    ports.prune()
    if (ports.book.owners.size === 0) await this.close()
    else await this.#install(ports)
  }

  async #install(ports: VirtualPorts): Promise<void> {
    if (!hasDevice(this.bridge.device)) {
      await addDevice(this.bridge.device)
      ports.redirects.forget()
    }
    // One catch-all listener for each protocol, and one for each port that clients have used.
    const matches = [{ protocol: 'tcp' } as const, { protocol: 'udp' } as const, ...ports.used()]
    // No port bypasses the proxy (`undefined`), and the containers of all bridges are admitted.
    await ports.redirects.set(matches, ports.book.owners, undefined, this.#deps.bridges())
  }

  /** Makes the next `sync` write the rules again, unless `saved`, the output of iptables-save, still has them. */
  check(saved = ''): void {
    if (!isInstalled(this.bridge.device, saved)) this.#ports?.redirects.forget()
  }

  /** Closes the listeners, and leaves the rules for the next proxy. */
  stopListening(): void {
    this.#ports?.redirects.close()
  }

  /** Removes the range from the host. */
  async close(): Promise<void> {
    this.stopListening()
    this.#ports = undefined
    this.#isInherited = false
    if (!hasDevice(this.bridge.device)) return
    await removeDevice(this.bridge.device)
    await uninstallBridgeRules(this.bridge)
  }

  async #open(): Promise<VirtualPorts> {
    if (this.#ports !== undefined) return this.#ports
    const saved = await savedBridgeRules([this.bridge])
    await removeStaleBridgeRules(saved)
    this.#ports = new VirtualPorts(this.bridge, saved, {
      ...this.#deps,
      serviceOf: (task) => this.#serviceOf(task),
      admits: (client, service) => this.#admits(client, service),
      targetOf: targetOfPublished,
      keepsRules: true,
    })
    return this.#ports
  }

  /** The firewall admits only this host, and the bridges of this node with their own subnets. */
  async #admits(client: string, service: CatalogService): Promise<boolean> {
    const { containers, bridges } = this.#deps
    const from = bridgeOfClient(client, bridges())
    if (from === undefined) return true
    await containers.waitFor(client)
    return sharesNetwork(from, containers.at(client)?.bridges, service)
  }

  /** A service's id stands for all its tasks. */
  #serviceOf(task: string): CatalogService | undefined {
    const { catalog } = this.#deps.context
    return catalog.service(catalog.task(task)?.service ?? task)
  }
}
