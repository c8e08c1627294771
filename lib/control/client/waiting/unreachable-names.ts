import { driverProblemOf } from '../../../model/legacy-text/host.js'
import { hasOwnAddress } from '../../../model/traffic/port.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Workflow } from '../workflow.js'

interface Placed {
  readonly name: string
  /** The names of its nodes. */
  readonly on: ReadonlySet<string>
  readonly networks: readonly string[]
  readonly isJob: boolean
}

/**
 * Reports after a deploy which containers will be unable to resolve the names of services on their networks, because cluster-wide
 * name resolution does not work on their node.
 */
export async function reportUnreachableNames(flow: Workflow, services: readonly Service[]): Promise<void> {
  const containers = services.filter(({ spec }) => hasOwnAddress(spec.task) && spec.task.networks !== undefined)
  if (!services.some(({ spec }) => hasOwnAddress(spec.task))) return
  const { nodes, tasks } = flow.cluster
  const limited = (await nodes.list(flow.call)).items.flatMap(({ name, description }) => {
    const why = Object.values(description?.driverStatus ?? {}).find(
      ({ namesObstacle }) => namesObstacle !== undefined,
    )?.namesObstacle
    return why === undefined ? [] : { node: name, why }
  })
  const blocked = limited.filter(({ why }) => driverProblemOf(why).reason.code === 'firewall-blocks')
  for (const { node, why } of blocked) flow.warn('names', `no name resolves in containers on ${node}: ${why}`)
  if (limited.length === blocked.length || containers.length < 2) return
  const placed: Placed[] = []
  for (const { id, name, spec, desired } of containers) {
    const { items } = await tasks.list({ service: id }, flow.call)
    const on = new Set(items.flatMap((task) => (task.desired === 'running' && task.nodeName) || []))
    if (desired > 0) placed.push({ name, on, networks: spec.task.networks ?? [], isJob: spec.mode?.job !== undefined })
  }
  for (const { node, why } of limited.filter((each) => !blocked.includes(each))) {
    const details = unreachableFrom(node, placed)
    const text = `containers on ${node} find each other by name only on that node: ${why}`
    if (details.length > 0) flow.emit({ type: 'note', about: 'names', text, details })
  }
}

function unreachableFrom(node: string, placed: readonly Placed[]): readonly string[] {
  const elsewhere = placed.filter(({ on, isJob }) => !isJob && on.size > 0 && !on.has(node))
  return placed.flatMap(({ name, on, networks }) => {
    const absent = elsewhere.filter((other) => other.networks.some((each) => networks.includes(each)))
    return on.has(node) && absent.length > 0
      ? `${name} on ${node} will not find ${absent.map((each) => each.name).join(', ')}`
      : []
  })
}
