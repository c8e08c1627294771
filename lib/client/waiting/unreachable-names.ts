import type { Session } from '../../cli/session.js'
import type { Service } from '../../contract/service-state.js'
import { firewallWords } from '../../model/driver-status.js'
import { hasOwnAddress } from '../../model/port.js'

interface Placed {
  readonly name: string
  /** The names of its nodes. */
  readonly on: ReadonlySet<string>
  readonly networks: readonly string[]
  readonly isJob: boolean
}

/** Prints which containers will not find a service of their networks, because their node cannot serve names. */
export async function sayUnreachableNames(session: Session, services: readonly Service[]): Promise<void> {
  const containers = services.filter(({ spec }) => hasOwnAddress(spec.task) && spec.task.networks !== undefined)
  if (!services.some(({ spec }) => hasOwnAddress(spec.task))) return
  const { nodes, tasks } = await session.cluster()
  const limited = (await nodes.list(session.call)).items.flatMap(({ name, description }) => {
    const why = Object.values(description?.driverStatus ?? {}).find(
      ({ namesObstacle }) => namesObstacle !== undefined,
    )?.namesObstacle
    return why === undefined ? [] : { node: name, why }
  })
  const blocked = limited.filter(({ why }) => why.startsWith(firewallWords))
  for (const { node, why } of blocked) session.output.say(`warning: no name resolves in containers on ${node}: ${why}`)
  if (limited.length === blocked.length || containers.length < 2) return
  const placed: Placed[] = []
  for (const { id, name, spec, desired } of containers) {
    const { items } = await tasks.list({ service: id }, session.call)
    const on = new Set(items.flatMap((task) => (task.desired === 'running' && task.nodeName) || []))
    if (desired > 0) placed.push({ name, on, networks: spec.task.networks ?? [], isJob: spec.mode?.job !== undefined })
  }
  for (const { node, why } of limited.filter((each) => !blocked.includes(each))) {
    const lines = unreachableFrom(node, placed)
    if (lines.length > 0)
      session.output.say([
        `containers on ${node} find each other by name only on that node: ${why}`,
        ...lines.map((line) => `  ${line}`),
      ])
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
