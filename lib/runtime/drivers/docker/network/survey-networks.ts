/** Finds the address ranges that this host uses. A bridge on one of them would cut the host off from addresses that it reaches today. */

import { readFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import type Dockerode from 'dockerode'
import { bridgeNameOption, isRoutedBridge, type UsedRange } from '../../../../model/routed/network.js'
import { formatSubnet, parseSubnet } from '../../../../model/traffic/subnet.js'
import type { EngineCalls } from '../../engine-store.js'
import { missingNetTool } from '../../net-tools.js'
import type { Engine } from '../engine.js'
import { type EngineInfo, engineTimeoutMs, hiddenBridgesReason } from '../engine-watch.js'
import { dockerLabels } from '../labels.js'
import { hostDns } from './host-dns.js'
import { routedSubnets } from './subnets.js'

type Listed = Dockerode.NetworkInspectInfo

/** @param isOwn Whether a routed network may use or replace this network of the engine. */
export async function usedRanges(listed: readonly Listed[], isOwn = (_network: Listed) => false): Promise<readonly UsedRange[]> {
  const routes = await readFile('/proc/net/route', 'utf8').catch(() => '') // only Linux has the file
  return [
    ...listed.flatMap((each) => {
      const network = isOwn(each) && each.Labels?.[dockerLabels.network]
      const ranges = (each.IPAM?.Config ?? []).flatMap(({ Subnet }) => rangeOf(Subnet, `the Docker network ${each.Name}`))
      return network ? ranges.map((range) => ({ ...range, network })) : ranges
    }),
    ...Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
      addresses.flatMap(({ cidr }) => rangeOf(cidr, `the interface ${name}`)),
    ),
    ...routedSubnets(routes).flatMap((subnet) => rangeOf(formatSubnet(subnet), 'a route')),
  ]
}

/**
 * Reports what matters for routed networks, whose container addresses work across nodes: the ranges that this host uses, the
 * routed addresses of its containers, and anything that prevents routing. No bridge may be created or removed meanwhile, or its
 * interface would look like another program's.
 */
export async function surveyNetworks(
  engine: Engine,
  node: string,
  info: EngineInfo,
  signal: AbortSignal,
): Promise<EngineCalls['surveyNetworks'][1]> {
  const request = { signal, timeoutMs: engineTimeoutMs }
  const [listed, containers, { servers, upstream }] = await Promise.all([
    engine.read<Listed[]>('/networks', request),
    engine.read<Dockerode.ContainerInfo[]>('/containers/json', request),
    hostDns(),
  ])
  const endpointsOf = ({ NetworkSettings }: Dockerode.ContainerInfo) => Object.values(NetworkSettings?.Networks ?? {})
  const inUse = new Set(containers.flatMap(endpointsOf).map(({ NetworkID }) => NetworkID))
  // A host that joins again as a new node, for example after a restore, may still have the old node's empty bridge.
  const isOwn = ({ Id, Labels }: Listed): boolean => Labels?.[dockerLabels.node] === node || !inUse.has(Id)
  const routed = new Set(listed.filter(({ Options }) => isRoutedBridge(Options?.[bridgeNameOption] ?? '')).map(({ Id }) => Id))
  const own = containers.filter(({ Labels }) => Labels?.[dockerLabels.node] === node).flatMap(endpointsOf)
  const obstacle = hiddenBridgesReason(info) ?? firewallBlocker(info) ?? missingNetTool(['wg', 'ip', 'iptables-restore'])
  return {
    ranges: [
      ...(await usedRanges(listed, isOwn)),
      ...[...servers, ...upstream].flatMap((each) => rangeOf(`${each}/32`, 'a DNS server')),
    ],
    addresses: own.flatMap(({ NetworkID, IPAddress }) => (routed.has(NetworkID) && IPAddress) || []),
    ...(obstacle && { obstacle }),
  }
}

/** Docker's nftables backend drops packets by their interface, in tables where no iptables rule can accept them first. */
function firewallBlocker({ FirewallBackend }: EngineInfo): string | undefined {
  return FirewallBackend?.Driver.startsWith('nftables')
    ? "Docker's nftables backend drops packets from other nodes; start dockerd with --firewall-backend=iptables"
    : undefined
}

function rangeOf(text: string | null | undefined, user: string): readonly UsedRange[] {
  const subnet = parseSubnet(text ?? '')
  return subnet === undefined ? [] : [{ subnet: formatSubnet(subnet), user }]
}
