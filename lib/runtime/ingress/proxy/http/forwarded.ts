/** Finds the client's address and scheme in the headers of trusted proxies. Pure. */
import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import { plainAddress } from '../proxy-protocol.js'
import { authorityForm, type RequestOrigin } from './messages.js'

/** Longer chains are cut here. Each hop costs a look-up in the list of trusted proxies. */
const hopsMax = 16

/**
 * Each proxy appends the address that it sees, so the chain is read from the right. The first address that is not trusted is the
 * client. That client has written whatever stands further left.
 */
export function forwardedClient(
  headers: IncomingHttpHeaders,
  origin: RequestOrigin,
  isTrusted: (address: string) => boolean,
): RequestOrigin {
  if (origin.isTrusted !== true) return origin
  const standard = headers['x-forwarded-for'] === undefined ? itemsOf(headers.forwarded) : []
  const listOf = (header: string, parameter: string): readonly string[] =>
    standard.length > 0 ? standard.map((element) => parameterOf(element, parameter)) : itemsOf(headers[header])
  const named = listOf('x-forwarded-for', 'for')
  const chain = [origin.address]
  for (const item of (named.length > 0 ? named : itemsOf(headers['x-real-ip'])).toReversed()) {
    const address = plainAddress(item.replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2'))
    if (isIP(address) === 0 || address.includes('%')) break
    chain.unshift(address)
    if (!isTrusted(address)) break
  }
  // A list has one value for each proxy. The value of the proxy that faces the client counts.
  const outermost = (values: readonly string[]): string => values.slice(-Math.max(1, chain.length - 1))[0] ?? ''
  const proto = outermost(listOf('x-forwarded-proto', 'proto')).toLowerCase()
  const authority = outermost(listOf('x-forwarded-host', 'host'))
  const port = outermost(itemsOf(headers['x-forwarded-port']))
  const scheme = /^(?:https|wss)$/.test(proto) ? 'https' : /^(?:http|ws)$/.test(proto) ? 'http' : undefined
  const isAuthority = authority !== '' && authorityForm.test(authority)
  const usualPort = /:(\d+)$/.exec(isAuthority ? authority : (headers.host ?? ''))?.[1] ?? (scheme === 'https' ? 443 : 80)
  return {
    ...origin,
    address: chain[0] as string,
    proxies: chain.slice(1),
    scheme: scheme ?? origin.scheme,
    localPort: /^\d{1,5}$/.test(port) ? Number(port) : scheme === undefined ? origin.localPort : Number(usualPort),
    ...(isAuthority && { authority }),
  }
}

function itemsOf(header: string | readonly string[] | undefined): readonly string[] {
  const items = header?.toString().split(',') ?? []
  return items.slice(-hopsMax).map((item) => item.trim())
}

/** Reads a parameter from one element of the `Forwarded` header (RFC 7239 §4). */
function parameterOf(element: string, name: string): string {
  const pair = element.split(';').find((each) => each.trim().toLowerCase().startsWith(`${name}=`)) ?? ''
  return pair.slice(pair.indexOf('=') + 1).replace(/^"(.*)"$/, '$1')
}
