/**
 * Computes from one list of tasks how far a wait is from its goal, such as a converged service or a drained node, and explains
 * what is still missing. A slot is one replica, which gets a new task for each attempt. A task is `current` if it has the current
 * spec, and `away` if its node is offline.
 */

import { SkeinError } from '../../../base/errors.js'
import { testMonitorMs } from '../../../base/test-settings.js'
import { waitsForData } from '../../../model/data/volume.js'
import { driverOf, runsFunctions } from '../../../model/nodes/driver-abilities.js'
import { isFailing } from '../../../model/spec/health.js'
import { awaitsReport, gapOf, isOpen, type NodeReports, unobservedText } from '../../../model/tasks/reports.js'
import { defaultMonitorMs } from '../../../model/tasks/rollout.js'
import { isPeriodic, lastSuccessIn } from '../../../model/tasks/short-runs.js'
import { isTerminal, taskStateRank } from '../../../model/tasks/task.js'
import { hasReason, workingDirNote } from '../../../model/tasks/task-status.js'
import type { Service } from '../../../protocol/contract/service-state.js'
import type { Task } from '../../../protocol/contract/tasks.js'
import type { Progress, TaskRest } from '../../../protocol/contract/watch.js'

/** The default trial period: a new task counts as successful once it has run this long. */
export const trialMs = testMonitorMs ?? defaultMonitorMs

/** A program that exits with 0 after a longer run means to, such as a worker that is recycled every hour. */
const briefRunMs = 60_000

const exitLoopAdvice =
  'a server must stay in the foreground; to run it once, make it a job (--mode replicated-job) or set its restart condition to ' +
  'on-failure; to repeat it, give it a schedule (--schedule) or a restart delay of at least a minute'

const returnLoopAdvice =
  "a function's task ends when the function returns, although its timers and servers go on; end it with await once(signal, 'abort'), " +
  "and stop them after that; to run it once, make it a job or set restart.when to 'on-failure'"

export interface ProgressCheck {
  readonly progress: Progress
  /** The observed state matches the goal now. The tasks may still be in their trial period. */
  readonly isReached: boolean
  /** Running tasks that must stay up for the trial period. */
  readonly onTrial: readonly Task[]
  /** The service gave up on this task: no further attempt follows. */
  readonly exhausted: Task | undefined
}

/** The goal is that every slot runs the current spec and that no other task of the service runs. */
export function progressOfService(service: Service, tasks: readonly Task[]): ProgressCheck {
  const newest = newestBySlot(tasks)
  const running = newest.filter((task) => isDone(task) || awaitsNextRun(service, task, tasks))
  const remaining = remainingTasksOf(tasks.filter((task) => !shouldRun(task)))
  const isOutdated = tasks.some((task) => task.desired !== 'remove' && task.observed === 'running' && !isDone(task))
  const failed = new Map(tasks.flatMap((task) => (task.observed === 'failed' ? [[`${task.slot}.${task.generation}`, task]] : [])))
  const progress: Progress = {
    desired: service.desired,
    running: running.length,
    phase: running.length === service.desired && !isOutdated ? 'verifying' : 'rolling',
    slots: newest.map((task) => ({
      slot: task.slot,
      state: task.observed,
      node: task.nodeName,
      why: task.why,
      ...(task.reason && { reason: task.reason }),
      ...failureBefore(task, failed),
    })),
    ...remaining,
  }
  // With start-first updates, an old task keeps running alongside its replacement until the replacement has proved stable.
  const isDoubled = tasks.some((task) => !task.current && !task.away && shouldRun(task) && task.observed === 'running')
  // After a scale-down the leader takes a moment to choose the slots to remove. A failed slot may still be chosen.
  const isPlanned = newest.length <= service.desired
  return {
    progress,
    isReached:
      running.length === service.desired && newest.length === service.desired && remaining.ending === undefined && !isDoubled,
    onTrial: running.filter(({ observed }) => observed === 'running'),
    exhausted: isPlanned ? tasks.find((task) => hasGivenUp(service, task)) : undefined,
  }
}

