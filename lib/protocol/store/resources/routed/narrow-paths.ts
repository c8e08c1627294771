/** Finds the routed networks whose full-sized packets do not arrive, from the nodes' reports in the managers' store. Pure. */

import type { Node } from '../../../../model/nodes/node.js'
import { isInUse } from '../../../../model/routed/allocate.js'
import { mtuOf } from '../../../../model/routed/network.js'
import type { RoutedNetwork } from '../../../../model/traffic/network.js'
import type { StoreView } from '../../view.js'

export interface NarrowPath {
  readonly from: Node
  readonly to: Node
  /** The largest packet that passes through the tunnel. */
  readonly mtu: number
}

/** The narrowest first. With a network, only the paths that are too narrow for it, between nodes that run its tasks. */
export function narrowPathsOf(view: StoreView, network?: RoutedNetwork): readonly NarrowPath[] {
  const isConcerned = (node: Node | undefined): node is Node =>
    node?.state === 'ready' && (network === undefined || view.routedAddresses(network.id, node.id).some(isInUse))
  const paths = view.routedNodes().flatMap(({ node, report: { narrow = [] } }) =>
    narrow.flatMap(({ node: other, mtu }) => {
      const [from, to] = [view.node(node), view.node(other)]
      return isConcerned(from) && isConcerned(to) && (network === undefined || mtu < mtuOf(network)) ? { from, to, mtu } : []
    }),
  )
  return paths.sort((a, b) => a.mtu - b.mtu)
}
