/**
 * The last step of planning a service: turns the decisions about each slot into tasks to create, start, stop or remove. A slot is
 * one replica, and gets a new task for each attempt. A task that must wait, for a restart delay or for its predecessor to stop,
 * is created with the desired state `ready` and set to `running` later.
 */

import { earlier } from '../../base/clock.js'
import { isTerminal, type Task, wasDisplaced } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { fencedUntilMs, type NodeSilence } from './fencing.js'
import { runPermitOf } from './jobs/migration.js'
import { delayAfterQuarantineMs, isQuarantined } from './node-death.js'
import { TaskChanges } from './plan.js'
import { startsAtMs } from './restart.js'
import type { RolloutContext } from './rollout/context.js'
import { versionFor } from './rollout/next-version.js'
import type { ReplacementPlan } from './rollout/replacement.js'
import type { Slot, SlotOccupancy } from './slots.js'
import { isAway, isMeantToRun, mustLeave } from './task-predicates.js'
import type { SlotState } from './update.js'

export class SlotFiller {
  readonly changes = new TaskChanges()
  wakeAtMs: number | undefined
  readonly #context: RolloutContext
  readonly #silence: NodeSilence
  readonly #mayRun: (task?: Task) => boolean
  /** Tasks that stop now, after which their slots are filled again. */
  readonly #replaced: ReadonlySet<Task>
  readonly #takenOver: ReplacementPlan['takenOver']

  /** Creates a successor in each slot whose replacement has `begun`, and shuts down the `stopped` tasks. */
  constructor(context: RolloutContext, silence: NodeSilence, { begun, stopped, replaced, takenOver }: ReplacementPlan) {
    this.#context = context
    this.#silence = silence
    this.#mayRun = runPermitOf(context.view, context.service)
    this.#replaced = new Set(replaced)
    this.#takenOver = takenOver
    const desired = context.policy.order === 'start-first' ? 'running' : 'ready'
    for (const { slotState, specVersion, startsFirst } of begun)
      this.changes.create(slotState.slot.number, startsFirst ? 'running' : desired, undefined, slotState.node, specVersion)
    for (const task of stopped) this.changes.shutdown(task)
  }

  /**
   * Stops the tasks that the slot no longer needs, and creates or starts the task that it needs next. A slot is `filled` if it
   * has a live task, `empty` if its last task needs a replacement, and `ended` if the restart policy starts no other.
   */
  fill(slotState: SlotState): void {
    const { slot, occupancy } = slotState
    const { view, nowMs } = this.#context
    const takeOverVersion = this.#takenOver?.get(slot.number)
    if (takeOverVersion !== undefined) {
      for (const task of slot.tasks.filter(isMeantToRun)) this.changes.shutdown(task)
      this.#create(slotState, undefined, takeOverVersion)
      return
    }
    const keeps = occupancy.state === 'filled' && !this.#replaced.has(occupancy.task) ? occupancy.task : undefined
    this.#stopOthers(slotState, keeps)
    // During an update this may be an earlier version. Undefined if no version may start.
    const specVersion = versionFor(this.#context, slot)
    if (occupancy.state === 'ended' || specVersion === undefined) return
    if (occupancy.state === 'empty' && occupancy.createAfterMs !== undefined) {
      this.wakeAtMs = earlier(this.wakeAtMs, occupancy.createAfterMs)
    } else if (keeps === undefined) {
      this.#create(slotState, occupancy.state === 'empty' ? occupancy.startAfterMs : undefined, specVersion)
    } else if (keeps.desired === 'ready') {
      // Ignore a delay from an earlier spec version. A user who updates or restarts the service expects an attempt now.
      const startAfterMs = keeps.specVersion === specVersion ? keeps.startAfterMs : undefined
      const releasedMs = startAfterMs === undefined ? undefined : startAfterQuarantine(view, slot, keeps, nowMs)
      if (releasedMs !== undefined) {
        this.changes.shutdown(keeps)
        this.#create(slotState, releasedMs, specVersion)
        return
      }
      const predecessors = slot.tasks.filter(({ generation }) => generation < keeps.generation)
      const delayedUntilMs = hasOvercomeRejection(view, keeps, predecessors.at(-1)) ? undefined : startAfterMs
      if (this.#mayStart(predecessors, delayedUntilMs, keeps.createdAtMs) && this.#mayRun(keeps)) this.changes.run(keeps)
    }
  }

  #create({ slot, node }: SlotState, startAfterMs: number | undefined, specVersion: number): void {
    const desired = this.#mayStart(slot.tasks, startAfterMs, this.#context.nowMs) && this.#mayRun() ? 'running' : 'ready'
    this.changes.create(slot.number, desired, startAfterMs, node, specVersion)
  }

  #stopOthers({ slot, occupancy, successor }: SlotState, keeps: Task | undefined): void {
    const { view, freshness, trial } = this.#context
    const isWanted = (task: Task): boolean =>
      (freshness.isCurrent(task) && !trial?.left?.has(slot.number)) || task.specVersion === versionFor(this.#context, slot)
    const stays = occupancy.state === 'ended' ? occupancy.last : keeps
    for (const task of slot.tasks) {
      if (task === keeps || task === successor || !isMeantToRun(task)) continue
      if (stays !== undefined && task.generation > stays.generation) this.#abandon(task, stays)
      else if (!(isAway(view, task) && mayComeBack(occupancy, task) && isWanted(task))) this.changes.shutdown(task)
    }
  }

  /**
   * A successor from an update or a failed move stays in the slot's history, for its logs. Any other replacement has merely
   * become unnecessary, for example because the original task's node has returned, and is removed.
   */
  #abandon(task: Task, stays: Task): void {
    const { view, service } = this.#context
    const isOfUpdate = service.rollout !== undefined && task.node !== undefined && task.specVersion !== stays.specVersion
    if (isOfUpdate || (isTerminal(task.observed) && mustLeave(view, stays))) this.changes.shutdown(task)
    else this.changes.remove(task)
  }

