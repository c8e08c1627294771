/**
 * Health checks and readiness checks: their settings, defaults and deadlines, and how to read their results from a task's status.
 */

import type { TaskReason } from '../reasons/task.js'
import { hasReason, type TaskStatus, type TaskWithReason, taskReason } from '../tasks/task-status.js'

/** At most one of `command`, `http`, `tcp` and `disabled`. With none, the times apply to the check of the task's image. */
export interface HealthCheck {
  /** Runs in the task's environment, or inside its container. Exit code 0 means healthy. */
  readonly command?: readonly string[]
  /** Probes the task with a GET request. */
  readonly http?: {
    /** The path to ask for, such as `/healthz`. */
    readonly path: string
    /** A number, or a name in the service's `ports`. Default: the first of the ports. */
    readonly port?: number | string
  }
  /** Healthy means that the task accepts a connection. */
  readonly tcp?: {
    /** A number, or a name in the service's `ports`. Default: the first of the ports. */
    readonly port?: number | string
  }
  /** Switches off the check of the task's image. */
  readonly disabled?: boolean
  /** Milliseconds between probes. Default: 5,000 for `http` and `tcp`, otherwise the image's or 30,000. */
  readonly intervalMs?: number
  /** Milliseconds after which a probe has failed. Default: 5,000 for `http` and `tcp`, otherwise the image's or 30,000. */
  readonly timeoutMs?: number
  /** Failed probes in a row after which the task is replaced. Default: the image's, or else 3. */
  readonly retries?: number
  /**
   * Failed probes do not count this long after the start. Default: the image's, or else at least 10,000, and without `retries`
   * enough to give the task a minute.
   */
  readonly startPeriodMs?: number
  /** Time between probes until the task is healthy for the first time. Default: `intervalMs`, but at most 1,000. */
  readonly startIntervalMs?: number
  /**
   * An unhealthy task is reported and keeps running, as under Docker Compose. A task that misses its start deadline counts as
   * running and unhealthy. Default false.
   */
  readonly reportOnly?: boolean
}

/** Exactly one of `command`, `http` and `tcp`. A task that fails this check gets no traffic, and keeps running. */
export interface ReadyCheck extends Pick<HealthCheck, 'command' | 'http' | 'tcp'> {
  /** Milliseconds between probes. After a failed probe the next follows within 1,000. Default 5,000. */
  readonly intervalMs?: number
  /** Milliseconds after which a probe has failed. Default 5,000. */
  readonly timeoutMs?: number
  /** Failed probes in a row after which the task gets no traffic. Default 2. */
  readonly retries?: number
}

/** With `retries: 1`, a single lost probe would take a service's only replica out of traffic. */
export const readyDefaults = { intervalMs: 5_000, timeoutMs: 5_000, retries: 2 } as const

export type HealthTimes = Required<Omit<HealthCheck, 'command' | 'http' | 'tcp' | 'disabled' | 'reportOnly'>>

export const defaultRetries = 3
/** The time to become healthy for a check that sets neither `startPeriodMs` nor `retries`. */
const firstHealthyMs = 60_000
/** The shortest default start period. Without it, a quick check would kill most programs while they load. */
const startPeriodLeastMs = 10_000
/** Time for the node to stop an unhealthy task and report the reason. */
const reportMs = 15_000

/** Combines the spec's check with the image's, field by field as Docker does. Undefined if nothing is to be probed. */
export function effectiveHealth(own: HealthCheck | undefined, image: HealthCheck | undefined): HealthCheck | undefined {
  if (own?.disabled) return undefined
  if (own?.http || own?.tcp) return own
  const check = { ...image, ...own }
  return check.command === undefined ? undefined : check
}

/** Commands keep Docker's slow defaults, which images rely on. HTTP and TCP probes start no process and can be frequent. */
export function healthTimes(check: HealthCheck): HealthTimes {
  const defaultMs = check.http || check.tcp ? 5_000 : 30_000
  const {
    intervalMs = defaultMs,
    timeoutMs = defaultMs,
    retries = defaultRetries,
    startIntervalMs = Math.min(intervalMs, 1_000),
  } = check
  const restMs = check.retries === undefined ? firstHealthyMs - retries * intervalMs : 0
  const { startPeriodMs = Math.max(startPeriodLeastMs, restMs) } = check
  return { intervalMs, timeoutMs, retries, startIntervalMs, startPeriodMs }
}

/** A task that has never been healthy fails this long after its start. */
export function startAllowanceMs({ startPeriodMs, retries, intervalMs }: HealthTimes): number {
  return startPeriodMs + retries * intervalMs
}

/** The time within which the task's node reports the task as healthy or failed. 0 without a check. */
export function healthDeadlineMs(check: HealthCheck | undefined): number {
  return check === undefined || check.disabled ? 0 : startAllowanceMs(healthTimes(check)) + reportMs
}

/** Only the node knows the check of an image, so it tells the leader how long a start may take, rounded up to seconds. */
export function startingReason(check: HealthCheck | undefined): TaskReason {
  if (check === undefined) return { code: 'starting' }
  return { code: 'starting', allowedMs: Math.ceil(startAllowanceMs(healthTimes(check)) / 1000) * 1000 }
}

/** Like `healthDeadlineMs`, for the check that a starting task's node has reported. */
export function reportedDeadlineMs(task: TaskWithReason): number {
  const reason = taskReason(task)
  return reason.code === 'starting' && reason.allowedMs !== undefined ? reason.allowedMs + reportMs : 0
}

/**
 * True if the task fails either check, or has a reason that only a newer release understands. If it is still ready, it gets new
 * connections while no task of its service is healthy.
 */
export function isFailing(task: TaskWithReason): boolean {
  return hasReason(task, 'health-check-failing', 'program-exited', 'not-ready', 'unknown')
}

export function isUnready(task: TaskWithReason): boolean {
  return hasReason(task, 'not-ready')
}

export function isDelayed(task: TaskWithReason): boolean {
  return hasReason(task, 'start-delayed')
}

type Reported = TaskStatus & { readonly state: string }

/**
 * True if a running task has begun or ceased to fail its probes, if a task is not ready for a new reason, or if the delay of its
 * start has changed. Such a report counts although the state does not advance.
 */
export function changesHealth(was: Reported | (TaskStatus & { readonly observed: string }), next: Reported): boolean {
  if (('observed' in was ? was.observed : was.state) !== next.state) return false
  if (next.state === 'starting') return (isUnready(next) || isDelayed(was) || isDelayed(next)) && was.message !== next.message
  if (next.state !== 'running') return false
  return isUnready(was) || isUnready(next) ? was.message !== next.message : isFailing(was) !== isFailing(next)
}
