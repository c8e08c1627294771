/**
 * The messages between the leader and a node about routed networks. Such a network has one subnet on all nodes, divided into
 * per-node address blocks that are connected through WireGuard. The leader sends a plan, and the node replies with a report.
 */

/** The routes that one node must have. The leader sends the whole plan whenever a part changes. */
export interface RoutedPlan {
  /** The log index at which a block was last withdrawn from a node. This node must confirm that its routes reflect it. */
  readonly revision: number
  /** All routed networks, because a node checks each for a clash before it gets a task there. */
  readonly networks: readonly PlannedNetwork[]
  /** The nodes that share a network with this node. */
  readonly peers: readonly PlannedPeer[]
  /** The leader takes reports of `narrow` tunnels. */
  readonly probesSizes?: true
  /** The node's last report as the store has it. The node reports again until the two agree. */
  readonly recorded?: RoutedReport
}

export interface PlannedNetwork {
  readonly id: string
  readonly subnet: string
  readonly mtu: number
  /** This node's blocks, in CIDR format. */
  readonly blocks: readonly string[]
}

export interface PlannedPeer {
  readonly node: string
  readonly publicKey: string
  /** Absent for a worker that only makes outgoing connections. */
  readonly host?: string
  readonly port: number
  /** Its blocks on the shared networks, in CIDR format. */
  readonly blocks: readonly string[]
  /** The node is in contact with the leader, so an unresponsive tunnel indicates a network problem. */
  readonly isReady: boolean
}

export interface RoutedReport {
  /** The node's WireGuard key in Base64. */
  readonly publicKey: string
  /** The UDP port on which WireGuard listens. */
  readonly port: number
  /** Why the node cannot use routed networks, with a hint. Empty if it can. */
  readonly obstacle: string
  /** The networks whose subnets overlap something on this host. */
  readonly clashes: readonly { readonly network: string; readonly why: string }[]
  /** The ids of the ready nodes from which no packet arrives. */
  readonly unreachable: readonly string[]
  /** The nodes to which full-sized packets do not get, with the largest size that does. */
  readonly narrow?: readonly { readonly node: string; readonly mtu: number }[]
  /** The node's routes match the plan of this revision, and none of its containers has an address outside its blocks. */
  readonly confirmed: number
}

/** The longest explanation in a report. */
export const reportTextMax = 400

/** The replicated record of a node's part in routed networks. */
export interface RoutedNode {
  readonly node: string
  readonly report: RoutedReport
  /** By network id, the leader's time when the node last had a broken tunnel on it. */
  readonly reconnectedAtMs?: Readonly<Record<string, number>>
  /** The log index of a recovery from older state, which the node must confirm. */
  readonly recoveredAt?: number
}
