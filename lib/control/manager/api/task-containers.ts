/**
 * The manager's handler for `tasks.containers`. It lists a service's containers by asking the Docker engine of each node on which
 * its tasks have run.
 */

import { SkeinError } from '../../../base/errors.js'
import { nodeSupports } from '../../../model/level.js'
import { driverOf } from '../../../model/nodes/driver-abilities.js'
import { engineDriverOf } from '../../../model/nodes/driver-status.js'
import type { Node } from '../../../model/nodes/node.js'
import type { MethodParams, MethodResult } from '../../../protocol/contract/control.js'
import type { TaskContainer } from '../../../protocol/contract/tasks.js'
import { findService } from '../../../protocol/store/index.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { lookUpMs } from '../engines/engines.js'
import type { ControlDeps } from './deps.js'
import type { CallContext } from './handlers.js'

export async function taskContainers(
  { store, engines }: Pick<ControlDeps, 'store' | 'engines'>,
  { ref }: MethodParams<'tasks.containers'>,
  context: CallContext,
): Promise<MethodResult<'tasks.containers'>> {
  const view = store.view()
  const { id: service, spec } = findService(namespaceView(view, context), ref)
  const tasks = [...view.tasksOfService(service)].sort(
    (a, b) => Number(b.observed === 'running') - Number(a.observed === 'running') || b.generation - a.generation,
  )
  const used = new Set(tasks.map(({ node }) => node))
  const nodes = [...view.nodes()].filter(
    (node) => used.has(node.id) && node.state !== 'down' && engineDriverOf(node) === driverOf(spec.task),
  )
  const containersOn = async (node: Node): Promise<readonly TaskContainer[]> => {
    if (!nodeSupports(node, 'containerLists')) {
      const message = `the release on node ${node.name} cannot list its containers; upgrade that node`
      throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
    }
    return (await engines.call(node.id, 'listContainers', { service }, 2 * lookUpMs, context.signal)).map((container) => {
      const task = tasks.find((each) => each.node === node.id && each.slot === container.slot)
      const { image = '' } = ((task && view.spec(service, task.specVersion)) ?? spec).task
      return { ...container, nodeName: node.name, image }
    })
  }
  const items = (await Promise.all(nodes.map(containersOn))).flat().sort((a, b) => a.slot - b.slot)
  return { items, version: view.version, stale: false }
}
