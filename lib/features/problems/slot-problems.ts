/**
 * Classifies why a service's slots have no working task, for the problems in `skein status`. A slot is one replica, such as
 * `web.2`, and each of its tasks is one attempt to run it. Of the steady slots, only a few with earlier attempts are read. Pure.
 */

import type { ProblemContext } from '../../control/manager/problem-context.js'
import { isCurrent, isSuspended, slotEnd } from '../../control/orchestrator/index.js'
import { waitsForData } from '../../model/data/volume.js'
import { isFailing } from '../../model/spec/health.js'
import type { Service } from '../../model/spec/service.js'
import {
  endedWithNode,
  isTerminal,
  ranAtMostMs,
  settledMs,
  type Task,
  taskStateRank,
  wasDisplaced,
} from '../../model/tasks/task.js'
import { hasReason } from '../../model/tasks/task-status.js'
import { runsMigration } from '../../protocol/store/resources/service/migrations.js'
import { volumeOwnersOfTask } from '../../protocol/store/resources/volume/queries.js'

/**
 * The most informative kind comes first. `exhausted`: the task is not restarted any more. `data`: it waits for its volume.
 * `looping`: it runs now, but its last attempts have crashed. `node`: a node is the cause.
 */
export const slotProblemKinds = ['exhausted', 'failing', 'data', 'unhealthy', 'looping', 'pending', 'node', 'starting'] as const

export interface SlotProblem {
  readonly kind: (typeof slotProblemKinds)[number]
  /** The attempt that shows the reason. */
  readonly task: Task
  readonly sinceMs?: number
  /** For the kind `node`. */
  readonly node?: string
  /** Its last attempts have crashed, whether or not one runs at this moment. */
  readonly isLoop?: boolean
  /** For a crash loop: the current task has outlived its predecessor, but has not run long enough to count as recovered. */
  readonly isOnTrial?: boolean
  /** For repeated crashes: how long a task must run to outlive them. */
  readonly relapseMs?: number
}

/** Limits the slots that one check reads, at 2 µs each. Each service gets an equal share of `all`, between `least` and `most`. */
export const slotsRead = { all: 10_000, least: 20, most: 1_000 } as const
/** Crashes further apart than this do not count as a crash loop. */
const loopMs = 600_000
/**
 * A task in a crash loop may have recovered once it has run for twice as long as its last attempt, plus this time. With
 * `settledMs` in place of this time, it counts as recovered.
 */
const outlivedMs = 10_000
/** A task that exits with 0 is assumed to repeat on purpose if it ran, or its restart is delayed, for at least this long. */
const repeatMs = 10_000

export function slotLimitPerService({ view }: ProblemContext): number {
  const unsettled = [...view.services()].filter(({ id }) => view.taskCounts(id).unsteady.size > slotsRead.least).length
  return Math.max(slotsRead.least, Math.min(slotsRead.most, slotsRead.all / Math.max(1, unsettled)))
}

/**
 * Slots with a recent failure are read first, so that a mass start hides none.
 * @param hasProblem Whether a node has a problem of its own.
 */
export function slotProblemsOf(
  context: ProblemContext,
  service: Service,
  slotsMax: number,
  hasProblem: (node: string) => boolean,
) {
  const { failures, unsteady, histories } = context.view.taskCounts(service.id)
  const slots = new Set<number>()
  for (const { slot, observedAtMs } of failures)
    if (context.nowMs - observedAtMs < loopMs && slots.add(slot).size >= slotsMax) break
  for (const slot of unsteady) if (slots.add(slot).size >= 2 * slotsMax) break
  const classify = (slot: number) => classifySlot(context, service, slot, hasProblem)
  const found = new Map(Array.from(slots, (slot) => [slot, classify(slot)]))
  // A task that exits with 0 is not among the failures, and its slot is steady whenever the next one runs.
  const restarted = [...histories].filter(([ended]) => ended > 1).sort(([a], [b]) => b - a)
  const sample = restarted.values().flatMap(([, each]) => each.unordered)
  let healthy = 0
  for (const slot of sample.take(slotsMax)) {
    if (!found.has(slot)) found.set(slot, classify(slot))
    // Only healthy slots end the sample early, because the severity depends on whether all slots loop.
    if (found.get(slot) === undefined && ++healthy >= slotsRead.least) break
  }
  const all = [...found].sort(([a], [b]) => a - b).map(([, each]) => each)
  return {
    slotProblems: all.filter((each) => typeof each === 'object'),
    finished: all.filter((each) => each === 'finished').length,
  }
}

