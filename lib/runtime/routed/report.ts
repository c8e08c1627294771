/**
 * Builds the report that a node sends to the leader about routed (WireGuard) networks: its key and port, unreachable nodes,
 * subnets that clash with its host's, and the revision of the leader's plan that it has applied. A block is the part of a
 * network's subnet that one node owns. Pure.
 */

import { type RoutedPlan, type RoutedReport, reportTextMax } from '../../model/routed/plan.js'
import { subnetOf, subnetsOverlap } from '../../model/traffic/subnet.js'
import type { HostNetworkSurvey } from './deps.js'

export interface DeviceStatus extends Pick<RoutedReport, 'publicKey' | 'port' | 'obstacle' | 'unreachable' | 'narrow'> {
  /** WireGuard has no peer or block that the plan lacks. */
  readonly matchesPlan: boolean
}

/**
 * @param survey The host's address ranges and container addresses, read after the plan arrived. Undefined while the Docker engine
 * is unreachable.
 */
export function reportOf(plan: RoutedPlan, status: DeviceStatus, survey: HostNetworkSurvey | undefined): RoutedReport {
  const { publicKey, port, obstacle, unreachable, narrow = [], matchesPlan } = status
  // `recorded` is this node's last report, as the leader has stored it.
  const { clashes = [], confirmed = 0 } = plan.recorded ?? {}
  // A new revision means that a block was withdrawn from some node. Confirm it only once the routes match, and no container here
  // has an address outside this node's blocks.
  const isConfirmed = matchesPlan && survey?.addresses.every((address) => ownsAddress(plan, address))
  return {
    publicKey,
    port,
    obstacle: (survey?.obstacle ?? obstacle).slice(0, reportTextMax),
    clashes: survey === undefined ? clashes : clashesOf(plan, survey),
    unreachable,
    ...(narrow.length > 0 && { narrow }),
    confirmed: isConfirmed ? plan.revision : confirmed,
  }
}

export function ownsAddress({ networks }: RoutedPlan, address: string): boolean {
  return networks.some(({ blocks }) => blocks.some((block) => subnetsOverlap(subnetOf(block), subnetOf(`${address}/32`))))
}

/**
 * The networks whose subnet overlaps a range that the host uses. A new bridge would cut the host off from that range. A network
 * whose bridge already exists is not reported, because it does no further harm.
 */
export function clashesOf({ networks }: RoutedPlan, { ranges }: HostNetworkSurvey): RoutedReport['clashes'] {
  const used = ranges.map((range) => ({ ...range, parsed: subnetOf(range.subnet) }))
  return networks.flatMap(({ id, subnet }) => {
    const wanted = subnetOf(subnet)
    const clash = used.find(({ parsed }) => subnetsOverlap(parsed, wanted))
    if (clash === undefined || used.some(({ network }) => network === id)) return []
    const reason = `${subnet} overlaps ${clash.subnet}, which is used by ${clash.user}; remove that, or recreate the network with another subnet`
    return { network: id, why: reason.slice(0, reportTextMax) }
  })
}
