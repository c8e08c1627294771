/**
 * Service discovery on one Docker bridge, in the node's proxy. It assigns the virtual addresses to which service names resolve,
 * and maintains the listeners and iptables rules for them and for the DNS server. Traffic goes through the proxy, except to
 * "direct" ports, which the kernel forwards to a service's only container.
 */
import { messageOf } from '../../../../base/errors.js'
import { isRoutedBridge } from '../../../../model/routed/network.js'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import { namesOn } from '../../../discovery/index.js'
import { dnsAddressOf, type NetworkBridge } from '../../../drivers/container-names.js'
import { forwardsWithin } from '../../../drivers/engine-rules.js'
import type { ProxyContext } from '../context.js'
import type { AddressBook } from './address-book.js'
import { isOn, type LocalContainers } from './containers.js'
import type { DirectPaths } from './direct-paths.js'
import type { DnsServer } from './dns-server.js'
import { isForwarding } from './firewall.js'
import type { PortRedirects } from './redirects.js'
import type { NetworkView } from './resolve-name.js'
import { RoutedNames } from './routed-names.js'
import { type BridgeRules, type DirectPort, isInstalled, type VirtualPort } from './rules.js'
import { rulesMax, VirtualPorts } from './virtual-ports.js'

export interface NetworkDeps {
  readonly context: ProxyContext
  readonly containers: LocalContainers
  readonly dns: DnsServer
  readonly direct: DirectPaths
  /** Asks for a call of `sync`. */
  changed(): void
}

const protocols = ['tcp', 'udp'] as const

export class VirtualNetwork implements NetworkView {
  readonly bridge: NetworkBridge
  readonly redirects: PortRedirects
  names: NetworkView['names'] = new Map()
  readonly #deps: NetworkDeps
  /** Maps each virtual address to its owner: a service's name or a task's id. */
  readonly #book: AddressBook
  readonly #ports: VirtualPorts
  /** By name. */
  #services = new Map<string, CatalogService>()
  #hasWarned = false
  #routed: RoutedNames | undefined
  /** The kernel has refused the rules for direct connections. */
  #isProxyOnly = false
  /** False after a flush of the firewall has removed the engine's rule that lets direct connections pass. */
  #isForwarded: boolean
  /** An earlier proxy served this bridge, and the leader's list of services has not arrived since. */
  #isTakingOver: boolean