  /**
   * True once the delay is over and the predecessors have stopped, or the wait for them has timed out. One that must never run
   * twice (self-fencing) must certainly have stopped. If the answer is no, the planner is woken when it may change.
   */
  #mayStart(predecessors: readonly Task[], startAfterMs: number | undefined, createdAtMs: number): boolean {
    if (predecessors.length === 0 && startAfterMs === undefined) return true
    const { view, nowMs } = this.#context
    const atMs = Math.max(
      startsAtMs(view, predecessors, startAfterMs, createdAtMs),
      fencedUntilMs(view, predecessors, this.#silence, nowMs),
    )
    if (atMs > nowMs) this.wakeAtMs = earlier(this.wakeAtMs, atMs)
    return atMs <= nowMs
  }
}

/**
 * The delay after a rejection only spaces out the attempts to prepare a task. Once one succeeds, for example by pulling the
 * image, the task starts at once.
 */
function hasOvercomeRejection(view: StoreView, task: Task, before: Task | undefined): boolean {
  if (task.observed !== 'ready' || before?.observed !== 'rejected' || wasDisplaced(before)) return false
  const restart = view.spec(task.service, task.specVersion)?.restart
  return restart !== undefined && !isQuarantined(task, restart)
}

/**
 * Returns an earlier start time for a quarantined task (one that is suspected of crashing its nodes), if the quarantine can end.
 * A task's start time cannot be changed, so the caller replaces the task.
 */
export function startAfterQuarantine(view: StoreView, slot: Slot, task: Task, nowMs: number): number | undefined {
  const restart = view.spec(task.service, task.specVersion)?.restart
  const delayMs = restart && delayAfterQuarantineMs(view, slot.tasks, task, restart)
  return delayMs === undefined || nowMs + delayMs >= (task.startAfterMs ?? 0) ? undefined : nowMs + delayMs
}

/**
 * A task on a down node keeps its desired state until a replacement runs or the slot is finished.
 * If no replacement is allowed, the task keeps that state indefinitely.
 */
function mayComeBack(occupancy: SlotOccupancy, task: Task): boolean {
  if (occupancy.state === 'ended') return occupancy.last === task || occupancy.decision.kind === 'exhausted'
  return occupancy.state === 'empty' || (occupancy.state === 'filled' && occupancy.task.observed !== 'running')
}
