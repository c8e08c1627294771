/**
 * Derives from the cluster's membership what this node's proxy needs to know about the other nodes: which are alive, and which
 * side must open the connection between them. Pure.
 */
import { type HostPort, parseHostPort } from '../../base/host-port.js'

export interface NodeMember {
  readonly id: string
  /** host:port, or '' for a peer that only dials out. Undefined while unknown. */
  readonly address: string | undefined
  readonly state: string
}

export interface OtherNodes {
  /** The address to bind for published ports that specify none. Undefined means all addresses. */
  readonly publishAddress: string | undefined
  /** The ids of the nodes that the failure detector does not consider alive. */
  readonly silentNodes: ReadonlySet<string>
  /** The nodes that this node must connect to, because they cannot connect to it. Maps each id to its address. */
  readonly mustDial: ReadonlyMap<string, string>
  /** The addresses of the nodes that are alive and can be dialled. */
  readonly addresses: ReadonlyMap<string, string>
  /** The addresses of all peers that have one, this peer's too. */
  readonly peers: readonly HostPort[]
}

/** Set if other nodes cannot connect to this node's address. The nodes in `except` accept no connections either. */
export interface Undiallable {
  readonly except: ReadonlySet<string>
}

export function otherNodesOf(
  self: { readonly id: string; readonly address: string; readonly undiallable?: Undiallable | undefined },
  members: readonly NodeMember[],
  publishAddress?: string,
): OtherNodes {
  const others = members.filter(({ id }) => id !== self.id).map((each) => ({ ...each, address: each.address ?? '' }))
  const addresses = new Map(
    others.flatMap(({ id, state, address }) => (state === 'alive' && address !== '' ? [[id, address]] : [])),
  )
  const except = self.undiallable?.except
  return {
    publishAddress: publishAddress ?? ownLoopback(self.address, others),
    silentNodes: new Set(others.filter(({ state }) => state !== 'alive').map(({ id }) => id)),
    mustDial: self.address === '' ? addresses : new Map(except && [...addresses].filter(([id]) => !except.has(id))),
    addresses,
    peers: [self, ...others].flatMap(({ address }) => parseHostPort(address) ?? []),
  }
}

/** Peers on 127.0.0.1, 127.0.0.2 and so on stand for separate hosts, so each publishes on its own address only. */
function ownLoopback(address: string, others: readonly { readonly address: string }[]): string | undefined {
  if (!address.startsWith('127.')) return undefined
  const isNumbered = (each: string): boolean => each.startsWith('127.') && !each.startsWith('127.0.0.1:')
  return isNumbered(address) || others.some((each) => isNumbered(each.address)) ? parseHostPort(address)?.host : undefined
}
