/** Recognises a load balancer that is not marked as trusted, in front of a route that tells clients apart by address. Pure. */
import { addressMatcher } from './address-ranges.js'
import type { RouteOptions } from './route-options.js'

/** A private address that has sent forwarded headers to such a route. Nodes report these with their load. */
export interface UntrustedProxy {
  /** Service id. */
  readonly service: string
  readonly address: string
}

/** Keeps a node's gossip row small. Trusting one balancer usually fixes all services. */
export const untrustedProxiesMax = 8

/** Only private addresses count. Anybody on the internet can send forwarded headers, and must not be able to trigger an alert. */
const isPrivate = addressMatcher([
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '127.0.0.0/8',
  'fc00::/7',
  '::1',
])

/**
 * True if the route would treat all clients behind this proxy address as one client. An `allow` entry for exactly this address is
 * taken as deliberate.
 */
export function treatsProxyAsClient({ allow, deny, rateLimit }: RouteOptions, address: string): boolean {
  const isNamed = allow?.some((range) => range.replace(address.includes(':') ? /\/128$/ : /\/32$/, '') === address)
  return ((deny ?? rateLimit) !== undefined || isNamed === false) && isPrivate(address)
}
