/**
 * Fails a deploy or start in Compose mode at once if a host port is taken, as Compose does. The service has only one node, so
 * its task would otherwise stay pending until the timeout.
 */

import { SkeinError } from '../../../base/errors.js'
import { machineId } from '../../../base/machine-id.js'
import type { Workflow } from '../../../control/client/workflow.js'
import { awaitsCompletion } from '../../../model/spec/migration.js'
import type { ServiceSpec } from '../../../model/spec/service.js'
import { stackLabel } from '../../../model/stacks/stack-label.js'
import { modeLabels } from '../../../model/stacks/stack-mode.js'
import { stackConstraintOf } from '../../../model/stacks/stack-node.js'
import { isTerminal } from '../../../model/tasks/task.js'
import { claimsOf } from '../../../model/traffic/handover.js'
import { formatClaim, type PortClaim, portsCollide } from '../../../model/traffic/port.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'

/** Tells whether a task is on the node that the service with this spec will run on. */
type NodeTest = (task: Task, spec: ServiceSpec) => Promise<boolean>

/**
 * @param specs The services that the deploy runs.
 * @param pruned The services that it removes.
 * @throws {SkeinError} ERR_SKEIN_PORT_IN_USE
 */
export function checkHostPortsOfDeploy(flow: Workflow, specs: readonly ServiceSpec[], pruned: readonly Service[]): Promise<void> {
  return rejectTaken(flow, specs, pruned, async ({ node, nodeName }, { labels = {} }) => {
    if (nodeName !== labels[modeLabels.node]) return false
    // The specs of a rollback can name a node that the stack has left since.
    const present = await presentNodeOf(flow, labels[stackLabel] ?? '')
    return present === undefined || present === node
  })
}

/** @throws {SkeinError} ERR_SKEIN_PORT_IN_USE */
export function checkHostPortsOfStart(flow: Workflow, stack: string, services: Iterable<Service>): Promise<void> {
  const specs = Array.from(services, ({ spec }) => spec)
  return rejectTaken(flow, specs, [], async ({ node }) => node === (await presentNodeOf(flow, stack)))
}

/** After a move, the services' labels name the stack's former node, so the leader is asked. Undefined for a new stack. */
async function presentNodeOf(flow: Workflow, stack: string): Promise<string | undefined> {
  const request = { stack, machine: machineId(), networks: [], sources: [] }
  const { items } = await flow.calls.call('stacks.survey', request, flow.call, { name: flow.name })
  // Only the stack's node has `awaited`.
  return items.find(({ awaited }) => awaited !== undefined)?.node
}

async function rejectTaken(
  flow: Workflow,
  specs: readonly ServiceSpec[],
  leaving: readonly Service[],
  isOnNode: NodeTest,
): Promise<void> {
  // A job or a migration gives its port back by itself.
  const keepsPorts = ({ name, ports, mode }: ServiceSpec): boolean =>
    ports !== undefined && mode?.replicas !== 0 && !mode?.job && !specs.some((other) => awaitsCompletion(other, name))
  const wanting = specs.filter((spec) => stackConstraintOf(spec) !== undefined && keepsPorts(spec))
  if (wanting.length === 0) return
  const { items } = await flow.cluster.services.list({}, flow.call)
  const changing = new Set([...specs, ...leaving].map(({ name }) => name))
  const others = items.filter(({ name, spec, stopped }) => !changing.has(name) && !stopped && keepsPorts(spec))
  for (const [index, spec] of wanting.entries()) {
    const reject = (port: PortClaim, holder: string, hint: string): never => {
      const address = formatClaim(port)
      const message = `service ${spec.name}: port ${address} is taken on its node by service ${holder}; ${hint}; nothing was changed`
      throw new SkeinError('ERR_SKEIN_PORT_IN_USE', message, { address, reason: 'port-taken' })
    }
    for (const earlier of wanting.slice(0, index)) {
      const port = sharedPort(spec, earlier)
      if (port !== undefined) reject(port, earlier.name, 'choose another port')
    }
    for (const { id, name, spec: other } of others) {
      const port = sharedPort(spec, other)
      if (port === undefined) continue
      const isOfStack = other.labels?.[stackLabel] === spec.labels?.[stackLabel]
      const prune = isOfStack ? '; if the files no longer name it, add --remove-orphans (--prune in skein deploy)' : ''
      for (const task of await liveTasksOf(flow, id))
        if (await isOnNode(task, spec)) reject(port, name, `choose another port, or stop that service${prune}`)
    }
  }
}

function sharedPort(a: ServiceSpec, b: ServiceSpec): PortClaim | undefined {
  const { bound } = claimsOf(b)
  return claimsOf(a).bound.find((port) => bound.some((other) => portsCollide(port, other)))
}

async function liveTasksOf(flow: Workflow, service: string): Promise<readonly Task[]> {
  const { items } = await flow.cluster.tasks.list({ service }, flow.call)
  return items.filter(({ node, current, desired, observed }) => node && current && desired === 'running' && !isTerminal(observed))
}
