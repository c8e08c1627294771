/** Works out a container's DNS settings from those of the host. The engine's API does not report them. */
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'

export interface HostDns {
  readonly servers: readonly string[]
  /** The servers behind systemd-resolved, if the host asks only its stub. Otherwise the same as `servers`. */
  readonly upstream: readonly string[]
  readonly options: readonly string[]
}

const stubAddress = '127.0.0.53'

export async function hostDns(): Promise<HostDns> {
  const files = ['/etc/docker/daemon.json', '/etc/resolv.conf', '/run/systemd/resolve/resolv.conf']
  // Each file is optional.
  const [daemon = '', system = '', resolved = ''] = await Promise.all(files.map((file) => readFile(file, 'utf8').catch(() => '')))
  return readHostDns(daemon, system, resolved)
}

/** Parses the contents of `daemon.json`, `/etc/resolv.conf` and systemd-resolved's `resolv.conf`. Pure. */
export function readHostDns(daemon: string, system: string, resolved: string): HostDns {
  const linesOf = (text: string, key: string): readonly string[][] =>
    text.split('\n').flatMap((line) => {
      const [first, ...fields] = line
        .replace(/[#;].*/, '')
        .trim()
        .split(/\s+/)
      return first === key ? [fields] : []
    })
  const serversIn = (text: string): readonly string[] => linesOf(text, 'nameserver').flatMap((fields) => fields.slice(0, 1))
  const servers = (listIn(daemon, 'dns') ?? serversIn(system)).filter((each) => isIP(each) !== 0)
  const isStub = servers.length === 1 && servers[0] === stubAddress
  return {
    servers,
    upstream: isStub ? serversIn(resolved) : servers,
    options: listIn(daemon, 'dns-opts') ?? linesOf(system, 'options').flat(),
  }
}

function listIn(daemon: string, key: string): readonly string[] | undefined {
  try {
    const list: unknown = JSON.parse(daemon)[key]
    return Array.isArray(list) && list.length > 0 ? list.map(String) : undefined
  } catch {
    return undefined // the file is missing
  }
}

/**
 * Chooses the DNS servers for names outside the cluster. The container queries the `next` servers itself, even while the peer is
 * down. It cannot reach a server on the host's loopback, such as systemd-resolved, so the node forwards queries to those
 * (`forwardTo`). Pure.
 * @param own The servers that the task's spec sets.
 */
export function planServers(
  own: readonly string[],
  isInternal: boolean,
  { servers, upstream }: HostDns,
): Record<'next' | 'forwardTo', readonly string[]> {
  if (own.length > 0) return { next: own, forwardTo: [] }
  const next = upstream.filter((address) => isIP(address) === 4 && !address.startsWith('127.'))
  return { next, forwardTo: isInternal || next[0] === servers[0] ? [] : servers }
}

/**
 * With any `ndots` option, Docker's embedded resolver does not forward names without a dot, so service names would not resolve.
 * Returns the options without `ndots`, or undefined if they need no change. Pure.
 */
export function planOptions(own: readonly string[], host: HostDns): readonly string[] | undefined {
  const input = (own.length > 0 ? own : host.options).flatMap((option) => option.split(/\s+/))
  const remaining = input.filter((option) => !option.startsWith('ndots'))
  if (remaining.length === input.length) return undefined
  // For an empty list the engine takes the host's. Two attempts are the default of glibc and musl.
  return remaining.length > 0 ? remaining : ['attempts:2']
}
