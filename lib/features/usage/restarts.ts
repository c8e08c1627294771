/** Counts the restarts of each service since this manager started. Pure. */
import type { TaskState } from '../../model/tasks/task.js'
import type { StoreView } from '../../protocol/store/view.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'

/** The states of a task that ended by itself. One that was stopped by an update, a drain or a scale-down is `shutdown`. */
const selfExitStates: ReadonlySet<TaskState> = new Set(['complete', 'failed', 'rejected'])

export class RestartCounter {
  readonly #counts = new Map<string, number>()

  /**
   * A restart is a new task that follows a task of the same version which has ended by itself. `slot` is the replica's number,
   * and `generation` numbers that replica's tasks from 1.
   */
  apply(view: StoreView, changes: readonly RecordChange[]): void {
    for (const change of changes) {
      if (change.kind === 'service' && change.type === 'removed') this.#counts.delete(change.was.id)
      if (change.kind !== 'task' || change.type !== 'set' || change.was !== undefined || change.object.generation === 1) continue
      const { service, slot, generation, specVersion } = change.object
      const before = [...view.tasksOfSlot(service, slot)].find((task) => task.generation === generation - 1)
      if (before?.specVersion === specVersion && selfExitStates.has(before.observed))
        this.#counts.set(service, this.of(service) + 1)
    }
  }

  of(service: string): number {
    return this.#counts.get(service) ?? 0
  }
}
