/** The `logs` stream: finds the requested tasks and merges their output. */

import { SkeinError } from '../../base/errors.js'
import type { Params } from '../../contract/control.js'
import type { LogLine } from '../../contract/logs.js'
import { levelOf } from '../../model/level.js'
import type { Sight } from '../../model/namespace.js'
import { parseTaskId, type Task as TaskRecord } from '../../model/task.js'
import { findService, findTask } from '../../store/index.js'
import { within } from '../../store/within.js'
import { accessLogs } from './access-logs.js'
import type { StreamContext } from './handlers.js'
import { mergeLogs } from './merge-logs.js'
import { presentMode } from './present-mode.js'
import type { ControlWorld } from './world.js'

export async function* logs(world: ControlWorld, request: Params<'logs'>, context: StreamContext): AsyncGenerator<LogLine> {
  const { signal } = context
  const { store, agentLogs } = world
  if (request.access) {
    if (levelOf(store.view().cluster) < 5)
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'access logs need cluster level 5; see skein level show', { what: 'level' })
    const { id } = findService(within(store.view(), context), request.service ?? '')
    return yield* accessLogs(world, id, request, signal)
  }
  const open = (task: string, node: string, stop: AbortSignal) => agentLogs(node, task, request, stop)
  const isComplete = (): boolean => {
    const job = within(store.view(), context).service(request.service ?? '')
    return job === undefined || presentMode(store.view(), job).job?.state !== 'running'
  }
  yield* mergeLogs(
    { store, tasks: logTasks(world, request, context), open, ...(request.untilJobEnds && { isComplete }) },
    request,
    signal,
  )
}

/** Resolves the name only once, so that followed logs continue while a removed service's tasks stop. */
function logTasks(world: ControlWorld, request: Params<'logs'>, sight: Sight): () => readonly TaskRecord[] {
  const { store } = world
  if (request.service !== undefined) {
    const { id } = findService(within(store.view(), sight), request.service)
    return () => [...store.view().tasksOfService(id)]
  }
  if (request.task === undefined)
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'logs: name a service or a task', { option: 'service' })
  const { service, slot, handle } = findTask(within(store.view(), sight), request.task)
  // A name like web.1 follows the slot; an id is that one attempt.
  const isAttempt = parseTaskId(request.task) !== undefined
  return () =>
    [...store.view().tasksOfService(service)].filter((task) => (isAttempt ? task.handle === handle : task.slot === slot))
}
