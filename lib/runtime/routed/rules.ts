/**
 * Generates a node's iptables rules and policy routing for routed networks, which connect containers across nodes through a
 * WireGuard device. A block is the part of a network's subnet that one node owns. Pure.
 *
 * Either mechanism isolates the networks by itself, because a reload of the host's firewall removes the rules for a few seconds.
 * Neither lets a packet of a routed network reach the uplink unencrypted.
 */
import { hashText, mixBits } from '../../base/hash.js'
import { blockRange } from '../../model/routed/allocate.js'
import {
  mtuRange,
  probeAddressOf,
  probePort,
  probeRange,
  routedBridgeOf,
  tunnelDeviceOf,
  tunnelPrefix,
} from '../../model/routed/network.js'
import type { PlannedNetwork, RoutedPlan } from '../../model/routed/plan.js'
import { formatSubnet, subnetOf, subnetsOverlap } from '../../model/traffic/subnet.js'
import { hookLines, type OwnChain } from '../drivers/own-chains.js'

/** What a node owns on its host. Peers that share a host have different names. */
export interface HostNames {
  readonly device: string
  /** The name of its chain in the tables `raw` and `filter`. */
  readonly chain: string
  /** The number of its routing table. */
  readonly table: number
}

export function hostNamesOf(node: string): HostNames {
  const device = tunnelDeviceOf(node)
  return { device, chain: `SKEIN_NET_${device.slice(tunnelPrefix.length)}`, table: 2 ** 20 + (mixBits(hashText(node)) >>> 2) }
}

/** The networks on which the node has a block. */
export function joinedNetworks(node: string, plan: RoutedPlan): readonly (PlannedNetwork & { readonly bridge: string })[] {
  return plan.networks
    .filter(({ blocks }) => blocks.length > 0)
    .map((each) => ({ ...each, bridge: routedBridgeOf(node, each.id) }))
}

/** The MTU of the network to which a node's block belongs. */
export function mtuOfBlock({ networks }: RoutedPlan, block: string): number {
  return networks.find(({ subnet }) => subnetsOverlap(subnetOf(subnet), subnetOf(block)))?.mtu ?? mtuRange.min
}

/** The node's two chains, and the engine's chain for the rules of other programs. */
export function routedChains(node: string): readonly [raw: OwnChain, filter: OwnChain, user: OwnChain] {
  const { device, chain: name } = hostNamesOf(node)
  return [
    { table: 'raw', name, hooks: ['PREROUTING'] },
    // At each start, the engine moves DOCKER-USER and its own drops to the top of FORWARD. A flush of FORWARD unhooks DOCKER-USER.
    { table: 'filter', name, hooks: [`INPUT -i ${device}`, 'FORWARD', 'DOCKER-USER'] },
    { table: 'filter', name: 'DOCKER-USER', hooks: [] },
  ]
}

/**
 * The input for `iptables-restore --noflush` that replaces the node's rules.
 * @param saved The output of iptables-save.
 */
export function firewallScript(node: string, plan: RoutedPlan, saved: string): string {
  const { device, chain } = hostNamesOf(node)
  const networks = joinedNetworks(node, plan)
  // The engine masquerades every tracked packet that leaves a bridge. Untracked packets keep their source address, so traffic
  // between nodes is not tracked. Tracking stays on for this node's blocks, for block 0, which has the bridge's gateway, and for
  // the subnet's upper half, which has the services' virtual addresses.
  const raw = networks.flatMap(({ bridge, subnet, blocks }) => {
    const range = subnetOf(subnet)
    const local = [formatSubnet(blockRange(range, 0)), ...blocks]
    return [
      ...blocks.flatMap((block) => ['NOTRACK', 'ACCEPT'].map((target) => `-i ${device} -s ${subnet} -d ${block} -j ${target}`)),
      ...local.map((block) => `-i ${bridge} -d ${block} -j RETURN`),
      `-i ${bridge} -d ${formatSubnet({ ...range, size: range.size / 2 })} -j NOTRACK`,
    ]
  })
  const filter = networks.flatMap(({ bridge, subnet }) => [
    `-i ${device} -o ${bridge} -s ${subnet} -j ACCEPT`,
    `-i ${bridge} -o ${device} -s ${subnet} -j ACCEPT`,
  ])
  const probes = plan.probesSizes ? [`-i ${device} -d ${probeAddressOf(node)} -p udp --dport ${probePort} -j ACCEPT`] : []
  const [inRaw, inFilter, user] = routedChains(node)
  const hooks = inFilter.hooks.filter((hook) => hook !== user.name || saved.includes(`\n:${hook} `))
  const table = (own: OwnChain, rules: readonly string[]): readonly string[] => [
    `*${own.table}`,
    `:${chain} - [0:0]`,
    ...hookLines(own, saved),
    ...rules.map((rule) => `-A ${chain} ${rule}`),
    'COMMIT',
  ]
  return [
    ...table(inRaw, [...raw, ...probes, `-i ${device} -j DROP`]),
    ...table({ ...inFilter, hooks }, [...filter, ...probes, `-i ${device} -j DROP`, `-o ${device} -j DROP`]),
    '',
  ].join('\n')
}