/** The goal is that all these tasks end, as after removing a service or draining a node. */
export function progressOfShutdown(tasks: readonly Task[]): ProgressCheck {
  const remaining = remainingTasksOf(tasks)
  const progress: Progress = { desired: 0, running: remaining.ending?.length ?? 0, phase: 'rolling', slots: [], ...remaining }
  return { progress, isReached: remaining.ending === undefined, onTrial: [], exhausted: undefined }
}

/**
 * The milliseconds left in the trial period. Zero or less means that the trial is over.
 * @param watchedMs how long the caller has seen the state match the goal
 * @param leaderMs the leader's wall clock now; undefined where it is not known
 */
export function trialLeftMs(
  { onTrial }: Pick<ProgressCheck, 'onTrial'>,
  watchedMs: number,
  leaderMs: number | undefined,
  monitorMs: number,
): number {
  if (onTrial.length === 0) return 0
  if (leaderMs === undefined) return monitorMs - watchedMs
  const newestMs = onTrial.reduce((newest, { updatedAt }) => Math.max(newest, updatedAt.getTime()), Number.NEGATIVE_INFINITY)
  // If the wall clock was set back, a task's start lies in the future. The observed time still counts.
  return monitorMs - Math.max(watchedMs, leaderMs - newestMs)
}

/**
 * True while some task's node has not yet reported watching it for a whole trial period. A gap is a time during which the node
 * could not observe the task.
 * @param excusedMs For a task without a gap, this last part of the period needs no report.
 */
export function awaitsReports(
  { onTrial }: Pick<ProgressCheck, 'onTrial'>,
  reports: NodeReports,
  monitorMs: number,
  excusedMs: number,
): boolean {
  if (monitorMs === 0) return false
  return onTrial.some((task) => {
    const periodMs = gapOf(reports, task) === undefined ? Math.max(0, monitorMs - excusedMs) : monitorMs
    return awaitsReport(reports, task, task.updatedAt.getTime(), periodMs)
  })
}

/** Names the first task whose trial waits until its node can observe it. */
export function unobservedReason(
  { onTrial }: Pick<ProgressCheck, 'onTrial'>,
  reports: NodeReports,
  monitorMs: number,
): string | undefined {
  for (const task of onTrial) {
    const gap = gapOf(reports, task)
    if (isOpen(gap) && awaitsReport(reports, task, task.updatedAt.getTime(), monitorMs))
      return unobservedText(`${task.name} on ${task.nodeName}`, gap)
  }
  return undefined
}

export function exhaustedError(service: Service, failed: Task, tail = ''): SkeinError<'ERR_SKEIN_TASKS_EXHAUSTED'> {
  const attempts = service.spec.restart?.when === 'none' ? ', which is never restarted' : ' after its restart attempts'
  const message = `${service.name}: gave up on ${failed.name}${attempts}; last: ${failed.why}${whereItRan(service, failed)}${tail}`
  return new SkeinError('ERR_SKEIN_TASKS_EXHAUSTED', message, { task: failed })
}

