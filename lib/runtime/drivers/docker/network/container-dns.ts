/**
 * Points containers at the node's DNS server, which resolves service names across the cluster, and registers each container with
 * that server (`names`, in the node's proxy). If the node cannot provide DNS, containers fall back on Docker's network aliases,
 * which only work within the node. So does a reused container that lacks the node's server, because the engine cannot change a
 * container's DNS servers.
 */
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../../../base/errors.js'
import { capabilitiesIn, capabilityNumbers } from '../../capabilities.js'
import { dnsAddressOf, type NamedContainer } from '../../container-names.js'
import type { DriverHost } from '../../driver.js'
import { hasDevice } from '../../net-tools.js'
import type { ContainerPhase } from '../container-unit.js'
import type { NetworkAttachment, NetworkUser } from '../create-body.js'
import { type EngineInfo, hiddenBridgesReason, hidesBridges } from '../engine-watch.js'
import { type HostDns, hostDns, planOptions, planServers } from './host-dns.js'
import { hasOnlyInternalNetworks } from './resolv-conf.js'

export interface ContainerDnsConfig {
  readonly networks: readonly NetworkAttachment[]
  readonly dnsServers?: readonly string[]
  readonly dnsOptions?: readonly string[] | undefined
}

interface JoinedContainer {
  /** As the node's server last got it. */
  container: NamedContainer
  readonly networks: readonly NetworkAttachment[]
  /** Where the node forwards this container's other queries, given the host's present resolvers. */
  readonly forwardToFor: (host: HostDns) => readonly string[]
}

export class ContainerDns {
  /** Why containers find only the containers of this node. */
  blocker: string | undefined
  readonly #host: DriverHost
  readonly #joined = new Map<string, JoinedContainer>()
  readonly #needsAliases: (network: string) => boolean
  readonly #allowsUnisolated: boolean

  /** @param needsAliases Whether a retained container on that cluster network finds its neighbours only by their aliases. */
  constructor(host: DriverHost, needsAliases: (network: string) => boolean, { allowUnisolated = false } = {}) {
    this.#allowsUnisolated = allowUnisolated
    this.#host = host
    this.#needsAliases = needsAliases
  }

