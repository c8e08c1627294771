/**
 * Chooses the subnets of routed networks on the leader, and reports their state. On a routed network, each task has its own IP
 * address, which other nodes reach over WireGuard. Its subnet must not overlap any range that a host already uses.
 */

import { isIPv4 } from 'node:net'
import { SkeinError } from '../../../base/errors.js'
import { parseHostPort } from '../../../base/host-port.js'
import { pause } from '../../../base/pause.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Node } from '../../../model/nodes/node.js'
import { blockRange, isActive, isInUse } from '../../../model/routed/allocate.js'
import {
  checkRoutedEngine,
  defaultMtu,
  defaultRoutedPool,
  mtuOf,
  mtuRange,
  routedSubnetSize,
  tunnelOverheadBytes,
  type UsedRange,
} from '../../../model/routed/network.js'
import { defaultNamespace, inNamespace } from '../../../model/tenants/namespace.js'
import type { EngineNetwork, RoutedNetwork } from '../../../model/traffic/network.js'
import { formatSubnet, freeSubnet, subnetOf, subnetsOverlap } from '../../../model/traffic/subnet.js'
import type { NetworkRouting } from '../../../protocol/contract/networks.js'
import { hasRole } from '../../../protocol/contract/principal.js'
import { rejectOverQuota } from '../../../protocol/store/resources/namespace/quotas.js'
import { narrowPathsOf } from '../../../protocol/store/resources/routed/narrow-paths.js'
import { routingBlocker, takesRoutedPlan } from '../../../protocol/store/resources/routed/queries.js'
import { rangesOfNetworks, rangesOfRemovedNetworks, rejectOverlap } from '../../../protocol/store/resources/routed/subnets.js'
import { brokenTunnelsOf } from '../../../protocol/store/resources/routed/tunnels.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { lookUpMs } from '../engines/engines.js'
import type { ControlDeps } from './deps.js'
import type { CallContext } from './handlers.js'

interface NewNetwork {
  readonly name: string
  readonly engine?: EngineNetwork | undefined
}

/** The leader sends each node a plan of its address blocks and WireGuard peers. A node normally reports back within a second. */
const reportWaitMs = 5_000
const pollMs = 50

/** Checks that the caller may create these routed networks, and asks the hosts for their ranges, their MTU and their obstacles. */
export async function surveyHosts(
  deps: ControlDeps,
  networks: readonly NewNetwork[],
  context: CallContext,
): Promise<{ readonly ranges: readonly UsedRange[]; readonly mtu: number; readonly warnings: readonly string[] }> {
  const { store, engines } = deps
  for (const [at, { name, engine }] of networks.entries()) {
    checkRoutedEngine(engine)
    rejectOverQuota(store.view(), inNamespace(context.namespace)?.namespace, 'routedNetworks', {
      subject: `network ${name}`,
      more: at + 1,
    })
    if (engine?.subnet === undefined) continue
    requireAdmin(name, context)
    // A stack that is removed and deployed again asks for the subnet that its nodes are just releasing.
    const wanted = subnetOf(engine.subnet)
    await waitBriefly(
      deps,
      context,
      (view) => !rangesOfRemovedNetworks(view).some(({ subnet }) => subnetsOverlap(subnetOf(subnet), wanted)),
    )
  }
  const nodes = engines.nodes().filter(takesRoutedPlan)
  const hosts = nodes.flatMap(({ address }) => parseHostPort(address)?.host ?? [])
  const responses = await engines.callAll(nodes, 'surveyNetworks', { hosts }, lookUpMs, context.signal)
  const ofHosts = responses.flatMap(({ node, response }) =>
    response.ranges.map(({ subnet, user }) => ({ subnet, user: `${user} on ${node.name}` })),
  )
  const ofNodes = [...store.view().nodes()].flatMap(({ name, address }) => {
    const host = parseHostPort(address)?.host ?? ''
    return isIPv4(host) ? { subnet: `${host}/32`, user: `the node ${name}` } : []
  })
  const ofRoutes = responses.flatMap(({ response: { pathMtu } }) => (pathMtu ? pathMtu - tunnelOverheadBytes : []))
  const mtu = Math.min(defaultMtu, ...ofRoutes, ...narrowPathsOf(store.view()).map(({ mtu }) => mtu))
  const warnings = responses.flatMap(({ node, response }) => {
    const obstacle = response.obstacle || store.view().routedNode(node.id)?.report.obstacle
    // Tenants may not list the nodes.
    const name = context.namespace === defaultNamespace ? node.name : 'a node'
    return obstacle ? `${name} cannot run tasks on a routed network: ${obstacle}` : []
  })
  return { ranges: [...ofNodes, ...ofHosts], mtu: Math.max(mtuRange.min, mtu), warnings: [...new Set(warnings)] }
}

