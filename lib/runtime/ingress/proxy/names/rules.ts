/**
 * Generates and parses the iptables rules for one bridge's virtual addresses, the IPs to which service names resolve. They
 * redirect each connection to a listener of the proxy or, for a "direct" port, straight to a local container. `saved` is always
 * the output of iptables-save. Pure.
 */

import type { Protocol } from '../../../../model/traffic/port.js'
import { formatSubnet } from '../../../../model/traffic/subnet.js'
import { directSourceOf, dnsAddressOf, type NetworkBridge, virtualRangeOf } from '../../../drivers/container-names.js'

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
const hooks = { nat: ['PREROUTING', 'OUTPUT'], filter: ['INPUT'] } as const
const tables = ['nat', 'filter'] as const
type Table = (typeof tables)[number]

/** The input for `iptables-restore --noflush` that replaces the bridge's rules. @param saved The output of iptables-save. */
export function installScript(
  bridge: NetworkBridge,
  { owners, redirects, direct, admitted = [] }: BridgeRules,
  saved: string,
): string {
  const chain = prefix + bridge.device
  const redirect = ({ match, toPort }: BridgeRules['redirects'][number]): string => {
    const which = 'port' in match ? `-d ${match.address}/32 -p ${match.protocol} --dport ${match.port}` : `-p ${match.protocol}`
    return `${which} -j DNAT --to-destination ${dnsAddressOf(bridge)}:${toPort}`
  }
  const clients = direct === undefined ? [] : (direct.clients?.map((address) => `-s ${address}/32 `) ?? [''])
  const rules = {
    nat: [
      ...clients.map((client) => `${client}-i ${bridge.device} -j ${directChains(bridge.device).to}`),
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
  // The range stops being local when the bridge goes, so rules that a killed peer has left match nothing.
  const jump = `-d ${formatSubnet(virtualRangeOf(bridge))} -m addrtype --dst-type LOCAL -j ${chain}`
  return script((table) => [
    `:${chain} - [0:0]`,
    ...unhook(saved, table, chain),
    ...(table === 'nat' ? directLines(bridge, direct?.ports, saved) : []),
    ...hooks[table].map((hook) => `-I ${hook} ${jump}`),
    ...rules[table].map((rule) => `-A ${chain} ${rule}`),
  ])
}

export function removeScript(device: string, saved: string): string {
  const chain = prefix + device
  return script((table) => [
    `:${chain} - [0:0]`,
    ...unhook(saved, table, chain),
    ...(table === 'nat' ? removeDirectLines(device, saved) : []),
    `-X ${chain}`,
  ])
}

function directChains(device: string): { readonly to: string; readonly from: string } {
  return { to: `SKEIN_TO-${device}`, from: `SKEIN_FROM-${device}` }
}

/**
 * The source is translated too. Otherwise the response would cross the bridge untranslated, unless the module br_netfilter is
 * loaded. The source also marks the direct connections in the container's table of sockets. A bridge returns no frame to its
 * sender, so a container reaches itself through the proxy.
 */
function directLines(bridge: NetworkBridge, ports: readonly DirectPort[] | undefined, saved: string): readonly string[] {
  const { device } = bridge
  if (ports === undefined) return removeDirectLines(device, saved)
  const { to, from } = directChains(device)
  const range = formatSubnet(virtualRangeOf(bridge))
  return [
    ...flushDirectLines(device, saved),
    `-I POSTROUTING -o ${device} -m conntrack --ctstate DNAT --ctorigdst ${range} -j ${from}`,
    `-A ${from} -j SNAT --to-source ${directSourceOf(bridge)}`,
    ...ports.map(
      ({ address, port, toAddress, toPort }) =>
        `-A ${to} ! -s ${toAddress}/32 -d ${address}/32 -p tcp --dport ${port} -j DNAT --to-destination ${toAddress}:${toPort}`,
    ),
  ]
}

function removeDirectLines(device: string, saved: string): readonly string[] {
  const { to, from } = directChains(device)
  return saved.includes(`:${to} `) ? [...flushDirectLines(device, saved), `-X ${to}`, `-X ${from}`] : []
}

function flushDirectLines(device: string, saved: string): readonly string[] {
  const { to, from } = directChains(device)
  const hooked = saved.split('\n').filter((line) => line.startsWith('-A POSTROUTING ') && line.endsWith(` -j ${from}`))
  return [`:${to} - [0:0]`, `:${from} - [0:0]`, ...hooked.map((line) => line.replace('-A', '-D'))]
}

export function devicesIn(saved: string): readonly string[] {
  return [...new Set(saved.match(new RegExp(`(?<=^:${prefix})\\S+`, 'gm')))]
}

export function isInstalled(device: string, saved: string): boolean {
  return tables.every((table) => unhook(saved, table, prefix + device).length === hooks[table].length)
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

function unhook(saved: string, table: Table, chain: string): readonly string[] {
  return saved
    .split('\n')
    .filter((line) => line.endsWith(` -j ${chain}`) && hooks[table].some((hook) => line.startsWith(`-A ${hook} `)))
    .map((line) => line.replace('-A', '-D'))
}
