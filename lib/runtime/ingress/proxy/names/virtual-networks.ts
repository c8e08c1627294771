/**
 * The part of the proxy that lets containers reach services by name. It keeps a `VirtualNetwork` (DNS, virtual addresses and
 * iptables rules) for each bridge that this node's containers use. It also maintains the address range for individual tasks and
 * the rules for namespace isolation, and restores all rules after a firewall reload.
 */

import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { messageOf } from '../../../../base/errors.js'
import type { ProxyResponse } from '../../../../protocol/contract/peers/proxy.js'
import { dnsAddressOf, type NamedContainer, type NetworkBridge, probeName } from '../../../drivers/container-names.js'
import type { ProxyContext, ProxyPart } from '../context.js'
import type { ConnectionActivity } from '../drain-rules.js'
import type { DirectConnections } from '../drains.js'
import { isOn, LocalContainers } from './containers.js'
import { DirectPaths } from './direct-paths.js'
import { type DnsResolution, DnsServer, type DnsZone } from './dns-server.js'
import { deviceForm, removeStaleBridgeRules, savedBridgeRules, uninstallBridgeRules } from './firewall.js'
import type { NetworkIsolation } from './isolation.js'
import { resolveDnsName } from './resolve-name.js'
import { TaskRange } from './task-range.js'
import { VirtualNetwork } from './virtual-network.js'

/** Changes within this time share one run of iptables. */
const syncMs = 50
/** A reload of the host's firewall removes the rules. They are back within this time; each check runs a program. */
const repairMs = 5_000

export class VirtualNetworks implements ProxyPart, DirectConnections {
  readonly #context: ProxyContext
  readonly #isolation: NetworkIsolation
  readonly #containers = new LocalContainers()
  /** Tracks direct connections, which the kernel forwards to a service's only container without the proxy. */
  readonly #direct: DirectPaths
  readonly #range: TaskRange
  /** By device. */
  readonly #networks = new Map<string, VirtualNetwork>()
  readonly #serially = limitConcurrency(1)
  readonly #repairs = setInterval(() => this.#inBackground(() => this.#repair()), repairMs).unref()
  #due: NodeJS.Timeout | undefined
  /** While set, this proxy changes no iptables rules, because it is exiting or handing over to its successor. */
  #isFrozen = false
  /** The proxy is exiting, and no successor has taken over the rules. */
  #exitsWithoutSuccessor = false

