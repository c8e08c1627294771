import type { Service } from '../../api/types.js'
import { hasOwnAddress } from '../../model/port.js'
import type { Session } from '../session.js'

/** Prints which containers will not find a service of their networks. An engine resolves only the names of its own containers. */
export async function sayUnreachableNames(session: Session, services: readonly Service[]): Promise<void> {
  const containers = services.filter(({ spec }) => hasOwnAddress(spec.task) && spec.task.networks !== undefined)
  if (containers.length < 2) return
  const { nodes, tasks } = await session.cluster()
  if ((await nodes.list(session.call)).items.length < 2) return
  const placed = []
  for (const { id, name, spec, desired } of containers) {
    const { items } = await tasks.list({ service: id }, session.call)
    const on = new Set(items.flatMap((task) => (task.desired === 'running' && task.nodeName) || []))
    if (desired > 0) placed.push({ name, on, networks: spec.task.networks ?? [], isJob: spec.mode?.job !== undefined })
  }
  const lines: string[] = []
  for (const { name, on, networks, isJob } of placed) {
    const neighbours = placed.filter(
      (other) => other.name !== name && !other.isJob && other.networks.some((each) => networks.includes(each)),
    )
    if (on.size === 0 && !isJob && neighbours.length > 0)
      lines.push(`${name} has no node yet, and will not find ${neighbours.map((each) => each.name).join(', ')} on other nodes`)
    for (const node of on) {
      const absent = neighbours.filter((other) => other.on.size > 0 && !other.on.has(node))
      if (absent.length > 0) lines.push(`${name} on ${node} will not find ${absent.map((each) => each.name).join(', ')}`)
    }
  }
  const heading = 'containers find each other by name only on the same node; give them one `deploy.placement` constraint:'
  if (lines.length > 0) session.output.say([heading, ...lines].join('\n  '))
}
