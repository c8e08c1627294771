/** Where the tasks of a service listen, and where nodes accept connections for them. */
import { isContainer } from '../nodes/driver-abilities.js'

/** The transport protocol of a port. */
export type Protocol = 'tcp' | 'udp'

/** How a node chooses a task: the less busy of two random tasks, each task in turn, or by a hash of the client's address. */
export type Balance = 'least-busy' | 'round-robin' | 'source'

/** A port on which tasks listen, and how nodes publish it. */
export interface Port {
  /** Routes and health checks can refer to the port by this name. */
  readonly name?: string
  /** The port on which the task listens. Left out: it gets a free port of its node in `PORT`, or `PORT_NAME`. */
  readonly target?: number
  /** The port on which nodes listen. Left out: a free one from 30000 up where there is a `target`, else none. 0: a free one. */
  readonly published?: number
  /** The transport protocol. Default 'tcp'. */
  readonly protocol?: Protocol
  /** `ingress` (default): the peer listens and passes connections to tasks. `host`: the port belongs to one task of the node. */
  readonly mode?: 'ingress' | 'host'
  /** The local address on which nodes listen. Default: all. */
  readonly address?: string
  /** How a task is chosen for a connection. 'source' keeps each client address on one task. Default 'least-busy'. */
  readonly balance?: Balance
  /** Begins each connection to the published TCP port with a PROXY header, which names the client to the task. Default: none. */
  readonly proxyProtocol?: 'v1' | 'v2'
}

/** A port with its defaults. The store replaces a `published` of 0 with a free port. */
export interface ResolvedPort extends Port {
  /** As in the spec, or 'tcp'. */
  readonly protocol: Protocol
  /** As in the spec, or 'ingress'. */
  readonly mode: 'ingress' | 'host'
}

/** What a task knows of a port. Only host mode has `published` and `address`, so that moving an ingress port restarts no task. */
export type TaskPort = Omit<ResolvedPort, 'mode' | 'balance' | 'proxyProtocol'>

/** A port of a host. Without `address`, the port is taken on all addresses. */
export interface PortClaim {
  readonly port: number
  readonly protocol: Protocol
  readonly address?: string | undefined
}

/** The fields of a task template that decide which ports of its node the task takes. */
interface Networking {
  readonly image?: string
  readonly container?: { readonly networkMode?: string }
  readonly ports?: readonly TaskPort[]
}

/** How long open connections may delay the stop signal of their task, unless its service sets `drainMs`. */
export const defaultDrainMs = 30_000

/** True if proxies pass connections to such a task, so that it is drained before it stops. */
export function isReachable(task: Networking): boolean {
  return isContainer(task) || task.ports !== undefined
}

/** The number in the variable `PORT` of a task that is no container and declares no ports. It is called by name on that port. */
export function envPortOf(task: Networking & { readonly env?: Readonly<Record<string, string>> }): number | undefined {
  return isReachable(task) ? undefined : portNumberIn(task.env?.PORT)
}

export function portNumberIn(text = ''): number | undefined {
  const number = /^\d{1,5}$/.test(text) ? Number(text) : 0
  return number >= 1 && number <= 65_535 ? number : undefined
}

/** True for a container with an address of its own. All other tasks listen on the ports of their node. */
export function hasOwnAddress(task: Networking): boolean {
  return isContainer(task) && task.container?.networkMode !== 'host'
}

/** The fixed ports that a task takes on its node. */
export function claimsOfTask(task: Networking): readonly PortClaim[] {
  return (task.ports ?? []).flatMap(({ target, published, protocol, address }) => [
    ...(published ? [{ port: published, protocol, address }] : []),
    ...(target === undefined || target === published || hasOwnAddress(task) ? [] : [{ port: target, protocol }]),
  ])
}

export function portsCollide(a: PortClaim, b: PortClaim): boolean {
  if (a.port !== b.port || a.protocol !== b.protocol) return false
  return isWildcard(a.address) || isWildcard(b.address) || a.address === b.address
}

export function isWildcard(address: string | undefined): boolean {
  return address === undefined || address === '0.0.0.0' || address === '::'
}

/** `8080/tcp`, or `127.0.0.1:8080/tcp`. */
export function formatClaim({ port, protocol, address }: PortClaim): string {
  const host = address === undefined ? '' : address.includes(':') ? `[${address}]:` : `${address}:`
  return `${host}${port}/${protocol}`
}

/** The environment variable that holds the number of a port without a `target`. */
export function variableOf({ name }: Pick<Port, 'name'>): string {
  return name === undefined ? 'PORT' : `PORT_${name.toUpperCase().replaceAll('-', '_')}`
}
