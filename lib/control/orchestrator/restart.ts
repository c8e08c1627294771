/**
 * The restart policy decides whether a slot (replica) gets another task, and when that task may start. History and deadlines are
 * read from the stored tasks, so a new leader continues where the old leader stopped.
 * Source: SwarmKit's restart supervisor. Unlike in SwarmKit, losing a node costs no delay and no attempt.
 */

import { meetsConstraints } from '../../model/spec/constraints.js'
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { awaitedUntilMs } from '../../model/tasks/outliving.js'
import { endedByNodeDeathOrStop, endedByOwnFault, isTerminal, type Task, wasDisplaced } from '../../model/tasks/task.js'
import { defaultDrainMs, envPortOf, isReachable } from '../../model/traffic/port.js'
import type { StoreView } from '../../protocol/store/view.js'
import { nodeIsLost } from '../../scheduler/index.js'
import { drainsOutsideSlot } from './draining.js'
import { nextNode } from './elsewhere.js'
import { delayAfterDeathsMs } from './node-death.js'
import { isSameProgram } from './program.js'
import { restartDelayMs } from './restart-delay.js'
import { endedByItself, isOver, nodeIsGone } from './task-predicates.js'

export type RestartDecision =
  /** The next task is not even created before `createAfterMs`. */
  | { readonly again: true; readonly startAfterMs: number | undefined; readonly createAfterMs?: number }
  /** `finished`: the task completed. `exhausted`: the restart policy allows no more attempts. */
  | { readonly again: false; readonly kind: 'finished' | 'exhausted'; readonly reason: string }

/** Decides what follows `last`, given that the slot has no other live, started task. `tasks` is the whole slot, oldest first. */
export function restartDecisionAfter(
  view: StoreView,
  tasks: readonly Task[],
  last: Task,
  service: Service,
  spec: ResolvedServiceSpec,
  nowMs: number,
): RestartDecision {
  const { restart } = spec
  const { specVersion } = service
  if (last.observed === 'complete' && restart.when !== 'any' && isSameProgram(view, service, spec, last.specVersion)) {
    return { again: false, kind: 'finished', reason: 'it completed' }
  }
  // A new spec version always gets an attempt, however the old task ended.
  if (last.specVersion !== specVersion && !survivedSpecChange(view, last, service, spec))
    return { again: true, startAfterMs: undefined }
  // A container keeps running while skein restarts on its node, so wait for the node before replacing the task.
  const awaitedMs = awaitedUntilMs(last, spec.task, view.node(last.node ?? ''))
  if (awaitedMs !== undefined && awaitedMs > nowMs) return { again: true, startAfterMs: undefined, createAfterMs: awaitedMs }
  if (wasMoved(last)) return { again: true, startAfterMs: startAfterMove(view, tasks, last, restart, nowMs) }
  if (wasStopped(service, last)) return { again: true, startAfterMs: undefined }
  // A rejected task tries every other suitable node before the policy may give up. Undefined means that there is none to try.
  const next = nextNode(view, service, spec, last)
  if (next === 'now') return { again: true, startAfterMs: pendingStartMs(last, nowMs) }
  if (next === undefined) {
    const reason = exhaustionReason(tasks, last, service, restart)
    if (reason !== undefined) return { again: false, kind: 'exhausted', reason }
  }
  if (nodeIsLost(view, last)) return { again: true, startAfterMs: pendingStartMs(last, nowMs) }
  // A task can end during its delay, for example if its command is missing. Creating the next task at once would be a busy loop.
  const createAfterMs = pendingStartMs(last, nowMs)
  const startAfterMs = last.observedAtMs + restartDelayMs(tasks, last, restart)
  return { again: true, startAfterMs, ...(createAfterMs !== undefined && { createAfterMs }) }
}

/**
 * True if a drain, a label change or the exit of its peer took the task off its node. That is not a failure, so the restart
 * policy never gives up because of it. A task that stopped itself after losing contact (self-fencing) does not count as moved,
 * and gets the restart delay.
 */
function wasMoved(last: Task): boolean {
  return !isTerminal(last.observed) || wasDisplaced(last) || endedByNodeDeathOrStop(last)
}

/** True if the task was shut down before its service was last started. */
function wasStopped({ startedAtMs }: Service, { desired, observed, createdAtMs }: Task): boolean {
  return desired === 'shutdown' && observed === 'shutdown' && startedAtMs !== undefined && createdAtMs <= startedAtMs
}

/** A moved task starts at once, unless it was still in a delay or is suspected of killing its nodes. */
function startAfterMove(
  view: StoreView,
  tasks: readonly Task[],
  last: Task,
  restart: ResolvedServiceSpec['restart'],
  nowMs: number,
): number | undefined {
  const waitMs = delayAfterDeathsMs(view, tasks, last, restart)
  return waitMs === undefined ? pendingStartMs(last, nowMs) : nowMs + waitMs
}

/** Why the restart policy allows no further attempt, or undefined if it allows one. */
function exhaustionReason(
  tasks: readonly Task[],
  last: Task,
  service: Service,
  { when, attemptsMax, windowMs }: ResolvedServiceSpec['restart'],
): string | undefined {
  if (!countsAsAttempt(tasks, last)) return undefined
  if (when === 'none') return "restart policy 'none'"
  if (attemptsMax === 0) return undefined
  const used = attemptsBefore(tasks, last, service, windowMs)
  if (used < attemptsMax) return undefined
  // `used` can exceed the limit, because a rejected task is tried once on every node.
  return used === attemptsMax
    ? `${used} of ${attemptsMax} restarts used up`
    : `${used} restarts used up, and no other node is left to try`
}

