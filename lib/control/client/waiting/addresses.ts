/** Where a user reaches the published ports of services. */

import type { Service } from '../../../protocol/contract/service-state.js'
import type { Workflow } from '../workflow.js'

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

/** One URL for each published port, on a node that runs a task of the service. Empty while no task runs. */
export async function addressesOf(
  flow: Pick<Workflow, 'cluster' | 'call'>,
  { id, ports = [] }: Service,
): Promise<readonly string[]> {
  const open = ports.filter(({ published }) => published)
  if (open.length === 0) return []
  const { tasks, nodes } = flow.cluster
  const { items } = await tasks.list({ service: id }, flow.call)
  const node = items.find(({ desired, observed }) => desired === 'running' && observed === 'running')?.node
  if (node === undefined) return []
  const { address: linkAddress, name, description } = await nodes.get(node, flow.call)
  const nodeHost = /^(.+):\d+$/.exec(linkAddress)?.[1] ?? description?.hostname ?? name
  return open.map(({ published, target = 0, protocol, address = '::' }) => {
    const bound = address.includes(':') ? `[${address}]` : address
    const host = address === '::' || address === '0.0.0.0' ? nodeHost : bound
    return `${protocol === 'udp' ? protocol : (schemes[target] ?? 'http')}://${host}:${published}`
  })
}
