/**
 * The `allow` and `deny` options of an HTTP route, which reject clients by IP address. Behind a trusted proxy, the address is the
 * one which that proxy reports.
 */
import { isIP } from 'node:net'
import { addressMatcher } from '../../../../../model/traffic/address-ranges.js'
import type { RouteOptions } from '../../../../../model/traffic/route-options.js'
import type { RouteStep } from '../request-context.js'

export function addressLists({ allow, deny }: RouteOptions): RouteStep | undefined {
  if (allow === undefined && deny === undefined) return undefined
  const [isAllowed, isDenied] = [allow && addressMatcher(allow), addressMatcher(deny ?? [])]
  return (request) => {
    const address = request.client.address.replace(/%.*/, '') // a link-local address names its interface
    if (isIP(address) === 0 || isDenied(address) || isAllowed?.(address) === false)
      request.respond(403, { cause: "the route's address lists refuse the client", body: 'this address may not use the route\n' })
  }
}
