/** Explains why a service's tasks do not start, while a wait continues. Pure. */

import { taskReason } from '../../../model/tasks/task-status.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import { failureText, lastFailure, repeatedExit, trialMs } from './progress.js'

/**
 * Returns undefined while the tasks are starting normally.
 * @param leaderMs The leader's wall clock. In a crash loop a replica may be running at every poll, so a recent failure counts
 * too.
 * @param waitedMs How long the wait has lasted.
 */
export function startFailureOf(
  service: Service,
  tasks: readonly Task[],
  leaderMs: number | undefined,
  waitedMs = Number.POSITIVE_INFINITY,
): string | undefined {
  const wanted = tasks.filter(({ specVersion, desired }) => specVersion === service.specVersion && desired !== 'remove')
  const started = new Set(
    wanted.filter(({ observed }) => observed === 'running' || observed === 'complete').map(({ slot }) => slot),
  )
  // `trialMs` is how long a new task must run to count as started successfully, by default.
  const isRecent = ({ observed, updatedAt }: Task): boolean =>
    observed === 'failed' && leaderMs !== undefined && leaderMs - updatedAt.getTime() < trialMs
  const attempts = new Map(wanted.flatMap(({ slot, desired, generation }) => (desired === 'running' ? [[slot, generation]] : [])))
  // A failure from before the wait says nothing about an attempt that has begun since, as after a stop and a start.
  const isHistory = ({ slot, generation, updatedAt }: Task): boolean =>
    generation < (attempts.get(slot) ?? 0) && leaderMs !== undefined && leaderMs - updatedAt.getTime() > waitedMs
  // Failures in a slot (replica) that has since started are ignored, unless they are recent.
  const failed = lastFailure(
    service,
    wanted.filter((task) => !isHistory(task) && (!started.has(task.slot) || isRecent(task))),
  )
  if (failed !== undefined) return failureText(service, failed)
  const exited = repeatedExit(service, wanted)
  if (exited !== undefined && leaderMs !== undefined && leaderMs - exited.updatedAt.getTime() <= waitedMs)
    return failureText(service, exited)
  // A task that is stopping may free what its replacement needs.
  if (tasks.some(({ desired, observed, away }) => desired !== 'running' && observed === 'running' && !away)) return undefined
  const unplaced = wanted.find(isUnschedulable)
  return unplaced && `${unplaced.name} cannot start: ${unplaced.why}`
}

/** True if the start failure says more than the states of the tasks do. */
export function hasStartAdvice(service: Service, tasks: readonly Task[]): boolean {
  return lastFailure(service, tasks)?.reason?.workingDir !== undefined || repeatedExit(service, tasks) !== undefined
}

function isUnschedulable(task: Task): boolean {
  if (task.observed !== 'pending') return false
  const reason = taskReason(task)
  return reason.code === 'unschedulable' && !reason.obstacles.includes('node-unknown')
}
