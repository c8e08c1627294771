/** The host names and published ports that the cluster's admin gives to a namespace. Pure. */

/** A name, or `*.` and a name. */
export const grantedHostForm = /^(?=.{1,253}$)(?:\*\.)?[-\w]{1,63}(?:\.[-\w]{1,63})*$/

export type PortRange = readonly [from: number, to: number]

/** The wildcard that matches this host. As in routes, `*` stands for one label. */
function wildcardOf(host: string): string {
  return host.replace(/^[^.]*/, '*')
}

/** True if the grants cover every name that a route for `host` matches. */
export function coversHost(granted: readonly string[], host: string): boolean {
  return granted.includes(host) || granted.includes(wildcardOf(host))
}

/** Returns a function that finds an entry of `hosts` that overlaps a given host, meaning that some name matches both. */
export function hostOverlap(hosts: readonly string[]): (host: string) => string | undefined {
  const exact = new Set(hosts)
  const byWildcard = new Map(hosts.map((host) => [wildcardOf(host), host]))
  return (host) => (host.startsWith('*.') ? byWildcard.get(host) : [host, wildcardOf(host)].find((each) => exact.has(each)))
}

/** Reads `8080` or `8000-8099`. Undefined for any other text. */
export function readPortRange(text: string): PortRange | undefined {
  const [, first, last = first] = /^([1-9]\d{0,4})(?:-([1-9]\d{0,4}))?$/.exec(text) ?? []
  const [from, to] = [Number(first), Number(last)]
  return from <= to && to <= 65_535 ? [from, to] : undefined
}

/** @param granted Validated ranges. */
export function portRanges(granted: readonly string[] = []): readonly PortRange[] {
  return granted.map((text) => readPortRange(text) as PortRange)
}

export function coversPort(ranges: readonly PortRange[], port: number): boolean {
  return ranges.some(([from, to]) => from <= port && port <= to)
}