/** One subnet for each network. The search depends on the name, so a deploy normally gets the subnets that its plan showed. */
export function chooseSubnets(
  view: StoreView,
  networks: readonly NewNetwork[],
  ofHosts: readonly UsedRange[],
): readonly string[] {
  const used = [...rangesOfNetworks(view), ...ofHosts]
  return networks.map(({ name, engine }) => {
    const subnet = engine?.subnet === undefined ? subnetFromPool(view, name, used) : formatSubnet(subnetOf(engine.subnet))
    rejectOverlap(name, subnet, used)
    used.push({ subnet, user: `the network ${name}` })
    return subnet
  })
}

/** Without this wait, the first node to set up WireGuard would get all replicas of the network's first service. */
export function awaitNodeReports(deps: ControlDeps, context: CallContext): Promise<void> {
  return waitBriefly(deps, context, (view) =>
    deps.engines.nodes().every((node) => !takesRoutedPlan(node) || view.routedNode(node.id) !== undefined),
  )
}

/** A namespace's network shows only the nodes that it uses, because tenants may not list the others. */
export function presentRouting(view: StoreView, network: RoutedNetwork): NetworkRouting {
  const blocks = view.routedBlocks(network.id).filter(isActive)
  const isVisible = (node: Node): boolean =>
    network.namespace === undefined ? engineDriverOf(node) !== undefined : blocks.some((block) => block.node === node.id)
  const hosts = [...view.nodes()].filter(isVisible).sort((a, b) => (a.name < b.name ? -1 : 1))
  return {
    mtu: mtuOf(network),
    nodes: hosts.map((node) => {
      const port = view.routedNode(node.id)?.report.port
      const obstacle = routingBlocker(view, node, network)
      const own = blocks.filter((block) => block.node === node.id)
      return {
        name: node.name,
        blocks: own.map(({ subnet, index }) => formatSubnet(blockRange(subnetOf(subnet), index))),
        tasks: view.routedAddresses(network.id, node.id).filter(isInUse).length,
        ...(port && { port }),
        ...(obstacle && { obstacle }),
      }
    }),
    unreachable: brokenTunnelsOf(view, network.id).map(({ nodes, ...rest }) => ({
      nodes: nodes.map(({ name }) => name),
      ...rest,
    })),
  }
}

function subnetFromPool(view: StoreView, name: string, used: readonly UsedRange[]): string {
  const pool = view.cluster?.routedPool ?? defaultRoutedPool
  const taken = used.map(({ subnet }) => subnetOf(subnet))
  const free = freeSubnet([subnetOf(pool)], taken, name, routedSubnetSize)
  if (free !== undefined) return formatSubnet(free)
  const wide = used.find(
    ({ subnet }) => subnetOf(subnet).size > routedSubnetSize && subnetsOverlap(subnetOf(subnet), subnetOf(pool)),
  )
  const cause = wide === undefined ? '' : `, because ${wide.subnet} is used by ${wide.user}`
  const message = `network ${name}: the pool ${pool} has no free subnet${cause}; remove a routed network, or choose another pool with skein network set-pool`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'pool', reason: 'in-use', name })
}

/**
 * Only an admin may choose a subnet, because it can shadow addresses that skein knows nothing of, such as those of a peered VPC.
 */
function requireAdmin(name: string, { principal }: CallContext): void {
  if (hasRole(principal, 'clusterAdmin')) return
  const message = `network ${name}: only the cluster's admin may choose the subnet of a routed network; leave it out`
  throw new SkeinError('ERR_SKEIN_FORBIDDEN', message, { role: principal.role, verb: 'control.networks.create' })
}

async function waitBriefly(
  { clock, store }: ControlDeps,
  context: CallContext,
  isDone: (view: StoreView) => boolean,
): Promise<void> {
  const untilMs = clock.now() + Math.min(reportWaitMs, context.deadlineMs / 3)
  while (!isDone(store.view()) && clock.now() < untilMs && !context.signal?.aborted) await pause(clock, pollMs, context.signal)
}
