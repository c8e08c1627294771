/** Decides a task's health from the results of its probes, and when to probe next. Pure. */

import type { TaskReason } from '../../model/reasons/task.js'
import { type HealthTimes, startAllowanceMs } from '../../model/spec/health.js'
import type { TaskEnd } from './task-states.js'

export type TaskHealth =
  /** No probe has passed yet. */
  | { readonly state: 'starting' }
  | { readonly state: 'healthy' }
  /** The task gets no new connections, but may recover. */
  | { readonly state: 'failing'; readonly failures: number }
  /** The task must be replaced. */
  | { readonly state: 'unhealthy'; readonly reason: TaskReason }

const firstDelayMs = 50

/** @param fault Why the probe failed, or undefined if it passed. */
export function healthAfter(was: TaskHealth, fault: string | undefined, ageMs: number, times: HealthTimes): TaskHealth {
  if (fault === undefined) return { state: 'healthy' }
  if (was.state === 'starting') {
    // Time counts instead of probes, so that the quick probes at the start do not use up the retries.
    const allowedMs = startAllowanceMs(times)
    if (ageMs < allowedMs) return was
    return { state: 'unhealthy', reason: { code: 'never-healthy', allowedMs, detail: fault } }
  }
  const failures = was.state === 'failing' ? was.failures + 1 : 1
  if (failures < times.retries) return { state: 'failing', failures }
  return { state: 'unhealthy', reason: { code: 'unhealthy', failures, detail: fault } }
}

/** The reason of a task that exited before its first probe passed. A lost engine has nothing to do with the task's checks. */
export function earlyExitReason(
  { code, reason = { code: 'exited', exitCode: code } }: TaskEnd,
  before: 'healthy' | 'ready',
): TaskReason {
  return reason.code === 'engine-lost' ? reason : { ...reason, before }
}

/** At the start the delay grows with the task's age, so that a quick program is found healthy quickly. */
export function probeDelayMs({ state }: TaskHealth, ageMs: number, { intervalMs, startIntervalMs }: HealthTimes): number {
  return state === 'starting' ? Math.min(startIntervalMs, Math.max(firstDelayMs, ageMs / 2)) : intervalMs
}

export interface Readiness {
  /** Why the task gets no traffic. Undefined while it is ready, and '' before the first probe has given a reason. */
  readonly reason: string | undefined
  /** Failed probes in a row. */
  readonly failures: number
}

/** @param fault Why the probe failed, or undefined if it passed. */
export function readinessAfter(was: Readiness, fault: string | undefined, retries: number): Readiness {
  if (fault === undefined) return { reason: undefined, failures: 0 }
  const failures = was.failures + 1
  if (was.reason === undefined) return { reason: failures < retries ? undefined : fault, failures }
  // Each new reason is a write to the Raft log, and a command's output may differ every time. So the reason is updated only after
  // 1, 2, 4, 8... failures.
  return { reason: was.reason === '' || Number.isInteger(Math.log2(failures)) ? fault : was.reason, failures }
}

/** A failing task is probed more often, so that it stops receiving traffic soon, and receives it again soon after it recovers. */
export function readyDelayMs({ failures }: Readiness, ageMs: number, intervalMs: number): number {
  return failures === 0 ? intervalMs : Math.min(intervalMs, 1_000, Math.max(firstDelayMs, ageMs / 2))
}
