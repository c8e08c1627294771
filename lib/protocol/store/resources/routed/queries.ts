/**
 * Queries on the managers' store: which tasks need an address on a routed network, and which nodes can provide one. Pure.
 *
 * A routed network spans nodes through WireGuard, and each node owns blocks of its subnet. A node may still have routes to a
 * withdrawn block until it reports a `confirmed` store version at or after the withdrawal.
 */

import { isContainer } from '../../../../model/nodes/driver-abilities.js'
import { engineDriverOf } from '../../../../model/nodes/driver-status.js'
import type { Node } from '../../../../model/nodes/node.js'
import { type AddressBlock, type AddressSpace, blockCountOf, blockSizeOf, capacityOf } from '../../../../model/routed/allocate.js'
import type { RoutedNode } from '../../../../model/routed/plan.js'
import type { ResolvedServiceSpec } from '../../../../model/spec/service.js'
import type { RoutedNetwork } from '../../../../model/traffic/network.js'
import { subnetOf } from '../../../../model/traffic/subnet.js'
import type { StoreView } from '../../view.js'

type Template = ResolvedServiceSpec['task']

const none: readonly RoutedNetwork[] = []

/** The routed networks on which a task gets an address. Processes and containers in the host's network get none. */
export function routedNetworksOf(view: StoreView, task: Template | undefined): readonly RoutedNetwork[] {
  if (!view.hasRoutedNetworks || task === undefined) return none
  if (!isContainer(task) || task.container?.networkMode !== undefined) return none
  return task.networks.flatMap(({ id }) => view.routedNetwork(id) ?? [])
}

/** True if the node can apply a routing plan and report on it, which needs a container engine. */
export function takesRoutedPlan(node: Node): boolean {
  return engineDriverOf(node) !== undefined
}

export function addressSpaceOf(view: StoreView, { id, routedSubnet }: RoutedNetwork): AddressSpace {
  const blocks = view.routedBlocks(id)
  return {
    subnet: subnetOf(routedSubnet),
    blocks,
    confirmedAt: Math.min(...membersOf(view, blocks).map(({ report }) => report.confirmed)),
    isFrozen: view.routedNodes().some(awaitsRecovery),
    leasesOf: (node) => view.routedAddresses(id, node),
  }
}

/** The names of the nodes that may still have routes to withdrawn blocks of one network. */
export function unconfirmedNodes(view: StoreView, blocks: readonly AddressBlock[]): readonly string[] {
  const revision = lastWithdrawal(blocks)
  return namesOf(
    view,
    membersOf(view, blocks).filter(({ report }) => report.confirmed < revision),
  )
}

export function lastWithdrawal(blocks: readonly AddressBlock[]): number {
  return blocks.reduce((last, { withdrawnAt = 0 }) => Math.max(last, withdrawnAt), 0)
}

/** Why the node cannot run containers on the network, with a hint. Undefined if it can. */
export function routingBlocker(view: StoreView, node: Node, network: RoutedNetwork): string | undefined {
  if (engineDriverOf(node) === undefined) return 'it needs a Docker engine'
  const report = view.routedNode(node.id)?.report
  if (report === undefined) return 'the node has not set up WireGuard yet'
  // `obstacle` says why WireGuard cannot be set up on the node at all. A clash concerns only one network.
  return report.obstacle || report.clashes.find((clash) => clash.network === network.id)?.why
}

/**
 * Decides for the tasks of one template which nodes have an address for another one. Nodes compete for the free blocks, so a plan may
 * assign too many tasks. `tasks.assign` skips those, and the next plan finds their node full.
 */
export class RoutedPlacement {
  readonly #view: StoreView
  readonly #networks: readonly (readonly [RoutedNetwork, AddressSpace])[]

  /** Undefined if the tasks need no routed address. */
  static of(view: StoreView, task: Template): RoutedPlacement | undefined {
    const networks = routedNetworksOf(view, task)
    return networks.length === 0 ? undefined : new RoutedPlacement(view, networks)
  }

  private constructor(view: StoreView, networks: readonly RoutedNetwork[]) {
    this.#view = view
    this.#networks = networks.map((network) => [network, addressSpaceOf(view, network)])
  }

  /** @param released By network id, the addresses of a task on this node that ends first. */
  blocker(node: Node, released: Readonly<Record<string, string>> = {}): string | undefined {
    for (const [network, space] of this.#networks) {
      const reason = routingBlocker(this.#view, node, network)
      if (reason !== undefined) return `the routed network ${network.name} is unavailable: ${reason}`
      if (network.id in released || capacityOf(space, node.id) > 0) continue
      return `the routed network ${network.name} has no free address: ${exhaustionReason(this.#view, network, space)}`
    }
    return undefined
  }
}

function exhaustionReason(view: StoreView, { routedSubnet }: RoutedNetwork, { subnet, blocks, isFrozen }: AddressSpace): string {
  const awaited = isFrozen ? namesOf(view, view.routedNodes().filter(awaitsRecovery)) : unconfirmedNodes(view, blocks)
  if (awaited.length > 0) return awaitedNodesText(awaited)
  const size = `${blockCountOf(subnet)} blocks of ${blockSizeOf(subnet)} addresses`
  return `all ${size} in ${routedSubnet} are taken; run fewer tasks, or recreate the network with a larger subnet`
}

export function awaitedNodesText(names: readonly string[]): string {
  return `old addresses may still be in use on ${names.slice(0, 5).join(', ')}; if a node is down, bring it back or run skein node rm NODE`
}

/** Only the nodes that have or had a block of a network receive its routes. */
function membersOf(view: StoreView, blocks: readonly AddressBlock[]): readonly RoutedNode[] {
  return [...new Set(blocks.map(({ node }) => node))].flatMap((node) => view.routedNode(node) ?? [])
}

/**
 * True if the cluster was recovered from older state, and the node has not confirmed that yet. It may use blocks that the store
 * has forgotten, so allocation of blocks is frozen.
 */
function awaitsRecovery({ report, recoveredAt = 0 }: RoutedNode): boolean {
  return report.confirmed < recoveredAt
}

function namesOf(view: StoreView, members: readonly RoutedNode[]): readonly string[] {
  return members.map(({ node }) => view.node(node)?.name ?? node)
}
