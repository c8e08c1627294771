/**
 * Encodes and decodes why a task is in its state. The reason is sent and stored as a message with fixed wording, which every
 * release can parse, and optionally as a structured `reason`.
 */
import { legacyTaskText, parseTaskText, saysFrozen } from '../legacy-text/tasks.js'
import { readTaskReason } from '../reasons/read-task.js'
import { describeTaskReason, type TaskReason } from '../reasons/task.js'

/** Read it with `taskReason` or `taskText`, and write it with `taskStatus`. */
export interface TaskStatus {
  readonly message: string
  /** Absent for routine reasons, and in records from before 0.7.0. */
  readonly reason?: TaskReason
}

/** A task's record, a worker's report, or a task as the API returns it. */
export type TaskWithReason = TaskStatus | { readonly why: string; readonly reason?: TaskReason }

/** The longest message that the cluster stores. */
const storedCharsMax = 300

/** The reasons of a task's normal lifecycle. They are stored as text only, which saves an object in each of 100,000 records. */
const routine: ReadonlySet<TaskReason['code']> = new Set([
  'waiting-for-node',
  'placed',
  'assigned',
  'accepted',
  'preparing',
  'prepared',
  'starting',
  'started',
  'adopted',
  'finished',
  'stopped',
] as const)

/** @param charsMax The detail is truncated so that the message has at most this length. */
export function taskStatus(reason: TaskReason, charsMax = Number.POSITIVE_INFINITY): TaskStatus {
  const message = legacyTaskText(reason)
  const excess = message.length - charsMax
  if (excess > 0 && reason.detail !== undefined) return taskStatus({ ...reason, detail: reason.detail.slice(0, -excess) })
  return routine.has(reason.code) ? { message: message.slice(0, charsMax) } : { message, reason }
}

export function taskReason(task: TaskWithReason): TaskReason {
  return task.reason ?? parseTaskText('message' in task ? task.message : task.why)
}

export function hasReason(task: TaskWithReason, ...codes: readonly TaskReason['code'][]): boolean {
  return codes.includes(taskReason(task).code)
}

/** The reason as a sentence for people. */
export function taskText(task: TaskWithReason): string {
  return describeTaskReason(taskReason(task))
}

/** For example ` (working directory /srv/app)`, to follow the reason of a failed process. Empty for any other task. */
export function workingDirNote({ reason }: Pick<TaskStatus, 'reason'>, advice = ''): string {
  return reason?.workingDir === undefined ? '' : ` (working directory ${reason.workingDir}${advice})`
}

/** Like `taskText`, with the working directory of a failed process. */
export function taskFailureText(task: TaskWithReason): string {
  return taskText(task) + workingDirNote(task)
}

export function withoutWorkingDir({ workingDir: _, ...reason }: TaskReason): TaskReason {
  return reason
}

/** Validates and truncates what a worker has reported. */
export function reportedStatus(report: {
  readonly state: string
  readonly message: string
  readonly reason?: unknown
}): TaskStatus {
  const message = report.message.slice(0, storedCharsMax)
  if (report.reason === undefined) return { message }
  const reason = readTaskReason(report.reason, message)
  // Only the leader gives these reasons, and their fields have no size limit.
  if (reason.code === 'unschedulable' || reason.code === 'waiting-for-data') return { message }
  const status = taskStatus(
    (reason.workingDir ?? '').length > storedCharsMax ? withoutWorkingDir(reason) : reason,
    storedCharsMax,
  )
  if (reason.code !== 'unknown' || report.state !== 'running') return status
  // Some code reads only the message, so it must also say that the task is unhealthy.
  return { ...status, message: taskStatus({ code: 'health-check-failing', detail: reason.detail }, storedCharsMax).message }
}

/**
 * Copies a record or report with a new status, dropping its old reason.
 *
 * @param changes Further fields. On Node 20, spreading the result instead gives each frozen record a hidden class of its own.
 */
export function withStatus<T extends TaskStatus>(target: T, { message, reason }: TaskStatus, changes?: Partial<T>): T {
  if (reason !== undefined) return Object.assign({}, target, { message, reason }, changes)
  if (target.reason === undefined) return Object.assign({}, target, { message }, changes)
  const { reason: _, ...rest } = target
  return Object.assign(rest, { message }, changes) as T
}

/** True if skein has paused the task's container, and has failed to resume it. */
export function isFrozen(task: TaskWithReason): boolean {
  return saysFrozen(taskText(task))
}
