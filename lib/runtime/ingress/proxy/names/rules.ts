/**
 * Generates and parses the iptables rules for one bridge's virtual addresses, the IPs to which service names resolve. They
 * redirect each connection to a listener of the proxy or, for a "direct" port, straight to a local container. `saved` is always
 * the output of iptables-save. Pure.
 */

import type { Protocol } from '../../../../model/traffic/port.js'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import { directSourceOf, dnsAddressOf, type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'
import { hookLines, isHooked, type OwnChain, removeLines } from '../../../drivers/own-chains.js'

/** What a container connects to. */
export interface VirtualPort {
  readonly protocol: Protocol
  readonly address: string
  readonly port: number
}

/** One virtual port, or all other ports of a protocol. */
export type PortMatch = VirtualPort | { readonly protocol: Protocol }

/** A TCP port of a virtual address, and the container's port to which the kernel passes it. */
export interface DirectPort {
  readonly address: string
  readonly port: number
  readonly toAddress: string
  readonly toPort: number
}

export interface BridgeRules {
  /**
   * The service name or task id that owns each virtual address. They are stored as rule comments, so that they outlast the peer
   * as containers do.
   */
  readonly owners: ReadonlyMap<string, string>
  /** `toPort` is a listener of the proxy, on the address of the DNS server. */
  readonly redirects: readonly { readonly match: PortMatch; readonly toPort: number }[]
  /** `clients` are the addresses that may use these ports. Undefined means the whole bridge. */
  readonly direct?: { readonly ports: readonly DirectPort[]; readonly clients: readonly string[] | undefined } | undefined
  /** Other bridges whose containers may use the addresses. */
  readonly admitted?: readonly NetworkBridge[] | undefined
}

const prefix = 'SKEIN-'
const tables = ['nat', 'filter'] as const
type Table = (typeof tables)[number]

/** A bridge that has been removed has no subnet. Its hooks are then found only in a table that can be printed. */
type Bridge = Pick<NetworkBridge, 'device'> & Partial<NetworkBridge>

/** `to` and `from` translate the direct connections. */
export function bridgeChains({ device, subnet }: Bridge): Record<Table | 'to' | 'from', OwnChain> {
  const range = subnet && formatSubnet(virtualRangeOf({ subnet }))
  // The range stops being local when the bridge goes, so rules that a killed peer has left match nothing.
  const local = range ? ` -d ${range} -m addrtype --dst-type LOCAL` : ''
  const translated = range ? ` -o ${device} -m conntrack --ctstate DNAT --ctorigdst ${range}` : ''
  return {
    nat: { table: 'nat', name: prefix + device, hooks: [`PREROUTING${local}`, `OUTPUT${local}`] },
    filter: { table: 'filter', name: prefix + device, hooks: [`INPUT${local}`] },
    to: { table: 'nat', name: `SKEIN_TO-${device}`, hooks: [] },
    from: { table: 'nat', name: `SKEIN_FROM-${device}`, hooks: [`POSTROUTING${translated}`] },
  }
}

/** The input for `iptables-restore --noflush` that replaces the bridge's rules. @param saved The output of iptables-save. */
export function installScript(
  bridge: NetworkBridge,
  { owners, redirects, direct, admitted = [] }: BridgeRules,
  saved: string,
): string {
  const [chain, chains] = [prefix + bridge.device, bridgeChains(bridge)]
  const redirect = ({ match, toPort }: BridgeRules['redirects'][number]): string => {
    const which = 'port' in match ? `-d ${match.address}/32 -p ${match.protocol} --dport ${match.port}` : `-p ${match.protocol}`
    return `${which} -j DNAT --to-destination ${dnsAddressOf(bridge)}:${toPort}`
  }
  const clients = direct === undefined ? [] : (direct.clients?.map((address) => `-s ${address}/32 `) ?? [''])
  const rules = {
    nat: [
      ...clients.map((client) => `${client}-i ${bridge.device} -j ${chains.to.name}`),
      ...redirects.filter(({ match }) => 'port' in match).map(redirect),
      ...redirects.filter(({ match }) => !('port' in match)).map(redirect),
      ...[...owners].map(([address, owner]) => `-d ${address}/32 -m comment --comment "${owner.replace(/[^-\w.]/g, '_')}"`),
    ],
    filter: [
      // The kernel does not translate a stray segment of a direct connection. This machine would answer it with a reset.
      ...(direct === undefined ? [] : ['-p tcp -m conntrack --ctstate INVALID -j DROP']),
      `-i ${bridge.device} -j ACCEPT`,
      // The proxy knows a container by its source address, so no container may use the addresses of another bridge.
      ...admitted.map(({ device, subnet }) => `-s ${formatSubnet(subnet)} -i ${device} -j ACCEPT`),
      '-i lo -j ACCEPT',
      '-j DROP',
    ],
  }
  return script((table) => [
    `:${chain} - [0:0]`,
    ...(table === 'nat' ? directLines(bridge, direct?.ports, saved) : []),
    ...hookLines(chains[table], saved),
    ...rules[table].map((rule) => `-A ${chain} ${rule}`),
  ])
}

export function removeScript(bridge: Bridge, saved: string): string {
  const chains = bridgeChains(bridge)
  return script((table) => [...removeLines(chains[table], saved), ...(table === 'nat' ? removeDirectLines(bridge, saved) : [])])
}

/**
 * The source is translated too. Otherwise the response would cross the bridge untranslated, unless the module br_netfilter is
 * loaded. The source also marks the direct connections in the container's table of sockets. A bridge returns no frame to its
 * sender, so a container reaches itself through the proxy.
 */
function directLines(bridge: NetworkBridge, ports: readonly DirectPort[] | undefined, saved: string): readonly string[] {
  if (ports === undefined) return removeDirectLines(bridge, saved)
  const { to, from } = bridgeChains(bridge)
  return [
    `:${to.name} - [0:0]`,
    `:${from.name} - [0:0]`,
    ...hookLines(from, saved),
    `-A ${from.name} -j SNAT --to-source ${directSourceOf(bridge)}`,
    ...ports.map(
      ({ address, port, toAddress, toPort }) =>
        `-A ${to.name} ! -s ${toAddress}/32 -d ${address}/32 -p tcp --dport ${port} -j DNAT --to-destination ${toAddress}:${toPort}`,
    ),
  ]
}

function removeDirectLines(bridge: Bridge, saved: string): readonly string[] {
  const { to, from } = bridgeChains(bridge)
  return [to, from].flatMap((chain) => (saved.includes(`:${chain.name} `) ? removeLines(chain, saved) : []))
}

export function devicesIn(saved: string): readonly string[] {
  return [...new Set(saved.match(new RegExp(`(?<=^:${prefix})\\S+`, 'gm')))]
}

export function isInstalled(device: string, saved: string): boolean {
  return tables.every((table) => isHooked(bridgeChains({ device })[table], saved))
}

/** What an earlier proxy has installed. */
export function readRules(device: string, saved: string): { owners: BridgeRules['owners']; ports: readonly VirtualPort[] } {
  const owners = new Map<string, string>()
  const ports: VirtualPort[] = []
  for (const line of saved.split('\n').filter((each) => each.startsWith(`-A ${prefix}${device} -d `))) {
    const address = /-d ([\d.]+)\/32/.exec(line)?.[1] ?? ''
    const owner = /--comment "?([-\w.]+)/.exec(line)?.[1]
    const [, protocol, port] = /-p (tcp|udp) .*--dport (\d+)/.exec(line) ?? []
    if (owner !== undefined) owners.set(address, owner)
    else if (protocol !== undefined) ports.push({ protocol: protocol as Protocol, address, port: Number(port) })
  }
  return { owners, ports }
}

function script(linesOf: (table: Table) => readonly string[]): string {
  return `${tables.flatMap((table) => [`*${table}`, ...linesOf(table), 'COMMIT']).join('\n')}\n`
}
