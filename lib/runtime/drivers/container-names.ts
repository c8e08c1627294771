/**
 * The interface through which a driver registers its containers with the node's DNS server and proxy, so that they can reach
 * services by name. It also defines the layout of a bridge's subnet: containers use the lower half, and the DNS server and the
 * services' virtual addresses use the upper half.
 */
import { formatIPv4, type Subnet } from '../../model/traffic/subnet.js'

/** The bridge of a cluster network on this node. Containers use only the lower half of its subnet. */
export interface NetworkBridge {
  /** The id of the cluster network. */
  readonly network: string
  /** The name of the network interface. */
  readonly device: string
  /** The bridge's IPv4 address range. */
  readonly subnet: Subnet
  /** The engine's default bridge. It has no resolver, and its foreign containers must not reach services. */
  readonly isShared?: boolean
  /** The network is isolated in a namespace. Its containers reach other bridges and the nodes only on public ports. */
  readonly isWalled?: boolean
  /** For the network of a namespace's builds, which has no services to say so: a cloud's metadata service is out of reach. */
  readonly blocksMetadata?: boolean
  /** The engine drops packets between the bridge's containers, so they reach each other only through the proxy. */
  readonly separatesContainers?: boolean
}

/** What name resolution needs to know about a container. */
export interface NamedContainer {
  /** Service id. */
  readonly service: string
  /** The bridges to which the container is attached, one for each of its cluster networks. */
  readonly bridges: readonly NetworkBridge[]
  /**
   * The DNS servers to which the node forwards other names. If there are none, it refuses the query, and the engine tries its
   * next server.
   */
  readonly forwardTo: readonly string[]
  /** The container may already send packets, from addresses that are not known yet. */
  readonly isStarting?: boolean
  /** The container's first process, and its address on each bridge by device. */
  readonly running?: { readonly pid: number; readonly addresses: Readonly<Record<string, string>> }
}

/** Lets a driver register its containers with the node's name resolution. */
export interface ContainerNames {
  /**
   * Resolves when names work on the container's bridges, and rejects with the reason if this node cannot provide them.
   * @param container Undefined once the task has left its networks.
   */
  setContainer(task: string, container: NamedContainer | undefined): Promise<void>
}

/** The DNS server answers this name with its own address. It has no dot, like the names of services. */
export const probeName = 'skein-host-check'

/**
 * The port range of the proxy's listeners, above the ephemeral range. A host's firewall must allow these ports, because it sees a
 * packet after it has been redirected.
 */
export const listenerPorts = { from: 61_000, count: 4_500 }

/** The upper half of the subnet, which holds the DNS server and the virtual addresses. */
export function virtualRangeOf({ subnet: { first, size } }: Pick<NetworkBridge, 'subnet'>): Subnet {
  return { first: first + size / 2, size: size / 2 }
}

/** The address from which a container sees the connections that bypass the proxy. */
export function directSourceOf(bridge: NetworkBridge): string {
  return formatIPv4(virtualRangeOf(bridge).first)
}

export function dnsAddressOf(bridge: Pick<NetworkBridge, 'subnet'>): string {
  return formatIPv4(virtualRangeOf(bridge).first + 1)
}
