/**
 * Generates and parses the iptables rules for namespace isolation. They keep a tenant's containers from other bridges, from the
 * nodes' non-public ports and optionally from cloud metadata services. The rules are in the `mangle` table, which a packet passes
 * before Docker's rules can accept or translate it. `saved` is always the output of iptables-save. Pure.
 */

import { isRoutedBridge, tunnelPrefix } from '../../../../model/routed/network.js'
import type { CatalogService } from '../../../../model/traffic/catalog.js'
import type { Protocol } from '../../../../model/traffic/port.js'
import { hookLines, isHooked, type OwnChain, removeLines } from '../../../drivers/own-chains.js'

export interface IsolatedBridge {
  readonly device: string
  /** The subnet of its virtual addresses. */
  readonly range: string
  readonly blocksMetadata?: true
}

export interface IsolationPlan {
  readonly isolated: readonly IsolatedBridge[]
  /** The bridge devices of the `default` namespace, which is not isolated. */
  readonly others: readonly string[]
  /** The IPv4 addresses of the other nodes. */
  readonly nodes: readonly string[]
  /** The ports of a node that a namespace's containers may use. */
  readonly open: readonly { readonly protocol: Protocol; readonly port: number }[]
  /**
   * The subnet in which this node gives virtual addresses to individual tasks. The proxy decides which container may reach which
   * of them.
   */
  readonly taskRange?: string | undefined
}

/** The link-local range, which most clouds use, then Alibaba Cloud's address and Azure's WireServer. */
const metadataRanges = ['169.254.0.0/16', '100.100.100.200/32', '168.63.129.16/32'] as const

const hooks = ['PREROUTING', 'FORWARD'] as const
const parts = [...hooks, 'OUT', 'NODE', 'OTHERS'] as const
/** The most ports in one rule of the module `multiport`. */
const portsPerRule = 15

/** Several peers may share a host, so each has chains of its own. A chain's name may have 28 characters. */
function chainOf(node: string, part: (typeof parts)[number]): string {
  return `SKEIN_${node.replace(/\W/g, '').slice(0, 10)}_${part}`
}

export function isolationChains(node: string): readonly OwnChain[] {
  return parts.map((part) => ({ table: 'mangle', name: chainOf(node, part), hooks: hooks.filter((hook) => hook === part) }))
}

/** The input for `iptables-restore --noflush` that replaces the node's isolation rules, or removes them if no bridge is left. */
export function isolationScript(node: string, plan: IsolationPlan, saved: string): string {
  const chains = isolationChains(node)
  // Each chain comes after those that jump to it, so they can be deleted in this order.
  const lines =
    plan.isolated.length === 0
      ? chains.flatMap((chain) => removeLines(chain, saved))
      : [...chains.flatMap((chain) => [`:${chain.name} - [0:0]`, ...hookLines(chain, saved)]), ...rulesOf(node, plan)]
  return `${['*mangle', ...lines, 'COMMIT'].join('\n')}\n`
}

function rulesOf(node: string, { isolated, others, nodes, open, taskRange }: IsolationPlan): readonly string[] {
  // `arriving` sends an isolated bridge's new connections to `out`. That passes those addressed to a node to `toNode`, which
  // allows only the open ports and ICMP. `passing` drops forwarded packets into an isolated bridge, and `toOthers` those from one
  // to the bridges of `default`.
  const [arriving, passing, out, toNode, toOthers] = parts.map((part) => chainOf(node, part))
  const opened = (['tcp', 'udp'] as const).flatMap((protocol) => {
    const ports = [...new Set(open.flatMap((each) => (each.protocol === protocol && each.port > 0 ? each.port : [])))]
    return Array.from({ length: Math.ceil(ports.length / portsPerRule) }, (_, at) => {
      const some = ports.slice(at * portsPerRule, (at + 1) * portsPerRule)
      return `-A ${toNode} -p ${protocol} -m multiport --dports ${some.join(',')} -j RETURN`
    })
  })
  return [
    `-A ${arriving} -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN`,
    ...isolated.flatMap(({ device, range, blocksMetadata: isBlocking }) => [
      `-A ${arriving} -d ${range} -i ${device} -j RETURN`,
      ...(isBlocking ? metadataRanges.map((each) => metadataRule(node, device, each)) : []),
      `-A ${arriving} -i ${device} -g ${out}`,
    ]),
    ...(taskRange === undefined ? [] : [`-A ${out} -d ${taskRange} -j RETURN`]),
    `-A ${out} -m addrtype --dst-type LOCAL -g ${toNode}`,
    ...nodes.map((address) => `-A ${out} -d ${address}/32 -g ${toNode}`),
    ...opened,
    `-A ${toNode} -p icmp -j RETURN`,
    `-A ${toNode} -j DROP`,
    // The engine translates the ports that are published in host mode.
    `-A ${passing} -m conntrack --ctstate ESTABLISHED,RELATED,DNAT -j RETURN`,
    // A routed network spans nodes through tunnel interfaces. Its own rules admit only packets from the same network.
    ...isolated.flatMap(({ device }) =>
      isRoutedBridge(device) ? `-A ${passing} -i ${tunnelPrefix}+ -o ${device} -j RETURN` : [],
    ),
    ...isolated.map(({ device }) => `-A ${passing} ! -i ${device} -o ${device} -j DROP`),
    ...isolated.map(({ device }) => `-A ${passing} -i ${device} -g ${toOthers}`),
    ...others.map((device) => `-A ${toOthers} -o ${device} -j DROP`),
  ]
}

/**
 * Written exactly as iptables-save prints it, so that it can be found again. DNS and UDP stay open, because several clouds serve
 * DNS and the time at the same addresses.
 */
function metadataRule(node: string, device: string, range: string): string {
  return `-A ${chainOf(node, 'PREROUTING')} -d ${range} -i ${device} -p tcp -m tcp ! --dport 53 -j DROP`
}

/**
 * Whether a network's bridge blocks the metadata service. The containers of a removed service still run for their grace period,
 * so a network without services stays as it was.
 */
export function blocksMetadata(network: string, services: readonly CatalogService[], was: IsolatedBridge | undefined): boolean {
  const users = services.filter(({ networks }) => networks.some(({ id }) => id === network))
  return users.length === 0 ? was?.blocksMetadata === true : users.some((service) => service.blocksMetadata)
}

/** The bridges that the node's firewall isolates. Empty if one of its hooks is missing. */
export function isolatedBridgesIn(node: string, saved: string): readonly IsolatedBridge[] {
  if (!isolationChains(node).every((chain) => isHooked(chain, saved))) return []
  const rules = saved.matchAll(new RegExp(`^-A ${chainOf(node, 'PREROUTING')} -d (\\S+) -i (\\S+) -j RETURN$`, 'gm'))
  return Array.from(rules, ([, range = '', device = '']) => ({
    device,
    range,
    ...(saved.includes(metadataRule(node, device, metadataRanges[0])) && { blocksMetadata: true as const }),
  }))
}
