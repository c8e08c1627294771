import { parseHostPort } from '../../base/host-port.js'
import { addressMatcher } from '../../model/traffic/address-ranges.js'

/** RFC 1918, RFC 6598 and RFC 4193. */
const ranges = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', 'fc00::/7']

/** Advice for a key or a join string that names only private addresses. */
export function privateAddressHint(url: string): string | undefined {
  const isPrivate = addressMatcher(ranges)
  const addresses = url.slice(url.lastIndexOf('@') + 1).split(',')
  if (!addresses.every((address) => isPrivate(parseHostPort(address)?.host ?? ''))) return undefined
  return "the addresses after the @ are private; from another network, put a manager's public address and port there"
}
