/**
 * Plans the tasks of a job's current run (one execution). Each required completion is a slot. At most `parallel` slots are active
 * at once, each until it succeeds or runs out of attempts. Waiting slots have not begun this run, but may still have tasks of an
 * earlier one. A slot is `filled` if it has a live task, and `empty` if its last task needs a retry.
 */

import { earlier } from '../../../base/clock.js'
import type { Service } from '../../../model/spec/service.js'
import { isSkipped } from '../../../model/tasks/short-runs.js'
import type { Task } from '../../../model/tasks/task.js'
import type { StoreView } from '../../../protocol/store/view.js'
import { fencedUntilMs, type NodeSilence } from '../fencing.js'
import { startAfterQuarantine } from '../fill.js'
import { emptyStep, inSteps, type PlanStep, TaskChanges } from '../plan.js'
import { startsAtMs } from '../restart.js'
import { startGateOf } from '../start-conditions.js'
import { isAway, isMeantToRun, isOver, nodeIsGone } from '../task-predicates.js'
import type { SlotState } from '../update.js'
import { runningMigrationOf, runPermitOf } from './migration.js'
import { nextSlots, readRun, type ServiceRun, settledRunOf } from './run.js'

/** Yields empty steps so that the caller can pause a long plan. The last step carries all operations. */
export function* planJob(view: StoreView, job: Service, nowMs: number, silence: NodeSilence): Generator<PlanStep, void> {
  // The run has succeeded, and nothing has changed since.
  if (settledRunOf(view, job) !== undefined) return yield emptyStep
  const changes = new TaskChanges()
  const run = yield* readRun(view, job, nowMs)
  if (run === undefined || run.overdue !== undefined) {
    // The run has reached its deadline, or the job got its schedule during a run.
    for (const task of view.tasksOfService(job.id)) if (isMeantToRun(task)) changes.shutdown(task)
    return yield { ops: changes.ops(job.id, job.specVersion), wakeAtMs: undefined }
  }
  for (const task of run.surplus) changes.remove(task)
  yield* inSteps([...run.succeeded, ...run.failed], (last) => closeSlot(view, last, changes))
  // Discard the plan if the job was changed or removed meanwhile. That change triggers another pass.
  if (view.service(job.id) !== job) return
  // An earlier version's migration that has started may finish, until its own deadline.
  const migration = runningMigrationOf(view, job, run.spec)
  const spared = migration !== undefined && nowMs < (migration.untilMs ?? Infinity) ? migration : undefined
  for (const { slot } of run.waiting)
    for (const task of slot.tasks) if (isMeantToRun(task) && !spared?.tasks.has(task)) changes.shutdown(task)
  let wakeAtMs = spared?.untilMs
  const mayRun = runPermitOf(view, job)
  for (const slotState of run.active) stopReplaced(view, slotState, changes)
  for (const slotState of [...(job.starting ? [] : run.active), ...slotsToStart(view, run)]) {
    wakeAtMs = earlier(wakeAtMs, advance(view, slotState, changes, nowMs, silence, mayRun))
  }
  yield { ops: changes.ops(job.id, run.service.specVersion), wakeAtMs }
}

/** The slots that begin with this plan. Two runs never overlap, so the tasks of an earlier run must end first. */
function slotsToStart(view: StoreView, run: ServiceRun): readonly SlotState[] {
  const slotStates = nextSlots(run)
  const mayStillRun = (task: Task): boolean => task.node !== undefined && !isOver(task) && !nodeIsGone(view, task)
  if (slotStates.length === 0 || isSkipped(run.service) || run.waiting.some(({ slot }) => slot.tasks.some(mayStillRun))) return []
  // Wait for the job's dependencies.
  if (startGateOf(view, run.service, run.spec).state !== 'open') return []
  return slotStates.map((slotState) =>
    slotState.occupancy.state === 'filled' ? { ...slotState, occupancy: { state: 'vacant' } } : slotState,
  )
}

/** A replacement is dropped if the original task turns out to have finished while its node was unreachable. */
function closeSlot(view: StoreView, last: Task, changes: TaskChanges): void {
  for (const task of view.tasksOfSlot(last.service, last.slot)) {
    if (!isMeantToRun(task)) continue
    if (task.generation > last.generation) changes.remove(task)
    else changes.shutdown(task)
  }
}

/** A task on a down node may still finish the work, so it is stopped only once its replacement runs. */
function stopReplaced(view: StoreView, { slot, occupancy }: SlotState, changes: TaskChanges): void {
  const present = occupancy.state === 'filled' ? occupancy.task : undefined
  for (const task of slot.tasks) {
    if (task === present || !isMeantToRun(task)) continue
    if (present !== undefined && task.generation > present.generation) changes.remove(task)
    else if (!isAway(view, task) || present?.observed === 'running') changes.shutdown(task)
  }
}

/** Creates or starts the slot's task. Returns when to check again. */
function advance(
  view: StoreView,
  slotState: SlotState,
  changes: TaskChanges,
  nowMs: number,
  silence: NodeSilence,
  mayRun: (task?: Task) => boolean,
): number | undefined {
  const { slot, occupancy, node } = slotState
  const waiting = occupancy.state === 'filled' ? occupancy.task : undefined
  const retry = occupancy.state === 'empty' ? occupancy : undefined
  if (waiting?.desired === 'running') return undefined
  if (retry?.createAfterMs !== undefined) return retry.createAfterMs
  // A task that is suspected of crashing its nodes has a long delay (quarantine). If that can end early, the task is replaced.
  const releasedMs = waiting && startAfterQuarantine(view, slot, waiting, nowMs)
  if (waiting !== undefined && releasedMs !== undefined) changes.shutdown(waiting)
  const present = releasedMs === undefined ? waiting : undefined
  const others = slot.tasks.filter((task) => task !== present)
  const startAfterMs = releasedMs ?? (present ?? retry)?.startAfterMs
  // Wait for the restart delay, and until the slot's earlier tasks have stopped.
  const startMs = Math.max(
    startsAtMs(view, others, startAfterMs, present?.createdAtMs ?? nowMs),
    fencedUntilMs(view, others, silence, nowMs),
  )
  const isDue = startMs <= nowMs
  const runs = isDue && mayRun(present)
  if (present === undefined) changes.create(slot.number, runs ? 'running' : 'ready', startAfterMs, node, waiting?.specVersion)
  else if (runs) changes.run(present)
  return isDue ? undefined : startMs
}
