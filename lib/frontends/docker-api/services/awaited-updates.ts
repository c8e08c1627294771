/**
 * Prevents the docker CLI from reporting success for an update that was rolled back. While it waits, it alternately inspects the
 * service and lists its up-to-date tasks. A rollback that needs no new task can happen between the two requests, and the CLI
 * would then mistake the old tasks for the new ones.
 */
import type { Service } from '../../../protocol/contract/service-state.js'

/** Bounds the set, because an id stays in it if its client stops polling. */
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
