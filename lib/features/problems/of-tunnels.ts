/**
 * Reports tunnels that are broken, or that drop large packets, as problems in `skein status`. Containers on a routed network reach
 * those on other nodes through these tunnels. Pure.
 */

import { listSome } from '../../base/text/list-some.js'
import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  nodeOutcome,
  type ResolutionCheck,
  recovered,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { isInUse } from '../../model/routed/allocate.js'
import { mtuOf } from '../../model/routed/network.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import { narrowPathsOf } from '../../protocol/store/resources/routed/narrow-paths.js'
import { type BrokenTunnel, brokenTunnelsOf } from '../../protocol/store/resources/routed/tunnels.js'

/** All networks of a pair share one tunnel, and so one problem. */
export function findBrokenTunnels({ view }: ProblemContext): readonly FoundProblem[] {
  const byPair = new Map<string, BrokenTunnel & { readonly networks: readonly string[] }>()
  for (const network of view.routedNetworks()) {
    for (const tunnel of brokenTunnelsOf(view, network.id)) {
      const pair = tunnel.nodes.map(({ id }) => id).join('/')
      byPair.set(pair, { ...tunnel, networks: [...(byPair.get(pair)?.networks ?? []), qualifiedName(network, network.name)] })
    }
  }
  return Array.from(byPair, ([pair, { nodes, networks, why, remedy }]) => ({
    id: `tunnel/${pair}`,
    kind: 'host',
    severity: 'critical',
    outage: true,
    title: `Containers on ${nodes[0].name} and ${nodes[1].name} cannot reach each other`,
    detail: `${why}; this affects ${listSome(networks)}`,
    remedy,
    node: nodes[0].id,
  }))
}

export const endOfTunnel: ResolutionCheck = (context, pair) => {
  const { view } = context
  const [one, other] = headOf(pair)
  const reaches = (node: string, sender: string): boolean => view.routedNode(node)?.report.unreachable.includes(sender) === false
  const runsOn = (network: string, node: string): boolean => view.routedAddresses(network, node).some(isInUse)
  const isShared = view.routedNetworks().some(({ id }) => runsOn(id, one) && runsOn(id, other))
  if (!isShared) return closedBecause('the nodes no longer run tasks on the same routed network')
  return nodeOutcome(context, one, () =>
    nodeOutcome(context, other, () =>
      reaches(one, other) && reaches(other, one) ? recovered : unknownBecause('the nodes have not reported since'),
    ),
  )
}

export function findNarrowPaths({ view }: ProblemContext): readonly FoundProblem[] {
  return view.routedNetworks().flatMap((network): readonly FoundProblem[] => {
    const [path] = narrowPathsOf(view, network)
    if (path === undefined) return []
    const { from, to, mtu } = path
    const flag = network.namespace === undefined ? '' : ` --namespace ${network.namespace}`
    return [
      {
        id: `mtu/${network.id}`,
        kind: 'host',
        severity: 'critical',
        title: `Large packets from ${from.name} to ${to.name} are dropped`,
        detail: `the network ${qualifiedName(network, network.name)} has the MTU ${mtuOf(network)}, but only ${mtu} bytes pass through this tunnel, so large transfers hang`,
        remedy: `run skein network set-mtu ${network.name} ${mtu}${flag}; it restarts nothing`,
        node: from.id,
      },
    ]
  })
}

export const endOfNarrowPath: ResolutionCheck = ({ view }, id) => {
  const network = view.routedNetwork(id)
  if (network === undefined) return closedBecause('the network was removed')
  const isLeft = view.routedNodes().some(({ report }) => report.narrow?.some(({ mtu }) => mtu < mtuOf(network)))
  return isLeft ? closedBecause('the nodes of that tunnel no longer run tasks on the network, or are down') : recovered
}
