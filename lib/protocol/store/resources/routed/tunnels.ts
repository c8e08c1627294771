/**
 * Finds broken WireGuard tunnels from the nodes' reports in the managers' store. A routed network connects containers on
 * different nodes through such tunnels. A report lists the nodes that are `unreachable`, and has an `obstacle` if WireGuard
 * cannot be set up on the node itself. Pure.
 */

import type { Node } from '../../../../model/nodes/node.js'
import { isActive, isInUse } from '../../../../model/routed/allocate.js'
import type { Service } from '../../../../model/spec/service.js'
import { isTerminal, type Task } from '../../../../model/tasks/task.js'
import type { StoreView } from '../../view.js'
import { routedNetworksOf } from './queries.js'

export interface BrokenTunnel {
  /** In the order of their names. */
  readonly nodes: readonly [Node, Node]
  readonly why: string
  readonly remedy: string
}

/**
 * The broken tunnels between ready nodes that run tasks on the network. A node that is down is left out, because it is already
 * reported as down.
 * @param ended A node that counts as running a task, because its task has just ended.
 */
export function brokenTunnelsOf(view: StoreView, network: string, ended?: string): readonly BrokenTunnel[] {
  const member = (id: string): Node | undefined => {
    const node = view.node(id)
    return node?.state === 'ready' && (id === ended || view.routedAddresses(network, id).some(isInUse)) ? node : undefined
  }
  const broken = new Map<string, BrokenTunnel>()
  // The network's members are the nodes that own a block of its addresses.
  const blocks = view.routedBlocks(network).filter(isActive)
  const owners = [...new Set(blocks.map(({ node }) => node))]
  for (const id of owners) {
    const { obstacle, unreachable = [] } = view.routedNode(id)?.report ?? {}
    // WireGuard may still respond on a node that cannot set up its routes.
    for (const otherId of obstacle ? owners.filter((each) => each !== id) : unreachable) {
      const [one, other] = [member(id), member(otherId)]
      if (one === undefined || other === undefined) continue
      const nodes = one.name < other.name ? ([one, other] as const) : ([other, one] as const)
      broken.set(`${nodes[0].id} ${nodes[1].id}`, { nodes, ...explain(view, nodes) })
    }
  }
  return [...broken.values()]
}

/** Why the service's tasks may not reach others on one of its routed networks. Undefined if nothing is wrong. */
export function networkProblemOf(view: StoreView, { id, specVersion }: Service): string | undefined {
  if (!view.hasRoutedNetworks) return undefined
  for (const network of routedNetworksOf(view, view.spec(id, specVersion)?.task)) {
    const [tunnel] = brokenTunnelsOf(view, network.id)
    if (tunnel === undefined) continue
    const [one, other] = tunnel.nodes
    return `${one.name} and ${other.name} cannot reach each other on the routed network ${network.name}: ${tunnel.why}; ${tunnel.remedy}`
  }
  return undefined
}

/** True if one of the service's tasks is at an end of a broken tunnel. Other nodes' tunnels do not affect its rollouts. */
export function isCutOff(view: StoreView, service: Service): boolean {
  return cutOffNodesOf(view, service).size > 0
}

/** The nodes on which a task of the service is at an end of a broken tunnel. */
export function cutOffNodesOf(view: StoreView, service: Service): ReadonlySet<string> {
  if (networkProblemOf(view, service) === undefined) return new Set()
  // Tasks on the same node and networks have the same tunnels.
  const samples = new Map<string, Task>()
  for (const task of view.tasksOfService(service.id))
    if (!isTerminal(task.observed)) samples.set([task.node, ...Object.keys(task.addresses ?? {})].join(' '), task)
  return new Set([...samples.values()].filter((task) => hasBrokenTunnel(view, task)).flatMap(({ node }) => node ?? []))
}

/** The leader's time when the last outage of the task's own tunnels ended. Infinite while one lasts, and 0 if there was none. */
export function networkOutageEndMs(view: StoreView, task: Task): number {
  if (task.addresses === undefined) return 0
  if (hasBrokenTunnel(view, task)) return Number.POSITIVE_INFINITY
  const { reconnectedAtMs = {} } = view.routedNode(task.node ?? '') ?? {}
  return Math.max(...Object.keys(task.addresses).map((network) => reconnectedAtMs[network] ?? 0))
}

/** The leader's time when a node with a running task of the service last had a tunnel repaired. Minus infinity if none had. */
export function lastReconnectMs(view: StoreView, { id, specVersion }: Service): number {
  if (!view.hasRoutedNetworks) return Number.NEGATIVE_INFINITY
  const nodes = [...view.runningOfService(id).keys()]
  const times = routedNetworksOf(view, view.spec(id, specVersion)?.task).flatMap((network) =>
    nodes.flatMap((node) => view.routedNode(node)?.reconnectedAtMs?.[network.id] ?? []),
  )
  return Math.max(...times)
}

function hasBrokenTunnel(view: StoreView, { node, addresses = {} }: Task): boolean {
  return Object.keys(addresses).some((network) =>
    brokenTunnelsOf(view, network, node).some(({ nodes }) => nodes.some(({ id }) => id === node)),
  )
}

function explain(view: StoreView, nodes: BrokenTunnel['nodes']): Omit<BrokenTunnel, 'nodes'> {
  const reportOf = ({ id }: Node) => view.routedNode(id)?.report
  const unable = nodes.find((node) => reportOf(node)?.obstacle)
  if (unable !== undefined) return { why: `WireGuard does not work on ${unable.name}`, remedy: reportOf(unable)?.obstacle ?? '' }
  if (nodes.every(({ address }) => address === ''))
    return {
      why: 'neither node accepts connections',
      remedy: 'give one of them a reachable address with --listen and --advertise',
    }
  const ports = [...new Set(nodes.map((node) => reportOf(node)?.port))].join(' and ')
  return {
    why: 'WireGuard packets do not arrive',
    remedy: `allow UDP port ${ports} between ${nodes[0].name} and ${nodes[1].name} in the firewalls of the hosts and the provider`,
  }
}
