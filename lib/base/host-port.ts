export interface HostPort {
  readonly host: string
  readonly port: number
}

const form = /^(?:\[([0-9a-fA-F:.]+(?:%[\w.-]+)?)\]|([^\s:/@[\],]+)):(\d{1,5})$/

/** Parses `host:port` or `[ipv6]:port`. Returns undefined for other text. Port 0 is accepted, so callers must check for it. */
export function parseHostPort(text: string): HostPort | undefined {
  const [, ipv6, host = ipv6, digits] = form.exec(text) ?? []
  const port = Number(digits)
  return host === undefined || port > 65_535 ? undefined : { host, port }
}

/** `host:port`, with an IPv6 host in brackets. */
export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** True for a `host:port` that leads to the host on which it is dialled. */
export function isLoopbackAddress(hostPort: string): boolean {
  return /^(?:(?:::ffff:)?127\.[\d.]+|::1|localhost)$/i.test(parseHostPort(hostPort)?.host ?? '')
}