  /**
   * Registers a task's container, and returns the settings to create it with. Call `leave` afterwards, even after a failure.
   * @param present The container's DNS servers, if it exists already.
   */
  async join(
    task: NetworkUser,
    networks: readonly NetworkAttachment[],
    info: EngineInfo,
    present?: readonly string[],
  ): Promise<ContainerDnsConfig> {
    const { names } = this.#host
    const bridges = networks.flatMap(({ bridge }) => bridge ?? [])
    if (names === undefined || bridges[0] === undefined) return { networks }
    const host = await hostDns()
    const { servers = [], options = [] } = task.spec.container?.dns ?? {}
    const isInternal = hasOnlyInternalNetworks(task.spec)
    // For names outside the cluster, the container queries the `next` servers itself, and the node forwards to `forwardTo`. The
    // default bridge (`isShared`) lacks Docker's embedded resolver, so no fallback server may be listed there: musl queries all
    // servers at once and takes the first response.
    const { isShared } = bridges[0]
    const planFor = (host: HostDns) => (isShared ? { next: [], forwardTo: host.servers } : planServers(servers, isInternal, host))
    const dnsServers = [dnsAddressOf(bridges[0]), ...planFor(host).next]
    const forwardToFor = (host: HostDns): readonly string[] => {
      const { next, forwardTo } = planFor(host)
      // If the host's resolvers have changed since the container was created, the node forwards queries to the new ones.
      return isInternal || isDeepStrictEqual(present ?? dnsServers, [dnsServers[0], ...next]) ? forwardTo : host.servers
    }
    const container = { service: task.service, bridges, forwardTo: forwardToFor(host) }
    const byAliases = networks.map((network) => ({ ...network, needsAliases: true }))
    try {
      // The peer cannot reach the bridges of Podman, Docker Desktop or a rootless engine.
      const hidden = hiddenBridgesReason(info)
      if (hidden !== undefined) throw new Error(hidden)
      await names.setContainer(task.id, container)
    } catch (cause) {
      await this.#set(task.id, undefined)
      const isWalled = bridges.some(({ isWalled, device }) => isWalled && hasDevice(device))
      if (isWalled && !hidesBridges(info) && capabilitiesIn('Eff').includes(capabilityNumbers.CAP_NET_ADMIN))
        throw new Error(`namespace isolation cannot be set up: ${messageOf(cause)}`, { cause })
      // This peer cannot configure the bridge at all. The engine alone would let a tenant reach the nodes' own ports.
      if ((isWalled || (hidesBridges(info) && bridges.some((each) => each.isWalled))) && !this.#allowsUnisolated)
        throw new Error(
          `this node cannot isolate namespaces: ${messageOf(cause)}; to run their containers anyway, start its peer with --allow-unisolated`,
          { cause },
        )
      // Falling back on aliases is no option in two more cases. Registered containers have no aliases, so this one would not even find
      // those. And on a routed network, where each task has an `address` that works across nodes, clustered software that finds
      // only this node's members would form a cluster of its own.
      if (this.#joined.size > 0 || networks.some(({ address }) => address !== undefined))
        throw new Error(`service names cannot be set up: ${messageOf(cause)}`, { cause })
      this.#report(messageOf(cause))
      return { networks: byAliases }
    }
    this.#joined.set(task.id, { container, networks, forwardToFor })
    this.#report(undefined)
    if (present !== undefined && present[0] !== dnsServers[0]) {
      this.#host.logger.warn({ task: task.id }, 'a container finds only the services of this node until it is recreated')
      return { networks: byAliases, dnsServers: present }
    }
    return {
      // The engine would answer an alias itself, with this node's containers only, whether they are healthy or not.
      networks: networks.map((network) =>
        network.bridge === undefined || this.#needsAliases(network.bridge.network) ? network : { ...network, aliases: [] },
      ),
      dnsServers,
      // A service's name must win over the host's search domains. The engine's resolver sets the same option.
      dnsOptions: bridges[0].isShared ? ['ndots:0'] : planOptions(options, host),
    }
  }

  /** The devices of the registered containers' bridges. */
  devices(): readonly string[] {
    return [...new Set([...this.#joined.values()].flatMap(({ container }) => container.bridges.map(({ device }) => device)))]
  }

  /** Tells the DNS server that a container has entered a new phase, with its pid and addresses once it runs. */
  entered(task: string, phase: ContainerPhase): void {
    const joined = this.#joined.get(task)
    if (joined === undefined) return
    const { service, bridges, forwardTo } = joined.container
    const { networks } = joined
    const update = (state: Partial<NamedContainer>): Promise<void> => {
      joined.container = { service, bridges, forwardTo, ...state }
      return this.#set(task, joined.container)
    }
    if (typeof phase === 'string') return void update({ isStarting: phase === 'starting' })
    const addresses = networks.flatMap(({ name, bridge }) => {
      const address = phase.NetworkSettings.Networks[name]?.IPAddress
      return bridge && address ? [[bridge.device, address] as const] : []
    })
    void update({ running: { pid: phase.State.Pid, addresses: Object.fromEntries(addresses) } })
  }

  /** Follows a change of the host's resolvers, which running containers would never learn. Never rejects. */
  async refresh(): Promise<void> {
    if (this.#joined.size === 0) return
    const host = await hostDns()
    // The file is empty for a moment while a program rewrites it.
    if (host.servers.length === 0) return
    for (const [task, joined] of this.#joined) {
      const forwardTo = joined.forwardToFor(host)
      if (isDeepStrictEqual(forwardTo, joined.container.forwardTo)) continue
      joined.container = { ...joined.container, forwardTo }
      await this.#set(task, joined.container)
    }
  }

  /** Never rejects. */
  async leave(task: string): Promise<void> {
    if (this.#joined.delete(task)) await this.#set(task, undefined)
  }

  /** Errors are only logged, because a new proxy receives all containers again. */
  async #set(task: string, container: NamedContainer | undefined): Promise<void> {
    await this.#host.names?.setContainer(task, container).catch((error: unknown) => {
      this.#host.logger.debug({ task, why: messageOf(error) }, 'could not update the names of a container')
    })
  }

  #report(blocker: string | undefined): void {
    if ((blocker === undefined) === (this.blocker === undefined)) return
    this.blocker = blocker
    if (blocker !== undefined) this.#host.logger.warn({}, `containers find each other by name only on this node: ${blocker}`)
    this.#host.statusChanged()
  }
}
