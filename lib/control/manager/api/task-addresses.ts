/**
 * The manager's handler for `tasks.addresses`. It asks one node's proxy for an address that forwards to each given task or
 * service. Only those in the catalog, the list of what the proxies can reach, get one. `obstacle` says why addresses are missing.
 */

import type { MethodParams, MethodResult } from '../../../protocol/contract/control.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findNode } from '../../../protocol/store/queries.js'
import { isInCatalog } from '../../dispatcher/index.js'
import type { ControlDeps } from './deps.js'
import type { CallContext } from './handlers.js'

export async function taskAddresses(
  { store, proxies }: Pick<ControlDeps, 'store' | 'proxies'>,
  params: MethodParams<'tasks.addresses'>,
  context: CallContext,
): Promise<MethodResult<'tasks.addresses'>> {
  const view = store.view()
  const node = findNode(view, params.node)
  const seen = namespaceView(view, context)
  // A task that has ended is no error here, and neither is a task of another namespace.
  const tasks = [...new Set(params.tasks)].filter((id) => {
    if (seen.service(id) !== undefined) return isInCatalog(view, id)
    const task = seen.taskById(id)
    return task?.observed === 'running' && isInCatalog(view, task.service, task)
  })
  if (tasks.length === 0) return { addresses: {} }
  const { addresses = [], problem } = await proxies.call(node, { type: 'addresses', tasks })
  return {
    addresses: Object.fromEntries(tasks.flatMap((id, at) => (addresses[at] ? [[id, addresses[at]]] : []))),
    ...(problem !== undefined && { obstacle: `node ${node.name}: ${problem}` }),
  }
}
