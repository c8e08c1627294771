/**
 * A waiting `docker` command asks in turns for its service and for the up-to-date tasks. A rollback may need no new task, and so
 * happen between the two questions. The command would then take the old tasks for the new ones, and report success.
 */
import type { Service } from '../../../protocol/contract/service-state.js'

/** Bounds the ids of services whose commands gave up. */
const awaitedMax = 5_000

export class AwaitedUpdates {
  /** The services that were last inspected during an update. */
  readonly #ids = new Set<string>()

  inspected({ id, rollout }: Service): void {
    this.#ids.delete(id)
    if (rollout === undefined || rollout.endedAt !== undefined || rollout.rollback?.isAutomatic) return
    if (this.#ids.size >= awaitedMax) this.#ids.delete(this.#ids.values().next().value as string)
    this.#ids.add(id)
  }

  /** True from a failed update until the next inspection. No task counts as up to date meanwhile. */
  hasUnseenRollback({ id, rollout }: Service): boolean {
    return rollout?.rollback?.isAutomatic === true && this.#ids.has(id)
  }
}