/** False if rules of an installed script have been removed. They are counted, because iptables-save spells them differently. */
export function hasAllRules(node: string, script: string, saved: string): boolean {
  const rule = new RegExp(`^-[AI] .*${hostNamesOf(node).chain}`, 'gm')
  return script.match(rule)?.length === saved.match(rule)?.length
}

/** The host's routing, as `ip -json -details` prints it. */
export interface HostRouting {
  readonly rules: readonly {
    readonly priority: number
    readonly iif?: string
    readonly src?: string
    readonly srclen?: number
    readonly table?: string
    /** Absent before Linux 4.17. */
    readonly protocol?: string
  }[]
  /** Those of the node's table. */
  readonly routes: readonly {
    readonly dst: string
    readonly dev?: string
    readonly metrics?: readonly { readonly mtu?: number }[]
  }[]
  /** The names of the interfaces that are up. */
  readonly devices: ReadonlySet<string>
}

/** The lines for `ip -batch` that make the host's routing match the plan. Empty if it does. */
export function routingChanges(node: string, plan: RoutedPlan, host: HostRouting): readonly string[] {
  const { device, table } = hostNamesOf(node)
  const networks = joinedNetworks(node, plan)
  // Only packets that stay within one network use the table. So neither the host nor another network reaches remote containers.
  const lookup = (from: string, subnet: string): string => `pref 100 iif ${from} from ${subnet} to ${subnet} lookup ${table}`
  // While a bridge is missing, packets for its block would follow the default route.
  const discard = `pref 101 iif ${device} blackhole`
  const probed = plan.probesSizes ? plan.peers : []
  const ofProbes = probed.length > 0 ? [lookup('lo', probeRange)] : []
  const wantedRules = [
    discard,
    ...ofProbes,
    ...networks.flatMap(({ bridge, subnet }) => [lookup(bridge, subnet), lookup(device, subnet)]),
  ]
  const rules = host.rules.flatMap(({ iif = '', src, srclen, protocol = 'kernel', ...rule }) => {
    if (rule.table === String(table)) return `${lookup(iif, `${src}/${srclen}`)} protocol ${protocol}`
    return iif === device && rule.priority === 101 ? `${discard} protocol ${protocol}` : []
  })
  // When systemd-networkd configures a link, it deletes the rules of other programs, unless they have this protocol.
  const marked = wantedRules.map((rule) => `${rule} protocol kernel`)
  const route = (block: string, to = '', mtu?: number): string => `${block} dev ${to} table ${table}${mtu ? ` mtu ${mtu}` : ''}`
  const wantedRoutes = [
    ...networks.flatMap(({ bridge, blocks }) => (host.devices.has(bridge) ? blocks.map((block) => route(block, bridge)) : [])),
    // The host tells containers that send larger packets, so a new MTU needs no restart.
    ...plan.peers.flatMap(({ blocks }) => blocks.map((block) => route(block, device, mtuOfBlock(plan, block)))),
    ...probed.map((peer) => route(probeAddressOf(peer.node), device)),
  ]
  const routes = host.routes.map(({ dst, dev, metrics }) => route(dst, dev, metrics?.[0]?.mtu))
  const targets = new Set(wantedRoutes.map((line) => line.split(' ')[0]))
  return [
    // A rule is added before the one that it replaces is deleted, so that no packet meets neither. The kernel deletes the older.
    ...linesFor('rule add', marked, rules),
    ...linesFor('rule del', rules, marked),
    ...linesFor(
      'route del',
      routes.filter((line) => !targets.has(line.split(' ')[0])),
      [],
    ),
    ...linesFor('route replace', wantedRoutes, routes),
  ]
}

function linesFor(command: string, all: readonly string[], except: readonly string[]): readonly string[] {
  const skipped = new Set(except)
  return all.filter((each) => !skipped.has(each)).map((each) => `${command} ${each}`)
}
