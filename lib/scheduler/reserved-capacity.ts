/**
 * Reserves a task's capacity on its node until its replacement is placed, so that no other pending task takes it. This covers
 * tasks that have just ended, and those stopped for a transfer: a volume move or restore, which holds the replacement back until
 * the data is in place. Pure.
 */

import { blocksTaskStarts } from '../model/data/transfer.js'
import { isMeantToRun, isTerminal, type Task } from '../model/tasks/task.js'
import { stopOf } from '../protocol/store/resources/service/stopped.js'
import { usesData } from '../protocol/store/resources/transfer/queries.js'
import { followsData, volumeOwnerOf } from '../protocol/store/resources/volume/queries.js'
import type { StoreView } from '../protocol/store/view.js'
import { holdsResources, isInService, type TaskGroup } from './groups.js'
import { emptyPlacementStep, type PlacementStep, rowsPerStep } from './step.js'

/** The orchestrator creates a delayed replacement within this time after it is due. */
const replacingMs = 1_000

/** The ended tasks whose slots the orchestrator has yet to fill. Meanwhile a pending task must not take their capacity. */
export function* unreplacedTasks(view: StoreView, nowMs: number): Generator<PlacementStep, readonly Task[]> {
  const unreplaced: Task[] = []
  let rows = 0
  for (const service of [...view.services()]) {
    const { id, specVersion } = service
    // The slots (replicas) that neither run one healthy task nor are starting their first. No other can have an unreplaced task.
    const { eventful } = view.taskCounts(id)
    // The ended tasks of jobs and of stopped services may never be marked as replaced.
    if (eventful.size === 0 || view.spec(id, specVersion)?.mode.job !== undefined || stopOf(view, service) !== undefined) continue
    for (const slot of [...eventful.unordered]) {
      const tasks = [...view.tasksOfSlot(id, slot)]
      for (const task of tasks)
        if (awaitsReplacement(task, tasks, nowMs) && isInService(view.node(task.node ?? ''))) unreplaced.push(task)
      if (++rows % rowsPerStep === 0) yield emptyPlacementStep
    }
  }
  return unreplaced
}

/**
 * An ended task is still meant to run if it ended after the last plan, or if that plan only halted its rollout. A task that ended
 * during its restart delay is replaced when that delay is over.
 */
function awaitsReplacement(task: Task, ofSlot: readonly Task[], nowMs: number): boolean {
  const { observed, desired, startAfterMs } = task
  if (!isTerminal(observed) || desired === 'remove') return false
  return isMeantToRun(task) || (task === ofSlot.at(-1) && startAfterMs !== undefined && nowMs < startAfterMs + replacingMs)
}

export class ReservedCapacity {
  /** The handles of the successors that a transfer has released. They are placed before all other tasks. */
  readonly released = new Set<number>()
  /** The unreplaced tasks, and the successors that a transfer still holds, by node and slot. */
  readonly #held = new Map<string, Map<string, Task>>()
  readonly #view: StoreView

  constructor(view: StoreView, groups: readonly TaskGroup[], unreplaced: readonly Task[]) {
    this.#view = view
    for (const task of unreplaced) if (task.node !== undefined) this.#hold(task.node, task)
    // Snapshots (`copy`) are left out. Only groups whose node depends on their volumes can be affected.
    const transfers = [...view.transfers()].filter(({ kind }) => kind !== 'copy')
    const withData = transfers.length === 0 ? [] : groups.filter(({ spec, service }) => followsData(view, service, spec))
    for (const task of withData.flatMap(({ tasks }) => tasks.flatMap((handle) => view.task(handle) ?? []))) {
      // The first task of a slot had no capacity to keep.
      if (task.generation === 1) continue
      for (const transfer of transfers.filter(({ names }) => usesData(view, task, names))) {
        const { to, names, startedAtMs, phaseAtMs } = transfer
        // While the transfer holds the task back, reserve on both nodes: until it switches over, a failure sends the task back to
        // the data's current node. Afterwards, a task that was created during the transfer counts as released.
        if (blocksTaskStarts(transfer))
          for (const { node } of [to, volumeOwnerOf(view, names[0] ?? '') ?? to]) this.#hold(node, task)
        else if (task.createdAtMs >= startedAtMs && task.createdAtMs <= phaseAtMs) this.released.add(task.handle)
      }
    }
  }

  /** The tasks that count against the node although they do not run there. A predecessor that is still stopping there counts by itself. */
  on(node: string): readonly Task[] {
    const isThere = (task: Task): boolean => task.node === node && holdsResources(task)
    const held = this.#held.get(node)?.values() ?? []
    return [...held].filter(({ service, slot }) => ![...this.#view.tasksOfSlot(service, slot)].some(isThere))
  }

  #hold(node: string, task: Task): void {
    this.#held.set(node, (this.#held.get(node) ?? new Map<string, Task>()).set(`${task.service}.${task.slot}`, task))
  }
}
