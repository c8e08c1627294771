/** Keeps the room of tasks that have just ended, or that a move or a restore has stopped, for their successors. Pure. */

import { isHolding } from '../model/data/transfer.js'
import { isTerminal, type Task } from '../model/tasks/task.js'
import { stopOf } from '../protocol/store/nouns/service/stopped.js'
import { usesData } from '../protocol/store/nouns/transfer/queries.js'
import { followsData, homeOf } from '../protocol/store/nouns/volume/queries.js'
import type { View } from '../protocol/store/view.js'
import { type Group, holdsResources, isMeantToRun } from './groups.js'
import { nothing, type PlacementStep, rowsPerStep } from './step.js'

/**
 * The ended tasks whose slots the orchestrator has yet to fill. It does so in its next plan, if they ended after its last one, or
 * if that plan only halted their rollout. Meanwhile a pending task must not take their room.
 */
export function* unreplacedTasks(view: View): Generator<PlacementStep, readonly Task[]> {
  const tasks: Task[] = []
  let rows = 0
  for (const service of [...view.services()]) {
    const { id, specVersion } = service
    const { eventful } = view.taskCounts(id)
    // The ended tasks of jobs and of stopped services may never be marked as replaced.
    if (eventful.size === 0 || view.spec(id, specVersion)?.mode.job !== undefined || stopOf(view, service) !== undefined) continue
    for (const slot of [...eventful.unordered]) {
      for (const task of view.tasksOfSlot(id, slot)) if (isUnreplaced(view, task)) tasks.push(task)
      if (++rows % rowsPerStep === 0) yield nothing
    }
  }
  return tasks
}

/** A node that takes no tasks has no room to keep. The slots of global services stay as they are there. */
function isUnreplaced(view: View, task: Task): boolean {
  if (!isTerminal(task.observed) || !isMeantToRun(task)) return false
  const node = view.node(task.node ?? '')
  return node?.availability === 'active' && node.state !== 'down'
}

export class KeptRoom {
  /** The handles of the successors that a transfer has released. They are placed before all other tasks. */
  readonly released = new Set<number>()
  /** The unreplaced tasks, and the successors that a transfer still holds, by node and slot. */
  readonly #held = new Map<string, Map<string, Task>>()
  readonly #view: View

  constructor(view: View, groups: readonly Group[], unreplaced: readonly Task[]) {
    this.#view = view
    for (const task of unreplaced) if (task.node !== undefined) this.#hold(task.node, task)
    const transfers = [...view.transfers()].filter(({ kind }) => kind !== 'copy')
    const withData = transfers.length === 0 ? [] : groups.filter(({ spec, service }) => followsData(view, service, spec))
    for (const task of withData.flatMap(({ tasks }) => tasks.flatMap((handle) => view.task(handle) ?? []))) {
      // The first task of a slot had no room to keep.
      if (task.generation === 1) continue
      for (const transfer of transfers.filter(({ names }) => usesData(view, task, names))) {
        const { to, names, startedAtMs, phaseAtMs } = transfer
        // Until the switch, a fault sends the task back to the data's present node.
        if (isHolding(transfer)) for (const { node } of [to, homeOf(view, names[0] ?? '') ?? to]) this.#hold(node, task)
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