/** Returns `finished` for a slot that has ended on purpose, and undefined for one with nothing to report. */
function classifySlot(
  { view, nowMs }: ProblemContext,
  service: Service,
  slot: number,
  hasProblem: (node: string) => boolean,
): SlotProblem | 'finished' | undefined {
  const tasks = [...view.tasksOfSlot(service.id, slot)]
  const live = tasks.filter(
    ({ observed, desired }) => !isTerminal(observed) && taskStateRank(desired) <= taskStateRank('running'),
  )
  const task = live.find(({ observed }) => observed === 'running') ?? live.at(-1) ?? tasks.at(-1)
  if (task === undefined || task.desired === 'remove' || isSuspended(view, task)) return undefined
  const isLive = live.length > 0
  // A task's generation numbers the attempts of its slot.
  const earlier = tasks.filter(({ generation }) => generation < task.generation || (!isLive && generation === task.generation))
  // The latest unbroken series of crashes. A crash of an outdated version ends it.
  const crashes = earlier.slice(
    earlier.findLastIndex(
      (each) => !hasCrashed(each, service) || (each.specVersion !== task.specVersion && !isCurrent(view, each)),
    ) + 1,
  )
  const [first, last] = [crashes[0], crashes.at(-1)]
  const isRepeated =
    last !== undefined && crashes.filter(({ observed }) => observed !== 'rejected').length > 1 && ranAtMostMs(last) < loopMs
  const relapseMs = isRepeated ? 2 * ranAtMostMs(last) : 0
  // A server that recycles itself, for example after a number of requests, serves between its exits.
  const isLoop = isRepeated && !(last.observed === 'complete' && ranAtMostMs(last) >= settledMs)
  if (isLive && task.observed === 'running') {
    if (hasProblem(task.node ?? '')) return undefined
    const beyondMs = nowMs - task.observedAtMs - relapseMs
    const isLooping = isLoop && beyondMs <= settledMs && nowMs - last.observedAtMs < loopMs
    // Between a program's exit and the end of its task, a loop is still a loop.
    if (isFailing(task) && !(isLooping && hasReason(task, 'program-exited'))) return { kind: 'unhealthy', task }
    if (!isLooping) return undefined
    const loop = { kind: 'looping', task: last, sinceMs: (first ?? last).observedAtMs, isLoop } as const
    return beyondMs > outlivedMs ? { ...loop, isOnTrial: true } : { ...loop, relapseMs }
  }
  const end = isLive ? undefined : slotEnd(view, service.id, slot)
  if (end?.kind === 'finished') return 'finished'
  if (end !== undefined) return { kind: 'exhausted', task: end.task, sinceMs: (first ?? end.task).observedAtMs }
  const sinceMs = isLive ? task.createdAtMs : task.observedAtMs
  const owners = task.node === undefined || !isLive ? volumeOwnersOfTask(view, task).map(({ node }) => node) : []
  const node = [task.node, earlier.at(-1)?.node, ...owners].find((each) => each !== undefined && hasProblem(each))
  if (node !== undefined) return { kind: 'node', task, node, sinceMs }
  if (waitsForData(task)) return { kind: 'data', task, sinceMs }
  // The desired state `ready` means that the replacement is waiting for its restart. A migration has it until it is prepared.
  const awaitsRestart = task.desired === 'ready' && (task.startAfterMs !== undefined || !runsMigration(view, task))
  if (first !== undefined && last !== undefined && (task.observed !== 'pending' || awaitsRestart))
    return { kind: 'failing', task: last, sinceMs: first.observedAtMs, relapseMs, isLoop }
  // A task that completes and is restarted repeats on purpose.
  if (earlier.at(-1)?.observed === 'complete' && awaitsRestart) return 'finished'
  return { kind: task.observed === 'pending' ? 'pending' : 'starting', task, sinceMs }
}

/** True if an attempt ended through its own fault. A server has no reason to exit, even with 0. */
export function hasCrashed(attempt: Task, { spec }: Service): boolean {
  if (wasDisplaced(attempt) || endedWithNode(attempt)) return false
  if (attempt.observed !== 'complete') return attempt.observed === 'failed' || attempt.observed === 'rejected'
  if (spec.mode?.job !== undefined) return false
  return isServer(spec) || Math.max(ranAtMostMs(attempt), spec.restart?.delayMs ?? 0) < repeatMs
}

export function isServer({ ports = [], routes = [] }: Service['spec']): boolean {
  return ports.length + routes.length > 0
}
