/** Where a user reaches the published ports of services. */

import type { Service } from '../../../protocol/contract/service-state.js'
import type { Workflow } from '../workflow.js'

/** Ports on which well-known servers do not speak HTTP. */
const nonHttpPorts = new Set(
  [
    [25, 110, 143, 465, 587, 993, 995, 1025, 4190], // mail
    [1433, 3306, 5432, 6379, 11211, 27017], // databases
    [1883, 4222, 5671, 5672, 8883, 9092], // message brokers
    [22, 222, 2022, 2222, 8022, 10022, 22222], // SSH
    [21, 53, 389, 445, 636, 853],
  ].flat(),
)

function schemeOf(port: number, published: number | undefined, name = ''): string {
  if (nonHttpPorts.has(port) || published === 22 || /^(?:ssh|sftp)\b/.test(name)) return 'tcp'
  return port === 443 || port === 8443 ? 'https' : 'http'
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
  return open.map(({ published, target = 0, protocol, name, address = '::' }) => {
    const bound = address.includes(':') ? `[${address}]` : address
    const host = address === '::' || address === '0.0.0.0' ? nodeHost : bound
    return `${protocol === 'udp' ? protocol : schemeOf(target, published, name)}://${host}:${published}`
  })
}