/** Explains why a service did not converge in time. */
export function notConvergedText(
  service: Service,
  tasks: readonly Task[],
  { running, desired, ending = [] }: Progress,
  timeoutMs: number,
  isStale: boolean,
): string {
  const newest = newestBySlot(tasks.filter(({ suspended }) => !suspended))
  const waiting =
    newest.find(waitsForData) ??
    newest.find(({ observed, finished }) => observed !== 'running' && !finished) ??
    newest.find(isFailing)
  const older = tasks.filter((task) => shouldRun(task) && !task.current && task.observed === 'running' && !task.away)
  const blocked = older.find((task) => hasReason(task, 'update-blocked'))
  const failed = lastFailure(service, tasks) ?? repeatedExit(service, tasks)
  // A prepared successor's own state does not say what keeps its predecessor from stopping.
  const held = waiting?.observed === 'ready' && older.length > 0 && failed === undefined ? service.rollout?.reason : undefined
  const isOnTrial = !isStale && service.job === undefined && desired > 0 && running === desired && ending.length === 0
  return (
    `${service.name}: ${running} of ${desired} tasks are running and up to date after ${Math.round(timeoutMs)} ms` +
    (older.length === 0 ? '' : `, with ${older.length} still on the previous version`) +
    (isStale && running === desired ? ', as one manager remembers it: no majority confirms that' : '') +
    (isOnTrial ? ', but the trial period is not over' : '') +
    (service.why === undefined ? '' : `; ${service.why}`) +
    (blocked === undefined ? '' : `; ${blocked.name} is ${blocked.why}`) +
    (waiting === undefined || isRetrying(waiting, failed) ? '' : `; ${held || waitingText(waiting)}`) +
    (failed === undefined ? '' : `; ${failureText(service, failed)}${logsHint(failed)}`) +
    (ending.length === 0 ? '' : `; ${stillRunningText(ending)}`)
  )
}

/** For example `web.3 on w1 has not ended yet (and 2 more)`. */
export function stillRunningText(ending: readonly TaskRest[]): string {
  const [first] = ending
  if (first === undefined) return 'nothing runs any more'
  const more = ending.length > 1 ? ` (and ${ending.length - 1} more)` : ''
  return `${first.name} on ${first.node} has not stopped yet${more}${first.obstacle === undefined ? '' : `: ${first.obstacle}`}`
}

/** The newest task of each slot decides what the slot shows; a slot that is to be removed is not shown. */
function newestBySlot(tasks: readonly Task[]): readonly Task[] {
  const newest = new Map<number, Task>()
  for (const task of tasks) {
    if (task.desired === 'remove') continue
    const best = newest.get(task.slot)
    // An older task may return with its node after its replacement has ended.
    if (best === undefined || isDone(task) || (task.generation > best.generation && !isDone(best))) newest.set(task.slot, task)
  }
  return [...newest.values()].sort((a, b) => a.slot - b.slot)
}

/**
 * Why the slot's previous task failed. A crashed task is replaced at once, so the slot would otherwise never show the crash.
 * @param failed The failed tasks, by slot and generation.
 */
function failureBefore({ slot, generation, specVersion, observed }: Task, failed: ReadonlyMap<string, Task>) {
  const before = taskStateRank(observed) < taskStateRank('running') ? failed.get(`${slot}.${generation - 1}`) : undefined
  return before?.specVersion === specVersion && { failure: before.why }
}

/** True if the task has the current spec and either runs on a live node or has finished for good. */
function isDone(task: Task): boolean {
  if (isFailing(task)) return false
  return task.finished || (task.current && task.observed === 'running' && task.desired === 'running' && !task.away)
}

/** True if the task is the next run of a periodic service, and the run before it has succeeded with the current spec. */
function awaitsNextRun({ spec }: Service, task: Task, tasks: readonly Task[]): boolean {
  if (task.desired !== 'ready' || !task.current || !isPeriodic(spec)) return false
  return lastSuccessIn(tasks.filter(({ slot, desired }) => slot === task.slot && desired !== 'remove'))?.current === true
}

function shouldRun({ desired }: Task): boolean {
  return taskStateRank(desired) <= taskStateRank('running')
}

/** Lists the tasks that have not ended yet. Unassigned tasks have no process and are skipped. */
function remainingTasksOf(tasks: readonly Task[]): Pick<Progress, 'ending' | 'away'> {
  const left = tasks.filter(({ node, observed }) => node !== undefined && !isTerminal(observed))
  const [ending, away] = [
    left.filter((task) => !task.away).map(toRemainingTask),
    left.filter((task) => task.away).map(toRemainingTask),
  ]
  return { ...(ending.length > 0 && { ending }), ...(away.length > 0 && { away }) }
}

