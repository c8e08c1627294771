/** Decides from the usual environment variables whether a request goes through an HTTP proxy. Pure. */
import { BlockList, isIP } from 'node:net'

/**
 * The proxy's URL, or undefined for a direct connection. Node's own reading of `NO_PROXY` knows neither address ranges nor that
 * `example.com` covers its subdomains, and it would send loopback to the proxy. curl and Docker on the same host know these.
 */
export function proxyFor(url: URL, env: Readonly<Record<string, string | undefined>>): string | undefined {
  const read = (name: string): string => (env[name] || env[name.toUpperCase()] || '').trim()
  const isSecure = url.protocol === 'https:'
  const proxy = read(isSecure ? 'https_proxy' : 'http_proxy')
  if (proxy === '') return undefined
  const host = url.hostname.replace(/^\[|\]$|\.$/g, '')
  const port = url.port || (isSecure ? '443' : '80')
  const exceptions = [
    'localhost',
    '127.0.0.0/8',
    '::1',
    ...read('no_proxy')
      .toLowerCase()
      .split(/[\s,]+/),
  ]
  if (exceptions.some((entry) => entry !== '' && covers(entry, host, port))) return undefined
  return proxy.includes('://') ? proxy : `http://${proxy}`
}

function covers(entry: string, host: string, port: string): boolean {
  if (entry === '*') return true
  const [, bare = entry, onlyPort = port] = /^\[(.+)\](?::(\d+))?$/.exec(entry) ?? /^([^:]+):(\d+)$/.exec(entry) ?? []
  if (onlyPort !== port) return false
  if (isIP(host) === 0) return `.${host}`.endsWith(`.${bare.replace(/^\*?\.|\.$/g, '')}`)
  const [, address = '', bits] = /^([^/]+)(?:\/(\d+))?$/.exec(bare) ?? []
  const [family, bitsMax] = isIP(host) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const)
  if (isIP(address) !== isIP(host) || Number(bits) > bitsMax) return false
  const range = new BlockList()
  range.addSubnet(address, Number(bits ?? bitsMax), family)
  return range.check(host, family)
}
