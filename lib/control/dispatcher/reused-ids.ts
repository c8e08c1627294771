/**
 * A cluster's only manager may have returned to a VM snapshot, and then reuses task ids. From level 8, creation times tell two such
 * tasks apart. A worker without them must first drop the tasks that this manager does not know, so its new tasks wait for that. Pure.
 */

import { levelOf } from '../../model/level.js'
import { taskId } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'

const creationTimesLevel = 8

export class ReusedIds {
  /** For each worker without creation times, the ids of the tasks that it had when the term began. */
  readonly #known = new Map<string, ReadonlySet<string>>()
  readonly #cleared = new Set<string>()

  begin(view: StoreView): void {
    const nodes = [...view.nodes()]
    if (nodes.filter(({ role }) => role === 'manager').length !== 1) return
    for (const { id, role, description } of nodes) {
      const level = Math.min(levelOf(view.cluster), description?.software?.level ?? 1)
      if (role === 'worker' && level < creationTimesLevel) this.#known.set(id, new Set(Array.from(view.tasksOfNode(id), taskId)))
    }
  }

  /** The worker may have had another task with this id. Gossip can still carry that task's row. */
  isDoubtful(node: string, task: string): boolean {
    return this.#known.get(node)?.has(task) === false
  }

  /** The worker may still have another task with this id. It is not told of this one, and its reports do not count. */
  isWithheld(node: string, task: string): boolean {
    return this.isDoubtful(node, task) && !this.#cleared.has(node)
  }

  /** The worker has received its full list. Returns true if tasks were withheld until now. */
  clear(node: string): boolean {
    if (!this.#known.has(node) || this.#cleared.has(node)) return false
    this.#cleared.add(node)
    return true
  }
}
