import ipaddr from 'ipaddr.js'

/**
 * Parses a valid IPv6 address, and drops its zone. The library alone would read `::10.0.0.1` as `::ffff:10.0.0.1`, which would
 * let an IPv6 client pass for an IPv4 one.
 */
export function parseIPv6(address: string): ipaddr.IPv6 {
  return ipaddr.IPv6.parse(address.replace(/%.*/, '').replace(/^::(?=\d+\.)/, '0::'))
}
