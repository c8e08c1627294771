/**
 * The leader's handler for the streams `tasks.exec` and `tasks.stats`. It finds the task and passes the request to its node. Each
 * kind of request needs a minimum feature level, a number that rises with skein's releases.
 */

import { SkeinError } from '../../../base/errors.js'
import { type Task, taskId } from '../../../model/tasks/task.js'
import type { Visibility } from '../../../model/tenants/namespace.js'
import type { TaskRequest, TaskResponse } from '../../../protocol/contract/peers/task-access.js'
import { namespaceView } from '../../../protocol/store/namespace-view.js'
import { findTask } from '../../../protocol/store/queries.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { ControlDeps } from './deps.js'
import type { StreamContext } from './handlers.js'

export async function* accessTask(
  { store, callTask }: ControlDeps,
  { ref, request = { type: 'stats' } }: { readonly ref: string; readonly request?: TaskRequest },
  { signal = new AbortController().signal, ...visibility }: StreamContext,
): AsyncGenerator<TaskResponse> {
  const view = store.view()
  const task = runningTask(view, visibility, ref)
  const node = task.node === undefined ? undefined : view.node(task.node)
  const notRunning = (reason: string): SkeinError =>
    new SkeinError('ERR_SKEIN_PRECONDITION', `task ${ref}: ${reason}`, {
      what: 'task is not running',
      reason: 'task-not-running',
    })
  if (node === undefined) throw notRunning(`it has no node; see \`skein task why ${ref}\``)
  if (node.state === 'down') throw notRunning(`its node ${node.name} is down`)
  yield* callTask(node.id, taskId(task), request, signal)
}

/** A service's name stands for its first running task, or else for one that runs but is not healthy yet. */
function runningTask(view: StoreView, visibility: Visibility, ref: string): Task {
  const service = view.serviceByName(ref, visibility.namespace)
  if (service === undefined) return findTask(namespaceView(view, visibility), ref)
  for (const state of ['running', 'starting'])
    for (const task of view.tasksOfService(service.id))
      if (task.observed === state && task.desired === 'running' && view.node(task.node ?? '')?.state !== 'down') return task
  throw new SkeinError('ERR_SKEIN_PRECONDITION', `service ${ref} has no running task; see \`skein service ps ${ref}\``, {
    what: 'task is not running',
    reason: 'task-not-running',
  })
}
