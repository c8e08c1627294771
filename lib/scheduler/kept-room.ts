/** Keeps the room of the tasks that a move or a restore has stopped, until their successors have a node. Pure. */

import { isHolding } from '../model/data/transfer.js'
import type { Task } from '../model/tasks/task.js'
import { usesData } from '../protocol/store/nouns/transfer/queries.js'
import { followsData, homeOf } from '../protocol/store/nouns/volume/queries.js'
import type { View } from '../protocol/store/view.js'
import { type Group, holdsResources } from './groups.js'

export class KeptRoom {
  /** The handles of the successors that a transfer has released. They are placed before all other tasks. */
  readonly released = new Set<number>()
  /** The successors that a transfer still holds, by node and slot. */
  readonly #held = new Map<string, Map<string, Task>>()
  readonly #view: View

  constructor(view: View, groups: readonly Group[]) {
    this.#view = view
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

  /** The pending tasks that count against the node. A predecessor that is still stopping there counts by itself. */
  on(node: string): readonly Task[] {
    const isThere = (task: Task): boolean => task.node === node && holdsResources(task)
    const held = this.#held.get(node)?.values() ?? []
    return [...held].filter(({ service, slot }) => ![...this.#view.tasksOfSlot(service, slot)].some(isThere))
  }

  #hold(node: string, task: Task): void {
    this.#held.set(node, (this.#held.get(node) ?? new Map<string, Task>()).set(`${task.service}.${task.slot}`, task))
  }
}
