/**
 * The manager's handler for the `logs` stream. It resolves the service or task to a scope (the tasks whose lines are wanted), and
 * fetches the lines from the nodes. Nodes also retain the logs of tasks that the cluster no longer lists.
 */

import { isSkeinError, SkeinError } from '../../../../base/errors.js'
import { preDeployNameOf } from '../../../../model/spec/one-off.js'
import { modeOfService } from '../../../../model/stacks/stack-mode.js'
import { parseTaskId } from '../../../../model/tasks/task.js'
import type { Visibility } from '../../../../model/tenants/namespace.js'
import type { MethodParams } from '../../../../protocol/contract/control.js'
import { isSearch } from '../../../../protocol/contract/insight/log-search.js'
import type { LogLine } from '../../../../protocol/contract/insight/logs.js'
import { namespaceView } from '../../../../protocol/store/namespace-view.js'
import { findService, findTask } from '../../../../protocol/store/queries.js'
import type { ControlDeps } from '../deps.js'
import type { StreamContext } from '../handlers.js'
import { presentMode } from '../present/present-mode.js'
import { accessLogs } from './access-logs.js'
import { mergeLogs } from './merge-logs.js'
import { type LogScope, rejectConflicts, retainedLogs } from './retained-logs.js'

export async function* logs(deps: ControlDeps, query: MethodParams<'logs'>, context: StreamContext): AsyncGenerator<LogLine> {
  // Drop the caller's `kept`, which only the leader may set: it makes a node treat the requested id as a service id.
  const { kept: _, ...request } = query
  const { signal } = context
  const { store, clock, agentLogs: open } = deps
  rejectConflicts(request)
  if (request.access) {
    const { id } = findService(namespaceView(store.view(), context), request.service ?? '')
    return yield* accessLogs(deps, id, request, signal)
  }
  let scope: LogScope
  try {
    scope = scopeOf(deps, request, context)
  } catch (error) {
    const gone = isSkeinError(error, 'ERR_SKEIN_NOT_FOUND')
      ? (preDeployScopeOf(deps, request, context) ?? goneScopeOf(deps, request.task, context))
      : undefined
    if (gone === undefined) throw error
    // If no node has a line, the task is reported as not found, unless a filter can explain the empty result.
    let isKnown = isSearch(request) || request.service !== undefined
    for await (const line of retainedLogs(deps, gone, { ...request, follow: false }, signal)) {
      isKnown ||= line.notice === undefined || request.sinceMs !== undefined || request.streams !== undefined
      yield line
    }
    if (isKnown) return
    throw error
  }
  if (!request.untilJobEnds) return yield* retainedLogs(deps, scope, request, signal)
  const isComplete = (): boolean => {
    const job = namespaceView(store.view(), context).service(request.service ?? '')
    return job === undefined || presentMode(store.view(), job).job?.state !== 'running'
  }
  yield* mergeLogs({ store, clock, tasks: scope.tasks, open, ...(request.untilJobEnds && { isComplete }) }, request, signal)
}

/** Resolves the name only once, so that followed logs continue while a removed service's tasks stop. */
function scopeOf({ store }: ControlDeps, request: MethodParams<'logs'>, visibility: Visibility): LogScope {
  if (request.service !== undefined) {
    const { id, createdAtMs, spec } = findService(namespaceView(store.view(), visibility), request.service)
    const tailsReplicas = modeOfService(spec) === 'compose'
    return { service: id, createdAtMs, kept: {}, tailsReplicas, tasks: () => [...store.view().tasksOfService(id)] }
  }
  if (request.task === undefined)
    throw new SkeinError('ERR_SKEIN_INVALID_OPTION', 'logs: name a service or a task', { option: 'service' })
  const { service, slot, generation, handle, createdAtMs } = findTask(namespaceView(store.view(), visibility), request.task)
  // A name like web.1 follows the slot; an id is that one attempt.
  const isAttempt = parseTaskId(request.task) !== undefined
  return {
    service,
    createdAtMs: isAttempt ? createdAtMs : store.view().service(service)?.createdAtMs,
    kept: isAttempt ? { slot, generation } : { slot },
    tailsReplicas: modeOfService(store.view().service(service)?.spec ?? {}) === 'compose',
    tasks: () =>
      [...store.view().tasksOfService(service)].filter((task) => (isAttempt ? task.handle === handle : task.slot === slot)),
  }
}

/** The last pre-deploy job that succeeded, by its name or by the id of its task. The caller must be able to see its service. */
function preDeployScopeOf({ store }: ControlDeps, request: MethodParams<'logs'>, visibility: Visibility): LogScope | undefined {
  const id = parseTaskId(request.task ?? '')?.service
  const parent = [...store.view().servicesIn(visibility.namespace)].find(
    (each) => each.preDeployJob !== undefined && (each.preDeployJob === id || preDeployNameOf(each) === request.service),
  )
  const { preDeployJob: service, createdAtMs } = (parent && namespaceView(store.view(), visibility).service(parent.id)) ?? {}
  return service === undefined ? undefined : { service, createdAtMs, kept: {}, tasks: () => [] }
}

/** A task or a slot that the cluster no longer lists. The caller must be able to see its service. */
function goneScopeOf({ store }: ControlDeps, ref: string | undefined, visibility: Visibility): LogScope | undefined {
  const view = namespaceView(store.view(), visibility)
  const attempt = parseTaskId(ref ?? '')
  const [, name = '', slot] = /^(.+)\.(\d{1,9})$/.exec(ref ?? '') ?? []
  const service = attempt ? view.service(attempt.service) : (view.serviceByName(name) ?? view.service(name))
  const kept = attempt ? { slot: attempt.slot, generation: attempt.generation } : { slot: Number(slot) }
  return service && { service: service.id, createdAtMs: service.createdAtMs, kept, tasks: () => [] }
}
