/**
 * The leader's handler for the streams `tasks.exec` and `tasks.stats`. It finds the task and passes the request to its node. Each
 * kind of request needs a minimum feature level, a number that rises with skein's releases.
 */

import { SkeinError } from '../../../base/errors.js'
import { levelFor, supports } from '../../../model/capabilities.js'
import { nodeSupports } from '../../../model/level.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { TaskRequest, TaskResponse } from '../../../protocol/contract/peers/task-access.js'
import { findTask } from '../../../protocol/store/index.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlDeps } from './deps.js'
import type { StreamContext } from './handlers.js'

export async function* accessTask(
  { store, callTask }: ControlDeps,
  { ref, request = { type: 'stats' } }: { readonly ref: string; readonly request?: TaskRequest },
  { signal = new AbortController().signal, ...visibility }: StreamContext,
): AsyncGenerator<TaskResponse> {
  const view = store.view()
  const isCopyOrAttach = !['exec', 'input', 'stats'].includes(request.type)
  if (isCopyOrAttach && !supports(view.cluster, 'attachedCommands')) {
    const message = `copying files needs feature level ${levelFor('attachedCommands')}; see skein level show`
    throw new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'level', reason: 'upgrade-required' })
  }
  const task = runningTask(view, visibility, ref)
  const node = task.node === undefined ? undefined : view.node(task.node)
  const rejection = (reason: string, what: string): SkeinError =>
    new SkeinError('ERR_SKEIN_PRECONDITION', `task ${ref}: ${reason}`, {
      what,
      reason: what === 'driver' ? 'upgrade-required' : 'task-not-running',
    })
  if (node === undefined) throw rejection(`it has no node; see \`skein task why ${ref}\``, 'task is not running')
  if (node.state === 'down') throw rejection(`its node ${node.name} is down`, 'task is not running')
  if (callTask === undefined || !nodeSupports(node, 'exec'))
    throw rejection(`the release on its node ${node.name} has no ${request.type}; upgrade that node`, 'driver')
  const hasSettings = request.type === 'exec' && (request.env ?? request.workingDir ?? request.user) !== undefined
  if (hasSettings && !nodeSupports(node, 'execSettings'))
    throw rejection(
      `the release on its node ${node.name} has no env, workingDir and user for a command; upgrade that node`,
      'driver',
    )
  if (isCopyOrAttach && !nodeSupports(node, 'attachedCommands'))
    throw rejection(`the release on its node ${node.name} cannot copy files or attach; upgrade that node`, 'driver')
  yield* callTask(node.id, taskId(task), request, signal)
}

/** A service's name stands for its first running task. */
function runningTask(view: StoreView, visibility: Visibility, ref: string): Task {
  const service = view.serviceByName(ref, visibility.namespace)
  if (service === undefined) return findTask(namespaceView(view, visibility), ref)
  for (const task of view.tasksOfService(service.id))
    if (task.observed === 'running' && task.desired === 'running' && view.node(task.node ?? '')?.state !== 'down') return task
  throw new SkeinError('ERR_SKEIN_PRECONDITION', `service ${ref} has no running task; see \`skein service ps ${ref}\``, {
    what: 'task is not running',
    reason: 'task-not-running',
  })
}
