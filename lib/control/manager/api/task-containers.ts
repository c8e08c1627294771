/**
 * The manager's handlers that list and signal a service's containers and their processes. They ask the Docker engine of each node
 * on which its tasks have run.
 */

import { SkeinError } from '../../../base/errors.js'
import { driverOf, isContainer } from '../../../model/nodes/driver-abilities.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Node } from '../../../model/nodes/node.js'
import type { Service } from '../../../model/spec/service.js'
import { parseSignal } from '../../../model/tasks/signals.js'
import { isTerminal, type Task } from '../../../model/tasks/task.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findService } from '../../../protocol/store/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { lookUpMs } from '../engines/engines.js'
import type { ControlDeps } from './deps.js'
import type { CallContext, Handlers } from './handlers.js'

export type ContainerMethod = 'tasks.containers' | 'tasks.processes' | 'tasks.signal'

export function containerHandlers({ store, engines }: Pick<ControlDeps, 'store' | 'engines'>): Handlers<ContainerMethod> {
  const find = (ref: string, context: CallContext) => findService(namespaceView(store.view(), context), ref)
  const listOf = async <Item>(parts: readonly Promise<readonly Item[]>[]) => ({
    version: store.view().version,
    stale: false,
    items: (await Promise.all(parts)).flat(),
  })
  return {
    'tasks.containers': async ({ ref }, context) => {
      const [view, found] = [store.view(), find(ref, context)]
      const { id: service, spec } = found
      const tasks = [...view.tasksOfService(service)].sort(
        (a, b) => Number(b.observed === 'running') - Number(a.observed === 'running') || b.generation - a.generation,
      )
      const nodes = nodesOf(view, found, tasks).filter(({ state }) => state !== 'down')
      const list = await listOf(
        nodes.map(async (node) =>
          (await engines.call(node.id, 'listContainers', { service }, 2 * lookUpMs, context.signal)).map((container) => {
            const task = tasks.find((each) => each.node === node.id && each.slot === container.slot)
            const { image = '' } = ((task && view.spec(service, task.specVersion)) ?? spec).task
            return { ...container, nodeName: node.name, image }
          }),
        ),
      )
      return { ...list, items: list.items.sort((a, b) => a.slot - b.slot) }
    },
    'tasks.processes': ({ ref }, context) => {
      const service = find(ref, context)
      const nodes = runningNodesOf(store.view(), service, 'list processes')
      return listOf(
        nodes.map(({ id }) => engines.call(id, 'listProcesses', { service: service.id }, 2 * lookUpMs, context.signal)),
      )
    },
    'tasks.signal': ({ ref, signal }, context) => {
      const service = find(ref, context)
      const order = { service: service.id, signal: parseSignal(signal) }
      const nodes = runningNodesOf(store.view(), service, 'send signals')
      return listOf(nodes.map(({ id }) => engines.call(id, 'signalContainers', order, 4 * lookUpMs, context.signal)))
    },
  }
}

function nodesOf(view: StoreView, { spec }: Service, tasks: readonly Task[]): readonly Node[] {
  const used = new Set(tasks.map(({ node }) => node))
  return [...view.nodes()].filter((node) => used.has(node.id) && engineDriverOf(node) === driverOf(spec.task))
}

/** Includes nodes that are down. Their containers may still run, so the call must fail instead of skipping them. */
function runningNodesOf(view: StoreView, service: Service, action: string): readonly Node[] {
  if (!isContainer(service.spec.task)) {
    const message = `${service.spec.name} runs no containers, so skein cannot ${action}; use skein task exec`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'driver', reason: 'unsupported' })
  }
  const tasks = [...view.tasksOfService(service.id)].filter(
    ({ desired, observed }) => desired === 'running' && !isTerminal(observed),
  )
  return nodesOf(view, service, tasks)
}
