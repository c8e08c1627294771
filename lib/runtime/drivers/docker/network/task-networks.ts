/** Chooses the networks and the DNS settings of a task's container: Docker's default bridge, or bridges that skein creates. */
import type Dockerode from 'dockerode'
import type { Assigned, DriverHost } from '../../driver.js'
import type { Engine } from '../engine.js'
import { type EngineInfo, hidesBridges } from '../engine-watch.js'
import type { DockerSettings } from '../options.js'
import type { RetainedContainers } from '../reuse/retained-containers.js'
import { ContainerDns, type ContainerDnsConfig } from './container-dns.js'
import { DefaultBridge, defaultBridgeName } from './default-bridge.js'
import { BridgeNetworks } from './networks.js'

export class TaskNetworks {
  readonly bridges: BridgeNetworks
  readonly defaultBridge: DefaultBridge
  readonly dns: ContainerDns

  /** @param retained The containers that are kept for reuse. They need their networks while they are stopped. */
  constructor(engine: Engine, host: DriverHost, { pools, allowUnisolated }: DockerSettings, retained: RetainedContainers) {
    this.bridges = new BridgeNetworks(engine, host.node, pools, host.routes, () => retained.ledger.networks())
    this.defaultBridge = new DefaultBridge(engine, host.node)
    this.dns = new ContainerDns(host, (network) => retained.ledger.needsAliases(network), { allowUnisolated })
  }

  /** The default bridge has no aliases, so a new container uses it only while nothing blocks the node's DNS server. */
  joinNew(task: Assigned, info: EngineInfo): Promise<ContainerDnsConfig> {
    return this.#join(task, info, this.dns.blocker === undefined)
  }

  joinExisting(task: Assigned, info: EngineInfo, { HostConfig }: Dockerode.ContainerInspectInfo): Promise<ContainerDnsConfig> {
    return this.#join(task, info, HostConfig.NetworkMode === defaultBridgeName, HostConfig.Dns ?? [])
  }

  async #join(task: Assigned, info: EngineInfo, mayUseDefaultBridge: boolean, servers?: string[]): Promise<ContainerDnsConfig> {
    const shared = mayUseDefaultBridge && !hidesBridges(info) ? await this.defaultBridge.attachmentOf(task) : undefined
    const config = shared && (await this.dns.join(task, [shared], info, servers))
    return config?.dnsServers === undefined ? await this.dns.join(task, await this.bridges.join(task), info, servers) : config
  }
}
