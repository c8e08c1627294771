/** Where a user reaches the published ports of services. */

import type { Session } from '../../cli/session.js'
import type { Service } from '../../contract/service-state.js'

/** Ports on which well-known servers do not speak HTTP. */
const schemes: Readonly<Record<number, string>> = {
  22: 'tcp',
  25: 'tcp',
  53: 'tcp',
  443: 'https',
  3306: 'tcp',
  5432: 'tcp',
  5672: 'tcp',
  6379: 'tcp',
  8443: 'https',
  27017: 'tcp',
}
/** A range can publish hundreds of ports. */
const shownMax = 8

/** One URL for each published port, on a node that runs a task of the service. Empty while no task runs. */
export async function addressesOf(session: Session, { id, ports = [] }: Service): Promise<readonly string[]> {
  const open = ports.filter(({ published }) => published)
  if (open.length === 0) return []
  const { tasks, nodes } = await session.cluster()
  const { items } = await tasks.list({ service: id }, session.call)
  const node = items.find(({ desired, observed }) => desired === 'running' && observed === 'running')?.node
  if (node === undefined) return []
  const { address: linkAddress, name, description } = await nodes.get(node, session.call)
  const nodeHost = /^(.+):\d+$/.exec(linkAddress)?.[1] ?? description?.hostname ?? name
  return open.map(({ published, target = 0, protocol, address = '::' }) => {
    const bound = address.includes(':') ? `[${address}]` : address
    const host = address === '::' || address === '0.0.0.0' ? nodeHost : bound
    return `${protocol === 'udp' ? protocol : (schemes[target] ?? 'http')}://${host}:${published}`
  })
}

export function addressLines(name: string, addresses: readonly string[]): readonly string[] {
  const lines = addresses.slice(0, shownMax).map((address) => `→ ${name}: ${address}`)
  return addresses.length > shownMax ? [...lines, `→ ${name}: ${addresses.length - shownMax} more ports`] : lines
}
