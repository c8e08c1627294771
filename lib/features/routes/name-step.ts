/** The first step of `skein why URL`: whether the host's addresses belong to nodes. Pure. */

import { parseHostPort } from '../../base/host-port.js'
import type { Node } from '../../model/nodes/node.js'
import type { PathStep } from '../../protocol/contract/routes.js'

interface Listener {
  readonly node: Pick<Node, 'name' | 'address'>
  /** The one address to which its proxy is bound, or else those of all its interfaces. */
  readonly addresses?: readonly string[] | undefined
}

/** Behind NAT, as on EC2, the advertised address is on no interface. */
export function isAt({ node, addresses = [] }: Listener, address: string): boolean {
  return addresses.includes(address) || (addresses.length !== 1 && parseHostPort(node.address)?.host === address)
}

/** @param reached The nodes at any of the addresses. */
export function evaluateName(host: string, addresses: readonly string[], reached: readonly Listener[]): PathStep {
  const step = 'name'
  if (addresses.length === 0)
    return { step, state: 'broken', text: `${host} does not resolve; add a DNS record that points to a node` }
  const message = `${host} is ${addresses.join(', ')}`
  const unless = "that is right only if a balancer, a router or your provider's NAT forwards it to a node"
  if (reached.length === 0) return { step, state: 'warning', text: `${message}, where no node listens; ${unless}` }
  const text = `${message}: node ${reached.map(({ node }) => node.name).join(', ')}`
  // `localhost` has both loopback addresses without any DNS record.
  const foreign = addresses.filter(
    (address) => !['::1', '127.0.0.1'].includes(address) && !reached.some((each) => isAt(each, address)),
  )
  if (foreign.length === 0) return { step, state: 'ok', text }
  const acme = foreign.some((address) => address.includes(':')) ? ", because Let's Encrypt tries IPv6 first" : ''
  return {
    step,
    state: 'warning',
    text: `${text}, but no node listens at ${foreign.join(', ')}; ${unless}. Otherwise remove the DNS record${acme}`,
    reason: { code: 'foreign-addresses', addresses: foreign },
  }
}
