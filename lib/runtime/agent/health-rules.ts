/** Decides a task's health from the results of its probes, and when to probe next. Pure. */

import { type HealthTimes, startAllowanceMs } from '../../model/spec/health.js'
import { engineLostMessage } from '../../model/tasks/task.js'
import type { UnitEnd } from '../drivers/driver.js'

export type Health =
  /** No probe has passed yet. */
  | { readonly state: 'starting' }
  | { readonly state: 'healthy' }
  /** The task gets no new connections, but may recover. */
  | { readonly state: 'failing'; readonly failures: number }
  /** The task must be replaced. */
  | { readonly state: 'unhealthy'; readonly why: string }

const firstDelayMs = 50

/** @param fault Why the probe failed, or undefined if it passed. */
export function healthAfter(was: Health, fault: string | undefined, ageMs: number, times: HealthTimes): Health {
  if (fault === undefined) return { state: 'healthy' }
  if (was.state === 'starting') {
    // Time counts instead of probes, so that the quick probes at the start do not use up the retries.
    const allowedMs = startAllowanceMs(times)
    if (ageMs < allowedMs) return was
    const why = `not healthy within ${allowedMs} ms: ${fault}; a slow start needs a longer task.health.startPeriodMs`
    return { state: 'unhealthy', why }
  }
  const failures = was.state === 'failing' ? was.failures + 1 : 1
  if (failures < times.retries) return { state: 'failing', failures }
  return { state: 'unhealthy', why: `unhealthy after ${failures} failed ${failures === 1 ? 'probe' : 'probes'}: ${fault}` }
}

/** The message of a task that ended before its first probe passed. A lost engine keeps its message, which planners recognise. */
export function endedUnhealthyText({ code, why = `exited with code ${code}` }: UnitEnd, goal = 'healthy'): string {
  return why === engineLostMessage ? why : `${why} before it was ${goal}`
}

/** At the start the delay grows with the task's age, so that a quick program is found healthy quickly. */
export function probeDelayMs({ state }: Health, ageMs: number, { intervalMs, startIntervalMs }: HealthTimes): number {
  return state === 'starting' ? Math.min(startIntervalMs, Math.max(firstDelayMs, ageMs / 2)) : intervalMs
}

export interface Readiness {
  /** Why the task gets no traffic. Undefined while it is ready. */
  readonly why: string | undefined
  /** Failed probes in a row. */
  readonly failures: number
}

/** @param fault Why the probe failed, or undefined if it passed. */
export function readinessAfter(was: Readiness, fault: string | undefined, retries: number): Readiness {
  if (fault === undefined) return { why: undefined, failures: 0 }
  const failures = was.failures + 1
  if (was.why === undefined) return { why: failures < retries ? undefined : fault, failures }
  // Each new reason is a write to the log, and a command's output may differ every time. So reasons change ever more seldom.
  return { why: was.why === '' || Number.isInteger(Math.log2(failures)) ? fault : was.why, failures }
}

/** A task that fails is probed often, so that it leaves the traffic soon and returns soon. */
export function readyDelayMs({ failures }: Readiness, ageMs: number, intervalMs: number): number {
  return failures === 0 ? intervalMs : Math.min(intervalMs, 1_000, Math.max(firstDelayMs, ageMs / 2))
}