function toRemainingTask({ id, name, node = '', nodeName = node, observed, desired, reason }: Task): TaskRest {
  return {
    task: id,
    name,
    node: nodeName,
    state: observed,
    ...(desired === 'running' && { isKept: true }),
    ...(reason?.code === 'node-unfit' && { obstacle: reason.detail }),
  }
}

/** A slot whose newest attempt failed and that will not be tried again. */
function hasGivenUp({ specVersion }: Service, task: Task): boolean {
  return task.exhausted && task.specVersion === specVersion && task.desired !== 'remove'
}

/** A service in a crash loop shows running tasks most of the time, so only its last failure explains the problem. */
export function lastFailure({ specVersion }: Service, tasks: readonly Task[]): Task | undefined {
  // A deploy that changes nothing also gives a failing service a new version, which inherits the restart delay.
  const delayed = new Set(
    tasks.flatMap(({ desired, slot, generation }) => (desired === 'ready' ? `${slot}.${generation - 1}` : [])),
  )
  const ofNow = tasks.filter(
    (task) => task.specVersion === specVersion || (task.current && delayed.has(`${task.slot}.${task.generation}`)),
  )
  return newestOf(ofNow.filter(({ observed }) => observed === 'failed' || observed === 'rejected'))
}

export function failureText(service: Service, task: Task): string {
  const { name, nodeName, observed, why } = task
  const advice = runsFunctions(driverOf(service.spec.task)) ? returnLoopAdvice : exitLoopAdvice
  if (observed === 'complete') return `${name} keeps exiting with code 0, and is restarted each time; ${advice}`
  const where = nodeName === undefined ? '' : ` on ${nodeName}`
  return `${name} ${observed === 'rejected' ? 'cannot start' : 'failed'}${where}: ${why}${whereItRan(service, task)}`
}

/** A process runs in its peer's directory by default, and not in that of the person who deploys it. */
export function whereItRan({ spec }: Service, task: Task): string {
  if (task.reason?.workingDir === undefined) return ''
  const isDefault = (spec.task.workingDir ?? spec.task.files) === undefined
  return workingDirNote(task, isDefault ? ", which is the peer's; set another with -w, working_dir or task.workingDir" : '')
}

/** The newest run of a replica that should keep running, if it and the run before it have soon exited with 0. */
export function repeatedExit({ spec, specVersion, job }: Service, tasks: readonly Task[]): Task | undefined {
  if (job !== undefined || (spec.restart?.when ?? 'any') !== 'any' || isPeriodic(spec)) return undefined
  // A task is created when its restart delay begins.
  const isBrief = ({ createdAt, updatedAt }: Task): boolean =>
    updatedAt.getTime() - createdAt.getTime() < (spec.restart?.delayMs ?? 0) + briefRunMs
  const completed = tasks.filter(
    (task) => task.observed === 'complete' && isBrief(task) && task.specVersion === specVersion && task.desired !== 'remove',
  )
  const runs = new Set(completed.map(({ slot, generation }) => `${slot}.${generation}`))
  return newestOf(completed.filter(({ slot, generation }) => runs.has(`${slot}.${generation - 1}`)))
}

function newestOf(tasks: readonly Task[]): Task | undefined {
  return tasks.toSorted((a, b) => a.updatedAt.getTime() - b.updatedAt.getTime()).at(-1)
}

/** A rejected task never started, so it has no logs. */
function logsHint({ id, observed }: Task): string {
  return observed === 'rejected' ? '' : ` (skein task logs ${id})`
}

/** True if the task only waits for its next attempt, so that the failure explains more than its state does. */
function isRetrying(task: Task, failed: Task | undefined): boolean {
  return failed !== undefined && (task.why === failed.why || task.observed === 'ready')
}

function waitingText(task: Task): string {
  const { name, observed, why } = task
  if (hasReason(task, 'program-exited')) return `${name} has just exited`
  if (hasReason(task, 'preparing', 'starting')) return `${name} is still ${why}`
  return taskStateRank(observed) < taskStateRank('running') ? `${name} has not started: ${why}` : `${name} is ${observed}: ${why}`
}
