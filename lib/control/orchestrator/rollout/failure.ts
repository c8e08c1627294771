/** Decides whether a rollout's new version has failed in a slot (one replica), by crashing or by missing its deadline. */

import { waitsForData } from '../../../model/data/volume.js'
import { gapOf } from '../../../model/tasks/reports.js'
import type { Rollout } from '../../../model/tasks/rollout.js'
import { isPeriodic, keptRunning } from '../../../model/tasks/short-runs.js'
import { endedByNodeDeathOrStop, endedByOwnFault, type Task } from '../../../model/tasks/task.js'
import { taskFailureText, taskReason, taskText } from '../../../model/tasks/task-status.js'
import { networkOutageEndMs } from '../../../protocol/store/resources/routed/tunnels.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { nextNode } from '../elsewhere.js'
import { delayAfterDeathsMs } from '../node-death.js'
import type { Slot } from '../slots.js'
import { endedByItself, isMeantToRun } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import type { RolloutContext } from './context.js'
import { timeToHealthMs } from './policy.js'

export interface RolloutFailure {
  readonly reason: string
  readonly task?: Task | undefined
}

/** A task fails if it reports nothing for this long before its start. A pull reports its progress, and has its own deadline. */
export const silentPreparingMs = 10 * 60_000

/**
 * A task of the rollout that has ended by its own fault. The plan that reports the task also marks it as replaced, so every
 * leader counts it exactly once. Restarts count too, and so does a crash after `monitorMs`.
 */
export function crashIn(context: RolloutContext, rollout: Rollout, slot: Slot): RolloutFailure | undefined {
  for (const task of slot.tasks) {
    if (task.specVersion < rollout.specVersion || !isMeantToRun(task)) continue
    const detail = faultOf(context, rollout, slot, task)
    if (detail !== undefined) return { task, reason: `${nameOf(context, task)} ${detail}` }
  }
  return undefined
}

/** Why the task counts as a failure of the new version, or undefined if it does not. */
function faultOf(context: RolloutContext, rollout: Rollout, slot: Slot, task: Task): string | undefined {
  const { view, service, spec, port } = context
  const attempts = slot.tasks.filter(
    (each, at) => each.specVersion >= rollout.specVersion && !metSameOutage(each, slot.tasks[at - 1]),
  )
  if (attempts.includes(task) && delayAfterDeathsMs(view, attempts, task, spec.restart) !== undefined)
    return 'seems to kill the nodes that run it'
  if (!endedByOwnFault(task)) return undefined
  // A task that was cut off from the others says nothing about its version. If the version is broken, the next task fails too.
  // Without a next task, the slot would stay down and the rollout would go on to the others.
  const isRetried = task.observed === 'failed' && spec.restart.when !== 'none' && spec.restart.attemptsMax === 0
  if (isRetried && task.createdAtMs < networkOutageEndMs(view, task)) return undefined
  if (task.observed === 'failed') return `failed: ${taskFailureText(task)}`
  // An exit with code 0 is a failure if the version has yet to accept a connection (`port`), or if the service is meant to keep
  // running.
  const mustRunOn = port !== undefined || (spec.restart.when === 'any' && !isRepeating(context, rollout, slot))
  // A periodic task whose first run was interrupted cannot be told from a server.
  const advice = isPeriodic(service.spec) ? '; if it is meant to exit, deploy it with a different restart delay' : ''
  if (task.observed === 'complete') return mustRunOn ? `ended instead of running on: ${taskText(task)}${advice}` : undefined
  return nextNode(view, service, spec, task) === 'now'
    ? undefined
    : `was rejected, and no other node can run it: ${taskText(task)}`
}

/** An engine that has just gone down also rejects the immediate retry. That is no second death. Later retries have a delay. */
function metSameOutage({ observed, startAfterMs, node }: Task, before: Task | undefined): boolean {
  return (
    observed === 'rejected' &&
    startAfterMs === undefined &&
    before !== undefined &&
    before.node === node &&
    endedByNodeDeathOrStop(before)
  )
}

