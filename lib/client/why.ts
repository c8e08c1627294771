/** Resolves the host of a URL on the caller's machine, for `why`. */

/** Empty if the name does not resolve. */
export async function addressesOf(host: string): Promise<readonly string[]> {
  if (host.endsWith('.localhost')) return ['127.0.0.1'] // browsers and curl do not look these up (RFC 6761 §6.3)
  const { lookup } = await import('node:dns/promises')
  const found = await lookup(host.replace(/^\[|\]$/g, ''), { all: true }).catch(() => [])
  return found.map(({ address }) => address)
}
