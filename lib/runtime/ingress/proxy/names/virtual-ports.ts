/**
 * Forwards traffic for any port of a range of virtual addresses to the service or task that owns the address. iptables redirects
 * it to the proxy. A port's first connection arrives at a catch-all listener, which must look up the original destination. The
 * port then gets a rule and a listener of its own.
 */
import type { AddressInfo, Socket } from 'node:net'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import { portByNumber } from '../../../discovery/index.js'
import { dnsAddressOf, type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import { destinationAt, type ServiceDestination } from '../../destination.js'
import type { ProxyContext } from '../context.js'
import { forwardTcp } from '../forward-tcp.js'
import { forwardUdp } from '../forward-udp.js'
import { resetConnection } from '../splice.js'
import { AddressBook } from './address-book.js'
import type { LocalContainers } from './containers.js'
import type { DnsServer } from './dns-server.js'
import { OriginalPorts } from './original-port.js'
import { keyOf, PortRedirects, type RedirectListener } from './redirects.js'
import { type PortMatch, readRules, type VirtualPort } from './rules.js'

export interface PortsDeps {
  readonly context: ProxyContext
  readonly containers: LocalContainers
  readonly dns?: DnsServer
  /** Requests an update of the iptables rules. */
  changed(): void
  /** Undefined once the owner has ended or left the range. */
  serviceOf(owner: string): CatalogService | undefined
  /** Whether the client at this address may reach the service. */
  admits(client: string, service: CatalogService): Promise<boolean>
  /** The task's port that a client means, if that is not the port which it has dialled. */
  targetOf?(service: CatalogService, dialled: VirtualPort): number | undefined
  /** Reports a TCP connection that passes the proxy. */
  proxied?(service: string): void
  /**
   * At `rulesMax`, keep the existing rules instead of evicting the least recently used. A client that visits all addresses in
   * turn would otherwise evict a rule each time.
   */
  readonly keepsRules?: boolean
}

/** Ports with a rule of their own: this many that were used last, and as many declared UDP ports. Other ports cost a lookup. */
export const rulesMax = 512

export class VirtualPorts {
  /** Maps each virtual address to its owner: a service's name or id, or a task's id. */
  readonly book: AddressBook
  readonly redirects: PortRedirects
  /** An earlier proxy has served this range. */
  readonly isInherited: boolean
  readonly #bridge: NetworkBridge
  readonly #deps: PortsDeps
  readonly #originals = new OriginalPorts()
  /** In order of use. */
  readonly #used: Map<string, VirtualPort>

  /** @param saved The output of iptables-save, which may hold the addresses that an earlier proxy handed out. */
  constructor(bridge: NetworkBridge, saved: string, deps: PortsDeps) {
    const { owners, ports } = readRules(bridge.device, saved)
    this.#bridge = bridge
    this.#deps = deps
    this.book = new AddressBook(virtualRangeOf(bridge), owners)
    this.redirects = new PortRedirects(bridge, deps.context.sockets, (listener, match) => this.#serve(listener, match))
    this.#used = new Map(ports.map((port) => [keyOf(port), port]))
    this.isInherited = ports.length > 0
  }

  /** Frees the addresses of the owners that are gone. */
  prune(): void {
    this.book.keepOnly((owner) => this.#deps.serviceOf(owner) !== undefined)
  }

  /** The ports that clients have used, of the addresses that still have an owner. */
  used(): Iterable<VirtualPort> {
    for (const [key, { address }] of this.#used) if (!this.book.owners.has(address)) this.#used.delete(key)
    return this.#used.values()
  }

  /** A `match` without a port is the catch-all for its protocol. A listener with `send` is a UDP socket. */
  #serve(listener: RedirectListener, match: PortMatch): void {
    const { context } = this.#deps
    const dns = 'port' in match && match.address === dnsAddressOf(this.#bridge) ? this.#deps.dns : undefined
    const at = listener.address() as AddressInfo
    const destinationOf = async (address = '', port = 0): Promise<ServiceDestination | undefined> => {
      const to = 'port' in match ? match : await this.#lookUp({ protocol: match.protocol, address, port }, at)
      return await this.#destinationOf(address, to)
    }
    const forward = async (client: Socket): Promise<void> => {
      const to = await destinationOf(client.remoteAddress, client.remotePort)
      if (to === undefined) resetConnection(client)
      else forwardTcp(context, client, { ...to, carries: 'session' })
    }
    listener.on('error', () => context.counters.add('socket_errors'))
    if (!('send' in listener))
      listener.on('connection', (client) => {
        if (context.listeners.admit(client)) void (dns ? dns.serveTcp(client) : forward(client))
      })
    else if (dns) dns.serveUdp(listener)
    else forwardUdp(context, listener, ({ address, port }) => destinationOf(address, port))
  }

  /**
   * Finds the address and port that a client has dialled: in the kernel's conntrack table, or else among the sockets of the
   * client's network namespace.
   */
  async #lookUp(from: VirtualPort, listener: AddressInfo): Promise<VirtualPort | undefined> {
    const { context, containers } = this.#deps
    context.counters.add('port_lookups')
    // A read can skip rows of a table that changes meanwhile.
    for (let attempt = 0; attempt < 3; attempt++) {
      const tracked = await this.#originals.tracked(from, listener)
      if (tracked !== undefined) return tracked
      // A program of the host has the virtual address as its source too.
      if (!this.book.owners.has(from.address)) await containers.waitFor(from.address)
      const connected = await this.#originals.connected(from, containers.at(from.address)?.running?.pid ?? process.pid)
      const virtual = connected.filter(({ address }) => this.book.owners.has(address))
      if (virtual.length === 1) return virtual[0]
    }
    return undefined
  }

  async #destinationOf(client: string, to: VirtualPort | undefined): Promise<ServiceDestination | undefined> {
    const owner = (to && this.book.owners.get(to.address)) ?? ''
    const service = this.#deps.serviceOf(owner)
    if (to === undefined || service === undefined) {
      this.#deps.context.counters.add('unserved')
      return undefined
    }
    if (!(await this.#deps.admits(client, service))) return undefined
    this.#recordUse(to)
    if (to.protocol === 'tcp') this.#deps.proxied?.(service.id)
    const task = owner === service.name || owner === service.id ? undefined : owner
    const number = this.#deps.targetOf?.(service, to) ?? to.port
    // A task of the same service may connect before the target is ready.
    const isSibling = task !== undefined && this.#deps.containers.at(client)?.service === service.id
    return { ...destinationAt(service, portByNumber(service, to.protocol, number)), task, isSibling }
  }

  #recordUse(port: VirtualPort): void {
    if (this.#deps.keepsRules && this.#used.size >= rulesMax) return
    const isKnown = this.#used.delete(keyOf(port))
    this.#used.set(keyOf(port), port)
    if (this.#used.size > rulesMax) this.#used.delete(this.#used.keys().next().value as string)
    if (!isKnown) this.#deps.changed()
  }
}
