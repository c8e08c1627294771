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

/** Takes the texts of the three files. Pure. */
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
 * Decides who answers other names. The container asks the `next` servers itself, also while the peer is down. It cannot reach a
 * server on the host's loopback, such as systemd-resolved, so the node forwards to those. Pure.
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
 * With any `ndots` option, the engine's resolver keeps names without a dot to itself, and so hides every service. Returns the
 * options that replace such a list, or undefined if the list may stay. Pure.
 */
export function planOptions(own: readonly string[], host: HostDns): readonly string[] | undefined {
  const input = (own.length > 0 ? own : host.options).flatMap((option) => option.split(/\s+/))
  const remaining = input.filter((option) => !option.startsWith('ndots'))
  if (remaining.length === input.length) return undefined
  // For an empty list the engine takes the host's. Two attempts are the default of glibc and musl.
  return remaining.length > 0 ? remaining : ['attempts:2']
}
