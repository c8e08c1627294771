/** Decides whether a wait for a service to stop is over, and fails a wait for convergence if the service has been stopped. */

import { isSkeinError, SkeinError } from '../../../base/errors.js'
import { isTerminal, taskStateRank } from '../../../model/tasks/task.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { type ProgressCheck, progressOfShutdown } from './progress.js'

export function evaluateStopGoal(
  { name, stopped }: Service,
  tasks: readonly Task[],
): { readonly checked: ProgressCheck; readonly failure: SkeinError | undefined } {
  const ends = progressOfShutdown(tasks)
  // The leader tells the tasks to stop a moment after the write. Until then a pending task may still get a node.
  const isStopRequested = tasks.every(
    ({ desired, observed }) => taskStateRank(desired) > taskStateRank('running') || isTerminal(observed),
  )
  const checked = { ...ends, isReached: ends.isReached && isStopRequested }
  if (stopped === undefined) {
    const message = `service ${name} was started again meanwhile`
    return { checked, failure: new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stop', reason: 'superseded' }) }
  }
  const away = (checked.isReached && checked.progress.away?.map((task) => `${task.name} on ${task.node}`)) || []
  if (away.length === 0) return { checked, failure: undefined }
  const message = `the stop of ${name} is stored, but not confirmed for ${away.join(', ')}: the node is offline, so the task may still run and write to its files; it stops when the node returns`
  return { checked, failure: new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stop', reason: 'node-unavailable' }) }
}

export function isUnconfirmedStop(error: unknown): boolean {
  return isSkeinError(error, 'ERR_SKEIN_PRECONDITION') && error.detail.reason === 'node-unavailable'
}

/** The error for waiting on a stopped service. It has no tasks, and must not be mistaken for a version that has converged. */
export function stoppedError({ name, stopped }: Service): SkeinError | undefined {
  if (stopped === undefined) return undefined
  const message = `service ${name} was stopped${stopped.by && ` by ${stopped.by}`}; start it with skein service start ${name}`
  return new SkeinError('ERR_SKEIN_PRECONDITION', message, { what: 'stopped', reason: 'service-stopped', name })
}
