/**
 * Plans the packages and boot file that a server needs for routed networks, which use WireGuard to make each container's address
 * work on every node. Pure.
 */
import { parseHostPort } from '../../base/host-port.js'
import type { ServerInfo } from './inspect.js'
import { flagValue } from './settings.js'
import { serverError } from './ssh.js'
import { serverPaths } from './unit.js'

/** Why servers are prepared: the caller has asked for it, or the cluster has a routed network. */
export type RoutingNeed = 'requested' | 'in-use'

export interface RoutingWork {
  /** The missing packages, by Debian's names. */
  readonly packages: readonly string[]
  /** The missing file that prepares WireGuard at each boot. */
  readonly bootFile: string | undefined
}

const packageOfProgram = { wg: 'wireguard-tools', ip: 'iproute2', 'iptables-restore': 'iptables', 'wireguard-go': 'wireguard-go' }

export function routingNeed(o: Readonly<Record<'isRequested' | 'isInUse', boolean | undefined>>): RoutingNeed | undefined {
  if (o.isRequested) return 'requested'
  return o.isInUse ? 'in-use' : undefined
}

export function planRouting(info: ServerInfo, need: RoutingNeed | undefined): RoutingWork {
  if (need === undefined) return { packages: [], bootFile: undefined }
  const bootFile = info.hasWireGuardModule ? serverPaths.wireGuardModule : serverPaths.wireGuardSockets
  return { packages: info.isDebian ? missingPackages(info) : [], bootFile: info.files[bootFile] ? undefined : bootFile }
}

function missingPackages({ networkTools, hasWireGuardModule }: ServerInfo): string[] {
  return Object.entries(packageOfProgram)
    .filter(([program]) => !networkTools.includes(program) && !(program === 'wireguard-go' && hasWireGuardModule))
    .map(([, name]) => name)
}

export function* routingSteps({ packages, bootFile }: RoutingWork): Generator<string> {
  if (packages.length > 0) yield `install ${packages.join(', ')} from the distribution, for routed networks`
  if (bootFile === serverPaths.wireGuardModule) yield `load the kernel module wireguard, now and at boot (${bootFile})`
  if (bootFile === serverPaths.wireGuardSockets) yield `create /run/wireguard for wireguard-go, now and at boot (${bootFile})`
}

/**
 * A server whose packages skein cannot install blocks the command only if `--routed` was given. If the cluster merely uses routed
 * networks, it yields a note.
 */
export function routingBlockers(servers: readonly ServerInfo[], need: RoutingNeed | undefined) {
  const errors = servers
    .filter((info) => !info.isDebian && missingPackages(info).length > 0)
    .map((info) => {
      const message = `it is neither Debian nor Ubuntu; for routed networks, install ${missingPackages(info).join(', ')} there`
      return serverError(info.target, 'system', message)
    })
  return { problems: need === 'requested' ? errors : [], notes: need === 'in-use' ? errors.map(({ message }) => message) : [] }
}

/** WireGuard listens one port above the peer. Undefined for a worker that only dials out. */
export function wireGuardPort(flags: readonly string[], advertisedPort: number | undefined): number | undefined {
  const port = parseHostPort(flagValue(flags, 'listen') ?? '')?.port || advertisedPort
  return port === undefined ? undefined : port + 1
}
