/**
 * Computes the restart backoff: the delay before the next task (attempt) of a slot, which is one replica. The previous delay is
 * read from the tasks, so a new leader continues the backoff. Pure.
 * Source: the crash-loop delays of Kubernetes' kubelet.
 */
import type { ResolvedServiceSpec } from '../../model/spec/service.js'
import { isTerminal, settledMs, type Task } from '../../model/tasks/task.js'

/** The backoff limit. A larger value keeps a service down long after a fix; a smaller value makes crash loops expensive. */
export const delayMostMs = 60_000
/** The base of the backoff when the configured delay is shorter, such as 0. */
const delayLeastMs = 100

type Restart = ResolvedServiceSpec['restart']

/**
 * Milliseconds between the exit of `last` and the next attempt. Without `attemptsMax`, the delay doubles after each failure.
 * Completion is not a failure, so a task that repeats keeps its interval.
 * @param tasks All tasks of the slot, oldest first.
 */
export function restartDelayMs(tasks: readonly Task[], last: Task, { delayMs, attemptsMax }: Restart): number {
  if (attemptsMax > 0 || last.observed === 'complete') return delayMs
  // A task that ran for `settledMs` had started successfully, which resets the backoff.
  return runTimeMs(tasks, last) >= settledMs ? delayMs : nextDelayMs(tasks, last, delayMs)
}

/** Doubles the delay that preceded `last`, within the limits. Returns `delayMs` if `last` was not delayed. */
export function nextDelayMs(tasks: readonly Task[], last: Task, delayMs: number): number {
  const heldMs = heldBackMs(tasks, last)
  if (heldMs === undefined) return delayMs
  const leastMs = Math.max(delayMs, delayLeastMs)
  // Round to a power of two, because planning latency makes the measured delay slightly shorter than intended.
  const doublings = heldMs < leastMs / 2 ? 0 : Math.max(0, Math.round(Math.log2(heldMs / leastMs))) + 1
  return Math.max(delayMs, Math.min(delayMostMs, leastMs * 2 ** doublings))
}

/**
 * How long an attempt ran. A rejected task never ran.
 * @param endMs When the attempt ended, if its record does not show an end.
 */
export function runTimeMs(tasks: readonly Task[], task: Task, endMs = Number.POSITIVE_INFINITY): number {
  if (task.observed === 'rejected') return 0
  const startMs = task.observed === 'running' ? task.observedAtMs : Math.max(task.createdAtMs, task.startAfterMs ?? 0)
  return Math.min(endMs, endedAtMs(tasks, task)) - startMs
}

/** When an attempt ended or was replaced, whichever came first. A node may report the end long after the replacement. */
function endedAtMs(tasks: readonly Task[], task: Task): number {
  const next = tasks.find(({ generation }) => generation > task.generation)
  const reportedMs = isTerminal(task.observed) ? task.observedAtMs : Number.POSITIVE_INFINITY
  return Math.min(reportedMs, next?.createdAtMs ?? Number.POSITIVE_INFINITY)
}

/** The planned delay between the previous attempt's end and this task's start. Undefined if there was no delay. */
function heldBackMs(tasks: readonly Task[], task: Task): number | undefined {
  if (task.startAfterMs === undefined) return undefined
  const before = tasks.findLast(({ generation }) => generation < task.generation)
  // If the previous attempt was deleted, use this task's creation time, which closely followed that attempt's end.
  return task.startAfterMs - (before === undefined ? task.createdAtMs : endedAtMs(tasks, before))
}
