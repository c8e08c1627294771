/**
 * Keeps the iptables rules for namespace isolation up to date, in each node's proxy. They keep a tenant's containers from other
 * bridges, and from the non-public ports of all nodes. `isWalled` marks the bridges of tenants: the namespaces other than
 * `default`.
 */
import { writeFile } from 'node:fs/promises'
import { isIPv4 } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import type { HostPort } from '../../../../base/host-port.js'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import type { HttpPorts } from '../../../../model/traffic/http-route.js'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import { type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import { hasDevice, restoreRules, savedRules } from '../../../drivers/net-tools.js'
import type { OwnChain } from '../../../drivers/own-chains.js'
import { ignoreError } from '../splice.js'
import {
  blocksMetadata,
  type IsolatedBridge,
  type IsolationPlan,
  isolatedBridgesIn,
  isolationChains,
  isolationScript,
} from './isolation-rules.js'

export interface IsolationDeps {
  readonly node: string
  services(): readonly CatalogService[]
  httpPorts(): HttpPorts
  /** The addresses of all peers. A namespace's app may connect to them with its access key. */
  peers(): readonly HostPort[]
}

/**
 * Ports that are always open. A node may be its containers' DNS server, and may run its own web server in front of skein's
 * routes.
 */
const usualPorts = [{ protocol: 'udp', port: 53 }, ...[53, 80, 443].map((port) => ({ protocol: 'tcp', port }) as const)] as const

/** Calls must not overlap. */
export class NetworkIsolation {
  readonly chains: readonly OwnChain[]
  readonly #deps: IsolationDeps
  /** The bridges that an earlier proxy isolated, and that the peer has not reported since. Their containers may still run. */
  #inherited: readonly IsolatedBridge[] | undefined
  /** The isolated bridges at the last update. Unlike `#installed`, they outlast a reload of the firewall. */
  #last: readonly IsolatedBridge[] | undefined
  #installed: IsolationPlan | undefined
  #isUp = false

  constructor(deps: IsolationDeps) {
    this.#deps = deps
    this.chains = isolationChains(deps.node)
  }

  /** @param saved The output of iptables-save. A reload of the host's firewall removes the isolation rules. */
  check(saved: string): void {
    const found = isolatedBridgesIn(this.#deps.node, saved)
    this.#inherited ??= found
    this.#last ??= found
    this.#isUp = found.length > 0
    if (!this.#isUp) this.#installed = undefined
  }

  /** Runs no program if nothing has changed. @param taskRange The subnet of the node's addresses for tasks. */
  async sync(bridges: readonly NetworkBridge[], taskRange: string | undefined): Promise<void> {
    const own = bridges.filter(({ isWalled }) => isWalled)
    this.#inherited &&= this.#inherited.filter(
      ({ device }) => !own.some((bridge) => bridge.device === device) && hasDevice(device),
    )
    const isolated = [...own.map((bridge) => this.#isolatedBridgeOf(bridge)), ...(this.#inherited ?? [])]
    if (isolated.length === 0 && !this.#isUp) return
    this.#last = isolated
    const plan = { ...this.#planFor(isolated, bridges), taskRange }
    if (isDeepStrictEqual(plan, this.#installed)) return
    const saved = await savedRules(this.chains)
    await restoreRules(isolationScript(this.#deps.node, plan, saved), saved)
    // The rules cover only IPv4, so the host must have no link-local address on the bridge. A kernel may lack IPv6.
    for (const { device } of own) await writeFile(`/proc/sys/net/ipv6/conf/${device}/disable_ipv6`, '1').catch(ignoreError)
    this.#installed = plan
    this.#isUp = isolated.length > 0
  }

  /**
   * Describes a tenant's bridge for the rules: the range to which its service names resolve, which stays reachable, and whether
   * its namespace blocks the cloud's metadata service.
   */
  #isolatedBridgeOf(bridge: NetworkBridge): IsolatedBridge {
    const { device, network } = bridge
    const was = this.#last?.find((each) => each.device === device)
    const isBlocking = bridge.blocksMetadata ?? blocksMetadata(network, this.#deps.services(), was)
    return { device, range: formatSubnet(virtualRangeOf(bridge)), ...(isBlocking && { blocksMetadata: true }) }
  }

  #planFor(isolated: readonly IsolatedBridge[], bridges: readonly NetworkBridge[]): IsolationPlan {
    const peers = this.#deps.peers()
    const { http, https } = this.#deps.httpPorts()
    const published = this.#deps
      .services()
      .flatMap(({ ports }) => ports.flatMap(({ protocol, published: port }) => (port === undefined ? [] : { protocol, port })))
    const own = [...new Set([http, https, ...peers.map(({ port }) => port)])].map((port) => ({ protocol: 'tcp', port }) as const)
    return {
      isolated,
      others: [...new Set(['docker0', ...bridges.flatMap(({ device, isWalled }) => (isWalled ? [] : device))])],
      nodes: [...new Set(peers.map(({ host }) => host).filter((host) => isIPv4(host)))].sort(),
      open: [...usualPorts, ...own, ...published].sort((a, b) => a.port - b.port),
    }
  }
}
