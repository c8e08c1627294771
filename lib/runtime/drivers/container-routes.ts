/**
 * What the Docker driver needs from its node for containers on routed networks, which connect containers on different nodes
 * through WireGuard tunnels.
 */
import type { NetworkRef } from '../../model/traffic/network.js'
import type { Subnet } from '../../model/traffic/subnet.js'

export interface ContainerRoutes {
  /** The subnets of all routed networks, which ordinary bridges must avoid. */
  subnets(): readonly Subnet[]
  /** Call before creating the container's bridges. Rejects with the reason if this node cannot route its addresses. */
  prepare(networks: readonly NetworkRef[], signal: AbortSignal): Promise<PreparedRoutes>
}

export interface PreparedRoutes {
  /** Call before the container starts. Resolves once each tunnel has either carried a packet or been reported as broken. */
  connect(signal: AbortSignal): Promise<void>
}
