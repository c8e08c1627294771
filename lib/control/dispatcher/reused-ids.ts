/**
 * Protects against reused task ids. If a cluster's only manager is restored from a VM snapshot, it issues ids that workers may
 * already have. From feature level 8, creation times tell two such tasks apart. An older worker must first drop the tasks that
 * this manager does not know, so its new tasks are withheld until it has received its full task list.
 */

import { supports } from '../../model/capabilities.js'
import { nodeSupports } from '../../model/level.js'
import { taskId } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'

export class ReusedIds {
  /** For each worker without creation times, the ids of the tasks that it had when the term began. */
  readonly #known = new Map<string, ReadonlySet<string>>()
  readonly #cleared = new Set<string>()

  begin(view: StoreView): void {
    const nodes = [...view.nodes()]
    if (nodes.filter(({ role }) => role === 'manager').length !== 1) return
    for (const node of nodes) {
      const hasTimes = supports(view.cluster, 'creationTimes') && nodeSupports(node, 'creationTimes')
      if (node.role === 'worker' && !hasTimes) this.#known.set(node.id, new Set(Array.from(view.tasksOfNode(node.id), taskId)))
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