/**
 * True if the task kept running through a spec change that did not affect it. The new restart policy then applies to the task.
 */
function survivedSpecChange(view: StoreView, last: Task, service: Service, spec: ResolvedServiceSpec): boolean {
  if (!isSameProgram(view, service, spec, last.specVersion)) return false
  if (isTerminal(last.observed) && !(endedSince(service, last) && endedByItself(last))) return false
  const node = last.node === undefined ? undefined : view.node(last.node)
  const { constraints, maxPerNode } = spec.placement
  const before = view.spec(last.service, last.specVersion)?.placement.maxPerNode
  return node !== undefined && before === maxPerNode && meetsConstraints(node, constraints)
}

/**
 * True if the task ended after the last change to its service. Comparing versions is not enough, because a plan made before the
 * change and applied after it may have raised the task's version.
 */
function endedSince({ version, updatedAtMs }: Service, task: Task): boolean {
  return task.version > version && task.observedAtMs >= updatedAtMs
}

/**
 * The task's start time, if still in the future. Its replacement inherits that time, so losing a node does not skip a delay. A
 * task that was started early, because a failing pull finally succeeded, has no delay left.
 */
function pendingStartMs({ desired, startAfterMs }: Task, nowMs: number): number | undefined {
  return desired !== 'running' && startAfterMs !== undefined && startAfterMs > nowMs ? startAfterMs : undefined
}

/**
 * True if the task ended by itself and so counts against `attemptsMax`. False if it was stopped or displaced, or if its node
 * reported the end only after the task had been replaced.
 */
export function countsAsAttempt(tasks: readonly Task[], task: Task): boolean {
  if (!endedByOwnFault(task)) return false
  const next = tasks.find((other) => other.generation > task.generation && other.desired !== 'remove')
  return next === undefined || next.createdAtMs >= task.observedAtMs
}

/** Counts this spec version's attempts before `last` that ended within `windowMs` of it. A window of 0 counts all. */
function attemptsBefore(tasks: readonly Task[], last: Task, { specVersion }: Service, windowMs: number): number {
  // `last` was already running when this version began, so it is the version's first attempt.
  if (last.specVersion !== specVersion) return 0
  return tasks.filter(
    (task, index) =>
      task.generation < last.generation &&
      (task.specVersion === specVersion || isRestartOf(specVersion, tasks[index + 1])) &&
      (windowMs === 0 || last.observedAtMs - task.observedAtMs < windowMs) &&
      countsAsAttempt(tasks, task),
  ).length
}

/** True if `next` is a restart under this version. A restart has a delay, whereas a replacement caused by the update has none. */
function isRestartOf(specVersion: number, next: Task | undefined): boolean {
  return next?.specVersion === specVersion && next.startAfterMs !== undefined
}

/** The minimum timeout for a predecessor to stop. Source: SwarmKit's defaultOldTaskTimeout. */
const predecessorWaitMs = 60_000
/** Time allowed for killing a predecessor after its stop grace period. */
const killTimeMs = 5_000
/** A task without open connections exits within this time. Waiting for that keeps an ordinary update's extra tasks within its parallelism. */
const promptStopMs = 1_000

/**
 * The leader time at which a task may start, or -Infinity for at once. A task waits for its delay and for its predecessors to
 * stop. The wait for a predecessor ends after a minute or its stop grace period, whichever is longer, or when its node is gone.
 * A predecessor that drains outside its slot is awaited only for `promptStopMs`.
 * @param createdAtMs When the task was created, or now for a task about to be created.
 */
export function startsAtMs(
  view: StoreView,
  predecessors: readonly Task[],
  startAfterMs: number | undefined,
  createdAtMs: number,
): number {
  let at = startAfterMs ?? Number.NEGATIVE_INFINITY
  for (const task of predecessors) {
    const endMs = stoppedByMs(view, task, createdAtMs)
    if (endMs > at) at = Math.max(at, drainsOutsideSlot(view, task) ? (task.stopAtMs ?? createdAtMs) + promptStopMs : endMs)
  }
  return at
}

/** The leader time at which a wait for this task's end, begun at `sinceMs`, times out. -Infinity if there is nothing to wait for. */
export function stoppedByMs(view: StoreView, task: Task, sinceMs: number): number {
  // An unplaced predecessor is about to be shut down and will never run.
  if (isOver(task) || nodeIsGone(view, task) || task.node === undefined) return Number.NEGATIVE_INFINITY
  const template = view.spec(task.service, task.specVersion)?.task
  // A worker waits for the default time if the service is not in its catalog.
  const drainMs = Math.max(defaultDrainMs, view.service(task.service)?.spec.drainMs ?? 0)
  const isDrained = template !== undefined && (isReachable(template) || envPortOf(template) !== undefined)
  const stopMs = (template?.stopGraceMs ?? 0) + (isDrained ? drainMs : 0)
  return Math.max(sinceMs, task.stopAtMs ?? 0) + Math.max(predecessorWaitMs, stopMs + killTimeMs)
}
