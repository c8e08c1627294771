/**
 * Defines the store's tables for routed networks, which span nodes through WireGuard: each node's status report, the blocks of a
 * subnet that nodes own, and the addresses of tasks. A backup drops them all, because a restored cluster has new nodes with new
 * keys. The networks keep their subnets.
 */

import { array, natural, object, optional, string } from '../../../../base/wire/decode.js'
import type { AddressBlock, AddressLease } from '../../../../model/routed/allocate.js'
import type { RoutedNode, RoutedReport } from '../../../../model/routed/plan.js'
import { SortedTable } from '../../collections/sorted-table.js'
import { count, openFields, plain, text } from '../../forms.js'
import { defineResource, kindOfRow } from '../../resource.js'

export const routedReport = object({
  publicKey: string,
  port: natural,
  /** Why WireGuard cannot be set up on the node, or ''. */
  obstacle: string,
  clashes: array(object({ network: string, why: string })),
  /** The ids of the nodes to which its tunnels do not work. */
  unreachable: array(string),
  narrow: optional(array(object({ node: string, mtu: natural }))),
  /** The node has dropped its routes to all blocks that were withdrawn up to this store version. */
  confirmed: natural,
})

export function blockKey({ network, index }: Pick<AddressBlock, 'network' | 'index'>): string {
  return `${network} ${index}`
}

export function leaseKey({ network, node, address }: Pick<AddressLease, 'network' | 'node' | 'address'>): string {
  return `${network} ${node} ${address}`
}

/** `code` identifies a kind of row on disk, and `form` is its codec. */
export const routed = defineResource({
  kinds: {
    routedNode: kindOfRow({
      code: 45,
      key: string,
      form: openFields<RoutedNode>({ node: text, report: plain<RoutedReport>(routedReport) }),
      backup: 'dropped',
    }),
    routedBlock: kindOfRow({
      code: 46,
      key: string,
      form: openFields<AddressBlock>({ network: text, subnet: text, index: count, node: text }),
      backup: 'dropped',
    }),
    routedAddress: kindOfRow({
      code: 47,
      key: string,
      form: openFields<AddressLease>({ network: text, node: text, address: count, service: text, slot: count }),
      backup: 'dropped',
    }),
  },
  open() {
    const routedNode = new SortedTable<RoutedNode>()
    const routedBlock = new SortedTable<AddressBlock>()
    const routedAddress = new SortedTable<AddressLease>()
    return {
      tables: { routedNode, routedBlock, routedAddress },
      view: {
        routedNode: (node: string) => routedNode.get(node),
        routedNodes: (): readonly RoutedNode[] => [...routedNode.values()],
        /** Includes withdrawn blocks. Without `network`, those of all networks. */
        routedBlocks: (network?: string): readonly AddressBlock[] => [
          ...routedBlock.valuesWithPrefix(network === undefined ? '' : `${network} `),
        ],
        /** Includes released addresses. */
        routedAddresses: (network: string, node: string): readonly AddressLease[] => [
          ...routedAddress.valuesWithPrefix(`${network} ${node} `),
        ],
      },
    }
  },
})
