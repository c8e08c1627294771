/**
 * Lists the subnets that the cluster's networks occupy, so that a new routed network (one that spans nodes through WireGuard)
 * does not overlap them. A removed network occupies its subnet until its nodes confirm that they have dropped its routes. Pure.
 */

import { SkeinError } from '../../../../base/errors.js'
import type { UsedRange } from '../../../../model/routed/network.js'
import { qualifiedName } from '../../../../model/tenants/namespace.js'
import { subnetOf, subnetsOverlap } from '../../../../model/traffic/subnet.js'
import type { StoreView } from '../../view.js'
import { awaitedNodesText, unconfirmedNodes } from './queries.js'

/** The ranges that a new routed network must avoid. */
export function rangesOfNetworks(view: StoreView): readonly UsedRange[] {
  const present = [...view.networks()].flatMap((network) => {
    const subnet = network.routedSubnet ?? network.engine?.subnet
    return subnet === undefined ? [] : { subnet, user: `the network ${qualifiedName(network, network.name)}` }
  })
  return [...present, ...rangesOfRemovedNetworks(view)]
}

export function rangesOfRemovedNetworks(view: StoreView): readonly UsedRange[] {
  const blocks = view.routedBlocks().filter(({ network }) => view.network(network) === undefined)
  return Array.from(new Map(blocks.map(({ network, subnet }) => [network, subnet])), ([network, subnet]) => ({
    subnet,
    user: `a removed network (${awaitedNodesText(unconfirmedNodes(view, view.routedBlocks(network)))})`,
  }))
}

/** @throws {SkeinError} ERR_SKEIN_PRECONDITION */
export function rejectOverlap(name: string, subnet: string, used: readonly UsedRange[]): void {
  const clash = used.find((range) => subnetsOverlap(subnetOf(range.subnet), subnetOf(subnet)))
  if (clash === undefined) return
  const message = `network ${name}: the subnet ${subnet} overlaps ${clash.subnet}, which is used by ${clash.user}; choose another subnet, or leave it out`
  throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'subnet', reason: 'in-use', name })
}