  constructor(node: string, context: ProxyContext, isolation: NetworkIsolation) {
    this.#isolation = isolation
    this.#context = context
    this.#direct = new DirectPaths(context, this.#containers, () => this.refresh())
    this.#range = new TaskRange({
      node,
      context,
      containers: this.#containers,
      bridges: () => this.#served(),
      changed: () => this.refresh(),
    })
    context.listeners.isStray = (client) => this.#isInUse && this.#isVirtual(client.localAddress)
    context.local.startingHostOf = (task) => {
      const addresses = this.#containers.all.get(task)?.running?.addresses ?? {}
      return context.catalog.task(task)?.state === 'starting' ? Object.values(addresses)[0] : undefined
    }
    context.catalog.observe(({ services, removed }) => {
      for (const network of this.#networks.values()) network.catalogChanged()
      if (services.length + removed.length === 0) return
      for (const network of this.#networks.values()) network.readServices(context.catalog.services())
    })
  }

  get containers(): ReadonlyMap<string, NamedContainer> {
    return this.#containers.all
  }

  /** @throws {Error} with the reason why the container's bridges cannot be served */
  async setContainer(task: string, container: NamedContainer | undefined): Promise<void> {
    this.#containers.set(task, container)
    if (container === undefined) this.#direct.forget(task)
    if (container?.running === undefined) this.refresh() // no rule may name an address that the engine gives out again
    await this.#serially(async () => {
      if (container === undefined) await this.#closeUnused()
      else await this.#sync(container.bridges)
    })
  }

  /** Responds with the addresses in the order of `tasks`, and with '' for a task that gets none. */
  async addressesOf(tasks: readonly string[]): Promise<ProxyResponse> {
    await this.#range.awaitCatalog(tasks)
    return await this.#serially(async () => {
      if (this.#isFrozen) throw new Error('its proxy is ending')
      const result = await this.#range.assign(tasks)
      await this.#syncIsolation()
      return result
    })
  }

  refresh(): void {
    if (!this.#isInUse) return
    const sync = (): Promise<void> => {
      this.#due = undefined
      return this.#sync(this.#bridges().values())
    }
    this.#due ??= setTimeout(() => this.#inBackground(sync), syncMs).unref()
  }

  /** Resolves when the rules are up to date. Never rejects. */
  settle(): Promise<void> {
    return this.#inBackground(() => this.#sync(this.#bridges().values()))
  }

  /** Called for a draining task. Resolves when no rule forwards new connections straight to it. */
  async closeDirect(task: string): Promise<void> {
    if (this.#direct.isWatched(task)) await this.settle()
  }

  directActivityOf(task: string): Promise<ConnectionActivity | undefined> {
    return this.#direct.activityOf(task)
  }

  /** Resolves when the changes under way are made. After that the rules stay as they are, until `thaw`. */
  freeze(): Promise<void> {
    return this.#serially(async () => {
      this.#isFrozen = true
    })
  }

  /** Resumes after `freeze`, and has all rules written again, because a failed successor may have written its own. */
  thaw(): void {
    if (this.#isFrozen) for (const { redirects } of this.#networks.values()) redirects.forget()
    if (this.#isFrozen) this.#range.check()
    this.#isFrozen = false
  }

  finish(): void {
    void this.#serially(async () => {
      this.#exitsWithoutSuccessor ||= !this.#isFrozen
      this.#isFrozen = true
    })
    clearInterval(this.#repairs)
    for (const { redirects } of this.#networks.values()) redirects.close()
    this.#range.stopListening()
  }

  /**
   * Call after `finish`. Containers may outlast the proxy, so their bridges keep their rules. The address range for tasks is
   * removed, unless a successor has it.
   */
  end(): Promise<void> {
    return this.#inBackground(async () => {
      if (this.#exitsWithoutSuccessor) await this.#range.close()
    })
  }

  get #isInUse(): boolean {
    return this.#networks.size > 0 || this.#range.isInUse
  }

  /**
   * Whether a client connected to a virtual address. While the rules are missing, `api:80` arrives at the published port 80,
   * which may belong to another service.
   */
  #isVirtual(localAddress = ''): boolean {
    const address = localAddress.replace(/^::ffff:/, '')
    return [this.#range, ...this.#networks.values()].some((network) => network.hasAddress(address))
  }

  #bridges(): ReadonlyMap<string, NetworkBridge> {
    return new Map([...this.#containers.all.values()].flatMap(({ bridges }) => bridges.map((bridge) => [bridge.device, bridge])))
  }

  /** A bridge that fails does not hold up the others. */
  async #sync(bridges: Iterable<NetworkBridge>): Promise<void> {
    if (this.#isFrozen) return
    const failures: unknown[] = []
    for (const bridge of bridges) {
      try {
        const network = this.#networks.get(bridge.device) ?? (await this.#open(bridge))
        await network.sync()
      } catch (error) {
        failures.push(error)
      }
    }
    // No container may fail to start because of the addresses for tasks.
    await this.#range.sync().catch((error: unknown) => {
      this.#context.warn(`could not update the addresses of tasks: ${messageOf(error)}`)
    })
    await this.#syncIsolation()
    if (failures.length > 0) throw failures[0]
  }

  #syncIsolation(): Promise<void> {
    return this.#isolation.sync(this.#served(), this.#range.subnet)
  }

  #served(): readonly NetworkBridge[] {
    return [...this.#networks.values()].flatMap(({ bridge }) => (deviceForm.test(bridge.device) ? bridge : []))
  }

  async #open(bridge: NetworkBridge): Promise<VirtualNetwork> {
    const [context, containers] = [this.#context, this.#containers]
    const saved = await savedBridgeRules([bridge], this.#isolation.chains)
    await removeStaleBridgeRules(saved)
    this.#isolation.check(saved)
    const zone: DnsZone = {
      waitFor: (client) => containers.waitFor(client),
      resolve: (name, client) => this.#resolve(name, client, bridge),
    }
    const dns = new DnsServer(zone, context.counters)
    const network = new VirtualNetwork(bridge, saved, {
      context,
      containers,
      dns,
      direct: this.#direct,
      changed: () => this.refresh(),
    })
    network.readServices(context.catalog.services())
    this.#networks.set(bridge.device, network)
    return network
  }

  /**
   * A container that skein did not start sees only the names of the network on which it queries, and none on Docker's shared
   * default bridge.
   */
  #resolve(name: string, client: string, requested: NetworkBridge): DnsResolution {
    // The test containers of the host's network check ask for this name.
    if (name === probeName) return { addresses: [dnsAddressOf(requested)], ttlSeconds: 0 }
    const task = this.#containers.at(client)
    if (task !== undefined && !isOn(task, requested)) return { forwardTo: [] }
    const networks = (task?.bridges ?? (requested.isShared ? [] : [requested])).flatMap(
      ({ device }) => this.#networks.get(device) ?? [],
    )
    const found = resolveDnsName(name, task ? { task, networks } : { networks }, this.#context.catalog)
    return found ?? { forwardTo: (task?.forwardTo ?? []).map((host) => ({ host, port: 53 })) }
  }

  async #closeUnused(): Promise<void> {
    const used = this.#bridges()
    for (const [device, { bridge, redirects }] of this.#networks) {
      if (used.has(device)) continue
      this.#networks.delete(device)
      redirects.close()
      if (this.#isFrozen) continue
      await uninstallBridgeRules(bridge)
      await this.#syncIsolation()
    }
  }

  async #repair(): Promise<void> {
    if ((this.#containers.all.size === 0 && !this.#range.isInUse) || this.#isFrozen) return
    await this.#direct.sample()
    const saved = await savedBridgeRules([...this.#served(), this.#range.bridge], this.#isolation.chains)
    for (const network of this.#networks.values()) network.check(saved)
    this.#range.check(saved)
    this.#isolation.check(saved)
    await this.#sync(this.#bridges().values())
  }

  #inBackground(work: () => Promise<void>): Promise<void> {
    return this.#serially(work).catch((error: unknown) =>
      this.#context.warn(`could not update the virtual addresses: ${messageOf(error)}`),
    )
  }
}
