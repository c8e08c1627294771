/**
 * Reports pairs of nodes whose tunnel is broken as problems in `skein status`. Containers on a routed network reach those on
 * other nodes through these tunnels. Pure.
 */

import type { FoundProblem, ProblemContext } from '../../control/manager/problem-context.js'
import {
  closedBecause,
  headOf,
  nodeOutcome,
  type ResolutionCheck,
  recovered,
  unknownBecause,
} from '../../control/manager/problem-outcome.js'
import { listOf } from '../../model/nodes/host-measures.js'
import { isInUse } from '../../model/routed/allocate.js'
import { qualifiedName } from '../../model/tenants/namespace.js'
import { type BrokenTunnel, brokenTunnelsOf } from '../../protocol/store/resources/routed/tunnels.js'

/** All networks of a pair share one tunnel, and so one problem. The kind is `host`, which clients of earlier releases know. */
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
    detail: `${why}; this affects ${listOf(networks)}`,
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
