/**
 * Groups a service's tasks by slot and determines what each slot needs. As in Docker Swarm, a slot is the stable identity of one
 * replica, such as `web.2`, and each task is one attempt to run it.
 */
import type { ResolvedServiceSpec, Service } from '../../model/spec/service.js'
import { isTerminal, type Task, taskStateRank } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import { nodeIsLost } from '../../scheduler/index.js'
import { isSameProgram } from './program.js'
import { type RestartDecision, restartDecisionAfter } from './restart.js'
import { finishedBeforeRollback } from './rollout/completed-runs.js'
import { endedByItself, isLingering, isMeantToRun, isOver, leavesAtShutdown, nodeIsGone } from './task-predicates.js'

/** The tasks of one slot, oldest attempt first. */
export interface Slot {
  readonly number: number
  readonly tasks: readonly Task[]
}

/** The state of a slot, which decides the orchestrator's next action. */
export type SlotOccupancy =
  /** The slot has no tasks, or only tasks marked for removal. Its number is free. */
  | { readonly state: 'vacant' }
  /** The slot has a task that should run and still can. */
  | { readonly state: 'filled'; readonly task: Task }
  /** The last task has ended or lost its node, and needs a replacement. */
  | {
      readonly state: 'empty'
      readonly last: Task
      readonly startAfterMs: number | undefined
      /** The replacement is not created before this time. Undefined means at once. */
      readonly createAfterMs: number | undefined
    }
  /** The last task has ended, and the restart policy starts no other. */
  | { readonly state: 'ended'; readonly last: Task; readonly decision: Extract<RestartDecision, { readonly again: false }> }

/**
 * Yields non-empty slots by number. The caller may pause between slots, because only one planner at a time adds or deletes tasks.
 */
export function* slotsOf(view: StoreView, service: string): Generator<Slot, void> {
  let tasks: Task[] = []
  for (const task of view.tasksOfService(service)) {
    const [first] = tasks
    if (first !== undefined && first.slot !== task.slot) {
      yield { number: first.slot, tasks }
      tasks = []
    }
    tasks.push(task)
  }
  const [first] = tasks
  if (first !== undefined) yield { number: first.slot, tasks }
}

/**
 * Picks the attempt in the more advanced state, or the later attempt on a tie. A task whose node returns therefore continues
 * unless its replacement is already running. The states are current, because a returning node's reports commit before it is
 * marked ready.
 */
function furthest(a: Task, b: Task): Task {
  return taskStateRank(b.observed) >= taskStateRank(a.observed) ? b : a
}

export function slotAt(view: StoreView, service: string, number: number): Slot {
  return { number, tasks: [...view.tasksOfSlot(service, number)] }
}

/** The tasks that should run and still can. */
export function viableTasks(view: StoreView, tasks: readonly Task[]): readonly Task[] {
  return tasks.filter((task) => {
    if (!isMeantToRun(task) || isTerminal(task.observed)) return false
    // A task on an unusable node counts only while a drain lets it stay.
    if (nodeIsLost(view, task)) return isLingering(view, task)
    // A stateless task that does not run yet is given up if its host is shutting down.
    return task.observed === 'running' || !leavesAtShutdown(view, task)
  })
}

export function occupancyOf(
  view: StoreView,
  slot: Slot,
  service: Service,
  spec: ResolvedServiceSpec,
  nowMs: number,
): SlotOccupancy {
  // After a rollback to a version that runs only once, work that it has already completed is not repeated.
  const finished = finishedBeforeRollback(view, service, slot.tasks)
  if (finished !== undefined)
    return {
      state: 'ended',
      last: finished,
      decision: { again: false, kind: 'finished', reason: 'it completed before the rollback' },
    }
  const tasks = withoutAbandoned(view, slot.tasks, service, spec)
  const remaining = tasks.filter((task) => task.desired !== 'remove')
  const able = viableTasks(view, remaining)
  const filled = able.length > 0 ? ({ state: 'filled', task: able.reduce(furthest) } as const) : undefined
  const last = remaining.findLast((task) => !able.includes(task))
  if (last === undefined) return filled ?? { state: 'vacant' }
  const hasBegun = filled !== undefined && taskStateRank(filled.task.observed) >= taskStateRank('starting')
  if (filled !== undefined && (hasBegun || last.observed !== 'complete')) return filled
  const decision = restartDecisionAfter(view, tasks, last, service, spec, nowMs)
  if (decision.again)
    return filled ?? { state: 'empty', last, startAfterMs: decision.startAfterMs, createAfterMs: decision.createAfterMs }
  // The task completed while its node was unreachable. Drop a replacement that has not started, or the work would be done twice.
  return filled === undefined || decision.kind === 'finished' ? { state: 'ended', last, decision } : filled
}

/**
 * The task that holds the slot, or that held it last. It is not the newest if that was a successor which never took over.
 * @param tasks The tasks of one slot, oldest first.
 */
export function holderOf(view: StoreView, tasks: readonly Task[]): Task | undefined {
  const leftAtMs = (task: Task): number =>
    task.stopAtMs ?? (isOver(task) || nodeIsGone(view, task) ? task.observedAtMs : Number.MAX_SAFE_INTEGER)
  const remaining = tasks.filter(({ desired }) => desired !== 'remove')
  return remaining.find(isMeantToRun) ?? remaining.sort((a, b) => leftAtMs(b) - leftAtMs(a))[0]
}

/** If a task has outlived the successors of an abandoned version, its own end decides what follows, and not theirs. */
function withoutAbandoned(view: StoreView, tasks: readonly Task[], service: Service, spec: ResolvedServiceSpec): readonly Task[] {
  const last = tasks.at(-1)
  if (service.rollout === undefined || last === undefined || isMeantToRun(last)) return tasks
  const holder = holderOf(view, tasks)
  if (holder === undefined || !endedByItself(holder) || !isSameProgram(view, service, spec, holder.specVersion)) return tasks
  const end = tasks.indexOf(holder) + 1
  const isAbandoned = (task: Task): boolean => !isMeantToRun(task) && !isSameProgram(view, service, spec, task.specVersion)
  return tasks.slice(end).every(isAbandoned) ? tasks.slice(0, end) : tasks
}
