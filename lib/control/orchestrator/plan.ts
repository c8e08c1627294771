/**
 * Types and helpers for the orchestrator's planners. A planner is a pure generator that reads the cluster state (the view), and
 * yields the store operations that bring it closer to the desired state.
 */

import { isTerminal, type Task } from '../../model/tasks/task.js'
import type { Op } from '../../protocol/store/command.js'
import type { StoreView } from '../../protocol/store/view.js'

/** One self-contained step of a plan. The caller may yield to the event loop between steps. */
export interface PlanStep {
  readonly ops: readonly Op[]
  /** The earliest leader time at which the plan would differ even if the view stays the same. */
  readonly wakeAtMs: number | undefined
}

/** Pure: reads the view lazily, one service or one bounded piece per step. */
export type Planner = (view: StoreView, nowMs: number) => Iterable<PlanStep>

export const emptyStep: PlanStep = { ops: [], wakeAtMs: undefined }

/** Slots or tasks examined between two steps: some milliseconds of work. */
const itemsPerStep = 2_000

/** Visits all items, with an empty step now and then. */
export function* inSteps<Item>(items: Iterable<Item>, visit: (item: Item) => unknown): Generator<PlanStep, void> {
  let visited = 0
  for (const item of items) {
    visit(item)
    if (++visited % itemsPerStep === 0) yield emptyStep
  }
}

/** The tasks of removed services, in pieces of one step each. */
export function* leftoversOf(view: StoreView): Generator<readonly Task[], void> {
  let tasks: Task[] = []
  for (const service of [...view.servicesOfTasks()].filter((id) => view.service(id) === undefined)) {
    for (const task of view.tasksOfService(service)) {
      if (tasks.push(task) < itemsPerStep) continue
      yield tasks
      tasks = []
    }
  }
  yield tasks
}

/**
 * Collects changes to one service's tasks and emits few operations: stops first, then new tasks, with adjacent slots as one
 * range. Any prefix of the operations is safe to apply, because the next plan finishes the rest.
 */
export class TaskChanges {
  readonly #remove: number[] = []
  readonly #shutdown: number[] = []
  readonly #settled: number[] = []
  readonly #run: number[] = []
  readonly #create: NewTasks[] = []

  remove(task: Task): void {
    this.#remove.push(task.handle)
  }

  /**
   * On an ended task, `shutdown` marks it as replaced. That operation follows the creation, so a partly applied plan can resume.
   */
  shutdown(task: Task): void {
    if (isTerminal(task.observed)) this.#settled.push(task.handle)
    else this.#shutdown.push(task.handle)
  }

  run(task: Task): void {
    this.#run.push(task.handle)
  }

  /** @param specVersion Default: the version that is passed to `ops`. */
  create(
    slot: number,
    desired: 'ready' | 'running',
    startAfterMs: number | undefined,
    pinnedNode?: string,
    specVersion?: number,
  ): void {
    const last = pinnedNode === undefined ? this.#create.at(-1) : undefined
    const isAlike = last?.desired === desired && last.startAfterMs === startAfterMs && last.specVersion === specVersion
    if (isAlike && last.slotTo === slot - 1) last.slotTo = slot
    else this.#create.push({ slotFrom: slot, slotTo: slot, desired, startAfterMs, pinnedNode, specVersion })
  }

  ops(service: string, currentVersion: number): Op[] {
    const ops: Op[] = []
    if (this.#remove.length > 0) ops.push({ op: 'tasks.desire', tasks: this.#remove, desired: 'remove' })
    if (this.#shutdown.length > 0) ops.push({ op: 'tasks.desire', tasks: this.#shutdown, desired: 'shutdown' })
    for (const { slotFrom, slotTo, desired, startAfterMs, pinnedNode, specVersion = currentVersion } of this.#create) {
      ops.push({
        op: 'tasks.create',
        service,
        specVersion,
        slotFrom,
        slotTo,
        desired,
        ...(startAfterMs !== undefined && { startAfterMs }),
        ...(pinnedNode !== undefined && { pinnedNode }),
      })
    }
    if (this.#settled.length > 0) ops.push({ op: 'tasks.desire', tasks: this.#settled, desired: 'shutdown' })
    if (this.#run.length > 0) ops.push({ op: 'tasks.desire', tasks: this.#run, desired: 'running' })
    return ops
  }
}

interface NewTasks {
  readonly slotFrom: number
  slotTo: number
  readonly specVersion: number | undefined
  readonly pinnedNode: string | undefined
  readonly desired: 'ready' | 'running'
  readonly startAfterMs: number | undefined
}
