/**
 * Allocates the ids of this node's generic resources, such as GPUs. A task holds its ids from its preparation to its end. They
 * are stored with the task, so a task that outlives the peer's process keeps them.
 */
import { abortable } from '../../base/async/abort.js'
import { SkeinError } from '../../base/errors.js'
import { amountOf, type GenericIds, ofKind } from '../../model/nodes/generic.js'
import type { AssignedTask } from '../../protocol/contract/peers/session.js'

export class GenericPool {
  readonly #declared: GenericIds
  readonly #retained: (task: AssignedTask) => GenericIds | undefined
  /** By task id. */
  readonly #allocated = new Map<string, GenericIds>()
  #released = Promise.withResolvers<void>()

  /** @param retained Returns the ids of the existing container that a task will reuse, if any. */
  constructor(declared: GenericIds = {}, retained = (_task: AssignedTask): GenericIds | undefined => undefined) {
    this.#retained = retained
    this.#declared = declared
  }

  /** Call for every unfinished stored task, before the first `claim`. */
  restore({ id, genericIds }: AssignedTask): void {
    if (genericIds !== undefined) this.#allocated.set(id, genericIds)
  }

  /**
   * Waits until enough ids are free. The leader may count a task as ended that is still stopping here, as after a lost connection.
   * @throws {SkeinError} ERR_SKEIN_TASK_REJECTED if the node has too few, ERR_SKEIN_ABORTED
   */
  async claim(task: AssignedTask, signal: AbortSignal): Promise<GenericIds> {
    // A task that is prepared again after a restart may hold ids that the node no longer declares.
    this.release(task.id)
    for (;;) {
      const ids = this.#reclaim(task) ?? this.#choose(task)
      if (ids !== undefined) {
        this.#allocated.set(task.id, ids)
        return ids
      }
      await abortable(this.#released.promise, signal, 'generic resources')
    }
  }

  release(task: string): void {
    if (!this.#allocated.delete(task)) return
    this.#released.resolve()
    this.#released = Promise.withResolvers<void>()
  }

  /**
   * The ids of the container that the task reuses, if they are free. The previous task of the same replica may still hold them,
   * because the two never run that container at the same time.
   */
  #reclaim(task: AssignedTask): GenericIds | undefined {
    const retained = this.#retained(task)
    const others = [...this.#allocated].flatMap(([id, ids]) => (id.startsWith(`${task.service}.${task.slot}.`) ? [] : [ids]))
    const isFree = (kind: string, id: string): boolean =>
      ofKind(this.#declared, kind)?.includes(id) === true && !others.some((ids) => ofKind(ids, kind)?.includes(id))
    return Object.entries(retained ?? {}).every(([kind, ids]) => ids.every((id) => isFree(kind, id))) ? retained : undefined
  }

  /** All kinds or none, so that two waiting tasks never block each other. */
  #choose({ id, spec }: AssignedTask): GenericIds | undefined {
    const chosen: Record<string, readonly string[]> = {}
    for (const [kind, need] of Object.entries(spec.reserve.generic ?? {})) {
      const declared = ofKind(this.#declared, kind) ?? []
      const amount = amountOf(need, declared.length)
      if (amount > declared.length) {
        const message = `the task reserves ${amount} ${kind}, and this node declares ${declared.length}`
        throw new SkeinError('ERR_SKEIN_TASK_REJECTED', message, { task: id })
      }
      const taken = new Set([...this.#allocated.values()].flatMap((ids) => ofKind(ids, kind) ?? []))
      const free = declared.filter((each) => !taken.has(each))
      if (free.length < amount) return undefined
      chosen[kind] = free.slice(0, amount)
    }
    return chosen
  }
}