  /** @param saved The output of iptables-save, which may hold the addresses that an earlier proxy handed out. */
  constructor(bridge: NetworkBridge, saved: string, deps: NetworkDeps) {
    this.bridge = bridge
    this.#deps = deps
    this.#ports = new VirtualPorts(bridge, saved, {
      ...deps,
      serviceOf: (owner) => this.#serviceOf(owner),
      admits: (client) => this.#admits(client),
      proxied: (service) => deps.direct.recordProxied(service),
    })
    this.redirects = this.#ports.redirects
    this.#book = this.#ports.book
    this.#isTakingOver = this.#ports.isInherited
    this.#isForwarded = forwardsWithin(saved, bridge.device)
  }

  /** Makes the next `sync` fit the rules to `saved`, the output of iptables-save. */
  check(saved: string): void {
    if (!isInstalled(this.bridge.device, saved)) this.redirects.forget()
    this.#isForwarded = forwardsWithin(saved, this.bridge.device)
  }

  /**
   * The names of the individual containers, if the network is routed: its containers' addresses work across nodes. Built at the
   * first query after a change, because tasks may change far more often than anyone asks.
   */
  get routed(): RoutedNames | undefined {
    if (!isRoutedBridge(this.bridge.device)) return undefined
    this.#routed ??= new RoutedNames(this.bridge, [...this.#services.values()], this.#deps.context.catalog)
    return this.#routed
  }

  catalogChanged(): void {
    this.#routed = undefined
  }

  readServices(all: readonly CatalogService[]): void {
    this.names = namesOn(this.bridge.network, all)
    this.#services = new Map([...this.names.values()].flat().map((service) => [service.name, service]))
    if (!this.#isTakingOver || this.#services.size === 0) return
    this.#isTakingOver = false
    // The earlier proxy may have exited after it returned an address by DNS, but before it recorded that in the rules. Addresses
    // are derived from a hash of the name, so assigning them now restores it.
    this.#book.reserve(this.#services.keys())
  }

  /** Assigns an address on first use. Undefined if none is free, or for a task whose node is unresponsive. */
  virtualAddressOf(owner: string): string | undefined {
    const { catalog, balancer } = this.#deps.context
    if (balancer.silentNodes.has(catalog.task(owner)?.node ?? '')) return undefined
    const before = this.#book.owners.size
    const address = this.#book.addressOf(owner)
    if (this.#book.owners.size > before) this.#deps.changed()
    if (address === undefined && !this.#hasWarned) {
      this.#hasWarned = true
      this.#deps.context.warn(`no virtual address is free for ${owner}; give its network a larger subnet`)
    }
    return address
  }

  hasAddress(address: string): boolean {
    return this.#book.owners.has(address)
  }

  containerAddressOf(task: string): string | undefined {
    return this.#deps.containers.all.get(task)?.running?.addresses[this.bridge.device]
  }

  /** Brings listeners and rules up to date. Calls must not overlap. */
  async sync(): Promise<void> {
    // A restarted peer has containers before it has the catalog.
    if (this.#services.size > 0) this.#ports.prune()
    // For each protocol, the DNS server and a catch-all for the ports without a rule of their own.
    const always = protocols.flatMap((protocol) => [{ protocol, address: dnsAddressOf(this.bridge), port: 53 }, { protocol }])
    const direct = await this.#directRules()
    const matches = [...always, ...this.#declaredUdp(), ...this.#ports.used()]
    try {
      await this.redirects.set(matches, this.#book.owners, direct)
    } catch (error) {
      if (direct === undefined) throw error
      this.redirects.forget()
      await this.redirects.set(matches, this.#book.owners, undefined)
      this.#isProxyOnly = true
      this.#deps.context.warn(`the containers on ${this.bridge.device} reach each other through the proxy: ${messageOf(error)}`)
    }
  }

  /**
   * The ports that bypass the proxy. Their virtual addresses are assigned before any DNS query, so that the first connection is
   * direct too.
   */
  async #directRules(): Promise<BridgeRules['direct']> {
    const { bridge } = this
    if (this.#isProxyOnly || !this.#isForwarded || bridge.separatesContainers) return undefined
    const ports: DirectPort[] = []
    for (const service of this.#services.values()) {
      const own = await this.#deps.direct.portsOf(service, bridge)
      const address = own.length > 0 ? this.virtualAddressOf(service.name) : undefined
      if (address !== undefined) ports.push(...own.map((each) => ({ ...each, address })))
    }
    if (ports.length === 0 || !(await isForwarding(bridge))) return undefined
    const tasks = [...this.#deps.containers.all.keys()]
    return { ports, clients: bridge.isShared ? tasks.flatMap((task) => this.containerAddressOf(task) ?? []) : undefined }
  }

  /**
   * The services' declared UDP ports. They get their rules in advance, because not every kernel reveals a datagram's original
   * destination.
   */
  #declaredUdp(): readonly VirtualPort[] {
    const declared = [...this.#services.values()].flatMap(({ name, ports }) =>
      ports.flatMap(({ protocol, published, target: port = published }) => {
        const address = protocol === 'udp' && this.virtualAddressOf(name)
        return address && port ? { protocol, address, port } : []
      }),
    )
    return declared.slice(0, rulesMax)
  }

  /**
   * Whether a client may use this bridge's virtual addresses. On Docker's default bridge (`isShared`), only skein's own
   * containers may.
   */
  async #admits(address: string): Promise<boolean> {
    const { containers } = this.#deps
    if (this.bridge.isShared) await containers.waitFor(address)
    const client = containers.at(address)
    return client === undefined ? !this.bridge.isShared : isOn(client, this.bridge)
  }

  /** Undefined once the owner has ended or left this network. */
  #serviceOf(owner: string): CatalogService | undefined {
    const { catalog } = this.#deps.context
    const task = catalog.task(owner)
    return this.#services.get((task && catalog.service(task.service)?.name) ?? owner)
  }
}
