/**
 * Matches SSH targets (`user@host`) with cluster nodes, so that the `skein server` commands can find a server by either name.
 * Pure.
 */
import { parseHostPort } from '../../base/host-port.js'
import type { Node } from '../../protocol/contract/nodes.js'
import type { ServerContext } from './fleet.js'
import type { ServerInfo } from './inspect.js'
import { parseTarget } from './ssh.js'

export interface ServerRecord {
  readonly target: string
  /** Undefined if the server does not respond. */
  readonly info: ServerInfo | undefined
  /** Undefined if the server is not in the cluster. */
  readonly node: Node | undefined
}

/**
 * One record for each target. Its node comes from the server's identity file, or else from the id saved in the context, or else
 * from a guess.
 */
export function recordsOf(
  { targets, nodes: remembered = {} }: Omit<ServerContext, 'connect'>,
  servers: readonly { readonly info: ServerInfo }[],
  nodes: readonly Node[],
): ServerRecord[] {
  const unclaimed = nodes.filter(({ id }) => !servers.some(({ info }) => info.identity?.node === id))
  return targets.map((target) => {
    const info = servers.find((each) => each.info.target === target)?.info
    if (info?.identity) return { target, info, node: nodes.find(({ id }) => id === info.identity?.node) }
    // A server that responds without an identity was emptied, so its node is down.
    const candidates = unclaimed.filter(({ state }) => info === undefined || state === 'down')
    const node = nodes.some(({ id }) => id === remembered[target])
      ? candidates.find(({ id }) => id === remembered[target])
      : guessNode(target, candidates, info?.addresses)
    return { target, info, node }
  })
}

/** The record that the user means by a node's name, a target or a target's host. */
export function findRecord(ref: string, records: readonly ServerRecord[]): ServerRecord | undefined {
  const [short, ...more] = records.filter(({ target }) => hostsOf(target).includes(ref))
  return (
    records.find(({ info }) => info?.identity?.name === ref) ??
    records.find(({ target }) => target === ref || parseTarget(target).host === ref) ??
    records.find(({ node }) => node?.name === ref) ??
    (more.length === 0 ? short : undefined)
  )
}

export function isSameServer(a: ServerRecord, b: ServerRecord): boolean {
  if (a.info && b.info) return a.info.machine === b.info.machine
  return a.target === b.target || (a.node !== undefined && a.node.id === b.node?.id)
}

/** The context with these targets, and with their nodes as far as they are known. Guesses are not stored. */
export function withTargets(
  { connect, nodes }: Omit<ServerContext, 'targets'>,
  targets: readonly string[],
  servers: readonly { readonly info: ServerInfo }[],
): ServerContext {
  const known = new Map(Object.entries(nodes ?? {}))
  for (const { info } of servers) if (info.identity) known.set(info.target, info.identity.node)
  return { connect, targets, nodes: Object.fromEntries([...known].filter(([target]) => targets.includes(target))) }
}

/** The target's host, and the first label of a domain name. */
function hostsOf(target: string): string[] {
  const { host } = parseTarget(target)
  return [host, ...(/^[a-z][\w-]*(?=\.)/i.exec(host) ?? [])]
}

/** The node of a server that cannot name it: by the node's name, its host's name or its address. `addresses` are the server's. */
export function guessNode(target: string, nodes: readonly Node[], addresses: readonly string[] = []): Node | undefined {
  const hosts = [...hostsOf(target), ...addresses]
  const found = nodes.filter(({ description, address }) =>
    hosts.some((host) => host === description?.hostname || host === parseHostPort(address)?.host),
  )
  return nodes.find(({ name }) => name === hosts[0]) ?? (found.length === 1 ? found[0] : undefined)
}