/**
 * True if the service relies on restarts to repeat its task: earlier versions completed in this slot too, or it is periodic. If an
 * earlier task kept running under the same restart delay, the service is a server, and its new version must not exit.
 */
export function isRepeating({ view, service, spec }: RolloutContext, { specVersion }: Rollout, { tasks }: Slot): boolean {
  const earlier = tasks.filter((task) => task.specVersion < specVersion)
  const completed = earlier.filter(({ observed }) => observed === 'complete')
  const wasServer = earlier.some(
    (task) => keptRunning(task) && view.spec(service.id, task.specVersion)?.restart.delayMs === spec.restart.delayMs,
  )
  if (!wasServer) return completed.length > 0 || isPeriodic(service.spec)
  // An update that was rolled back for its exit must not excuse its own repetition.
  const failed = (service.kept ?? []).flatMap((version) => (version.verdict === 'failed' ? version.specVersion : []))
  return completed.some((task) => !failed.includes(task.specVersion))
}

/**
 * When the slot's newest task must have made progress. Undefined if the task waits for the leader, its data or its routed network, or
 * if its node is unresponsive.
 */
export function deadlineOf({ view, policy, reports }: RolloutContext, rollout: Rollout, task: Task): number | undefined {
  if (task.node === undefined || view.node(task.node)?.state !== 'ready') return undefined
  if (task.observed === task.desired || waitsForData(task)) return undefined
  const allowedMs =
    task.observed === 'starting' ? timeToHealthMs(policy, task) : Math.max(policy.progressDeadlineMs, silentPreparingMs)
  const sinceMs = task.observed === 'ready' ? releasedAtMs(view, task) : task.observedAtMs
  // The time starts again after a pause, a gap in which the node could not observe the task, or a network outage.
  const fromMs = Math.max(sinceMs, rollout.phaseAtMs, gapOf(reports, task)?.untilMs ?? 0, networkOutageEndMs(view, task))
  return Number.isFinite(fromMs) ? fromMs + allowedMs : undefined
}

/**
 * When the task was allowed to start. Time that it spent waiting for its predecessor to stop does not count towards its deadline.
 */
function releasedAtMs(view: StoreView, { service, slot }: Task): number {
  return Math.max(...Array.from(view.tasksOfSlot(service, slot), (each) => Math.max(each.observedAtMs, each.stopAtMs ?? 0)))
}

export function missedDeadline(context: RolloutContext, task: Task): RolloutFailure {
  const key = context.service.rollout?.rollback === undefined ? 'update' : 'rollback'
  const limit = `within ${timeToHealthMs(context.policy, task) / 1000} s (${key}.progressDeadlineMs)`
  const own = taskReason(task)
  if (own.code === 'not-ready') return { task, reason: `${nameOf(context, task)} was not ready ${limit}: ${own.detail}` }
  if (own.code === 'start-delayed') return { task, reason: `${nameOf(context, task)} did not start ${limit}: ${own.detail}` }
  const detail =
    task.observed === 'starting'
      ? `did not get healthy ${limit}`
      : `has made no progress since it was ${task.observed}: ${taskText(task)}`
  return { task, reason: `${nameOf(context, task)} ${detail}` }
}

/** The time before which a slot gets no further successor of this version, because the last successor has just failed. */
export function retryAtMs({ view, service, spec }: RolloutContext, { slot, occupancy }: SlotState, specVersion: number): number {
  const last = slot.tasks.at(-1)
  const hasFailed = occupancy.state === 'filled' && last?.specVersion === specVersion && endedByItself(last)
  if (!hasFailed || nextNode(view, service, spec, last) === 'now') return Number.NEGATIVE_INFINITY
  // Without a minimum, a restart delay of 0 would make this a busy loop.
  return last.observedAtMs + Math.max(1_000, spec.restart.delayMs)
}

export function nameOf(
  { view, spec }: Pick<RolloutContext, 'view' | 'spec'>,
  { slot, node }: Pick<Task, 'slot' | 'node'>,
): string {
  return `${spec.name}.${slot} on ${view.node(node ?? '')?.name ?? 'a removed node'}`
}
