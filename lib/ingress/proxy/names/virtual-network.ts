/** Serves one bridge: its DNS server, and every port of its virtual addresses. */
import type { AddressInfo, Socket } from 'node:net'
import { messageOf } from '../../../base/errors.js'
import { namesOn, portByNumber } from '../../../discovery/index.js'
import { dnsAddressOf, type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import type { CatalogService } from '../../../model/catalog.js'
import { type Destination, destinationAt } from '../../destination.js'
import type { ProxyContext } from '../context.js'
import { forwardTcp } from '../forward-tcp.js'
import { forwardUdp } from '../forward-udp.js'
import { reset } from '../splice.js'
import { AddressBook } from './address-book.js'
import type { NetworkView } from './answer-name.js'
import { type Containers, isOn } from './containers.js'
import type { DirectPaths } from './direct-paths.js'
import type { DnsServer } from './dns-server.js'
import { isForwarding } from './firewall.js'
import { OriginalPorts } from './original-port.js'
import { keyOf, type Listener, Redirects } from './redirects.js'
import { type DirectPort, type Match, type Rules, readRules, type VirtualPort } from './rules.js'

export interface NetworkWorld {
  readonly context: ProxyContext
  readonly containers: Containers
  readonly dns: DnsServer
  readonly direct: DirectPaths
  /** Asks for a call of `sync`. */
  changed(): void
}

/** Ports with a rule of their own: this many that were used last, and as many declared UDP ports. Other ports cost a lookup. */
const rulesMax = 512
const protocols = ['tcp', 'udp'] as const

export class VirtualNetwork implements NetworkView {
  readonly bridge: NetworkBridge
  readonly redirects: Redirects
  names: NetworkView['names'] = new Map()
  readonly #world: NetworkWorld
  readonly #book: AddressBook
  readonly #originals = new OriginalPorts()
  /** In order of use. */
  readonly #used: Map<string, VirtualPort>
  /** By name. */
  #services = new Map<string, CatalogService>()
  #hasWarned = false
  /** The kernel has refused the rules for direct connections. */
  #isProxyOnly = false
  /** An earlier proxy served this bridge, and the catalog has not arrived since. */
  #isTakingOver: boolean

  /** @param saved The output of iptables-save, which may hold the addresses that an earlier proxy handed out. */
  constructor(bridge: NetworkBridge, saved: string, world: NetworkWorld) {
    const { owners, ports } = readRules(bridge.device, saved)
    this.bridge = bridge
    this.redirects = new Redirects(bridge, world.context.sockets, (listener, match) => this.#serve(listener, match))
    this.#world = world
    this.#book = new AddressBook(virtualRangeOf(bridge), owners)
    this.#used = new Map(ports.map((port) => [keyOf(port), port]))
    this.#isTakingOver = ports.length > 0
  }

  readServices(all: readonly CatalogService[]): void {
    this.names = namesOn(this.bridge.network, all)
    this.#services = new Map([...this.names.values()].flat().map((service) => [service.name, service]))
    if (!this.#isTakingOver || this.#services.size === 0) return
    this.#isTakingOver = false
    // The earlier proxy may have ended between a DNS answer and its record in the rules. The hash yields that address again.
    this.#book.reserve(this.#services.keys())
  }

  virtualAddressOf(owner: string): string | undefined {
    const { catalog, balancer } = this.#world.context
    if (balancer.silentNodes.has(catalog.task(owner)?.node ?? '')) return undefined
    const before = this.#book.owners.size
    const address = this.#book.addressOf(owner)
    if (this.#book.owners.size > before) this.#world.changed()
    if (address === undefined && !this.#hasWarned) {
      this.#hasWarned = true
      this.#world.context.warn(`no virtual address is free for ${owner}; give its network a larger subnet`)
    }
    return address
  }

  hasAddress(address: string): boolean {
    return this.#book.owners.has(address)
  }

  containerAddressOf(task: string): string | undefined {
    return this.#world.containers.all.get(task)?.running?.addresses[this.bridge.device]
  }

  /** Brings listeners and rules up to date. Calls must not overlap. */
  async sync(): Promise<void> {
    // A restarted peer has containers before it has the catalog.
    if (this.#services.size > 0) this.#book.keepOnly((owner) => this.#serviceOf(owner) !== undefined)
    for (const [key, { address }] of this.#used) if (!this.#book.owners.has(address)) this.#used.delete(key)
    const always = protocols.flatMap((protocol) => [{ protocol, address: dnsAddressOf(this.bridge), port: 53 }, { protocol }])
    const direct = await this.#direct()
    const matches = [...always, ...this.#declaredUdp(), ...this.#used.values()]
    try {
      await this.redirects.set(matches, this.#book.owners, direct)
    } catch (error) {
      if (direct === undefined) throw error
      this.redirects.forget()
      await this.redirects.set(matches, this.#book.owners, undefined)
      this.#isProxyOnly = true
      this.#world.context.warn(`the containers on ${this.bridge.device} reach each other through the proxy: ${messageOf(error)}`)
    }
  }

  /** These addresses are assigned before any container asks, so that the first connection is direct too. */
  async #direct(): Promise<Rules['direct']> {
    const { bridge } = this
    if (this.#isProxyOnly || bridge.separatesContainers) return undefined
    const ports: DirectPort[] = []
    for (const service of this.#services.values()) {
      const own = await this.#world.direct.portsOf(service, bridge)
      const address = own.length > 0 ? this.virtualAddressOf(service.name) : undefined
      if (address !== undefined) ports.push(...own.map((each) => ({ ...each, address })))
    }
    if (ports.length === 0 || !(await isForwarding(bridge))) return undefined
    const tasks = [...this.#world.containers.all.keys()]
    return { ports, clients: bridge.isShared ? tasks.flatMap((task) => this.containerAddressOf(task) ?? []) : undefined }
  }

  /** These get their rules in advance, because not every kernel tells where a datagram was going. */
  #declaredUdp(): readonly VirtualPort[] {
    const declared = [...this.#services.values()].flatMap(({ name, ports }) =>
      ports.flatMap(({ protocol, published, target: port = published }) => {
        const address = protocol === 'udp' && this.virtualAddressOf(name)
        return address && port ? { protocol, address, port } : []
      }),
    )
    return declared.slice(0, rulesMax)
  }

  #serve(listener: Listener, match: Match): void {
    const { context, dns } = this.#world
    const isDns = 'port' in match && match.address === dnsAddressOf(this.bridge)
    const at = listener.address() as AddressInfo
    const destinationOf = async (address = '', port = 0): Promise<Destination | undefined> => {
      if (this.bridge.isShared && !(await this.#isTask(address))) return undefined
      const client = this.#world.containers.at(address)
      if (client !== undefined && !isOn(client, this.bridge)) return undefined
      return this.#destinationOf('port' in match ? match : await this.#lookUp({ protocol: match.protocol, address, port }, at))
    }
    const forward = async (client: Socket): Promise<void> => {
      const to = await destinationOf(client.remoteAddress, client.remotePort)
      if (to === undefined) reset(client)
      else forwardTcp(context, client, { ...to, carries: 'session' })
    }
    listener.on('error', () => context.counters.add('socket_errors'))
    if (!('send' in listener))
      listener.on('connection', (client) => {
        if (context.listeners.admit(client)) void (isDns ? dns.serveTcp(client) : forward(client))
      })
    else if (isDns) dns.serveUdp(listener)
    else forwardUdp(context, listener, ({ address, port }) => destinationOf(address, port))
  }

  async #isTask(address: string): Promise<boolean> {
    const { containers } = this.#world
    await containers.waitFor(address)
    return containers.at(address) !== undefined
  }

  async #lookUp(from: VirtualPort, listener: AddressInfo): Promise<VirtualPort | undefined> {
    const { context, containers } = this.#world
    context.counters.add('port_lookups')
    // A read can skip rows of a table that changes meanwhile.
    for (let attempt = 0; attempt < 3; attempt++) {
      const tracked = await this.#originals.tracked(from, listener)
      if (tracked !== undefined) return tracked
      await containers.waitFor(from.address)
      const connected = await this.#originals.connected(from, containers.at(from.address)?.running?.pid ?? process.pid)
      const virtual = connected.filter(({ address }) => this.#book.owners.has(address))
      if (virtual.length === 1) return virtual[0]
    }
    return undefined
  }

  #destinationOf(to: VirtualPort | undefined): Destination | undefined {
    const owner = (to && this.#book.owners.get(to.address)) ?? ''
    const service = this.#serviceOf(owner)
    if (to === undefined || service === undefined) {
      this.#world.context.counters.add('unserved')
      return undefined
    }
    this.#noteUse(to)
    if (to.protocol === 'tcp') this.#world.direct.noteProxied(service.id)
    const task = owner === service.name ? undefined : owner
    return { ...destinationAt(service, portByNumber(service, to.protocol, to.port)), task }
  }

  #noteUse(port: VirtualPort): void {
    const isKnown = this.#used.delete(keyOf(port))
    this.#used.set(keyOf(port), port)
    if (this.#used.size > rulesMax) this.#used.delete(this.#used.keys().next().value as string)
    if (!isKnown) this.#world.changed()
  }

  /** Undefined once the owner has ended or left this network. */
  #serviceOf(owner: string): CatalogService | undefined {
    const { catalog } = this.#world.context
    const task = catalog.task(owner)
    return this.#services.get((task && catalog.service(task.service)?.name) ?? owner)
  }
}
