/**
 * Batches the task or node statuses that reach the leader into a few Raft proposals, so that each report does not cost a log
 * entry of its own. One proposal is in flight at a time. Statuses with the same key are merged while they wait.
 */

import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'

export interface StatusBatchOptions<Status> {
  readonly clock: Clock
  /** Combines two statuses that have the same key. */
  merge(was: Status, next: Status): Status
  /** Resolves when the statuses are recorded. */
  propose(statuses: readonly Status[]): Promise<unknown>
  /** Milliseconds between the starts of two proposals. The first proposal after an idle period starts at once. Default 50. */
  readonly flushMs?: number
  /** The most statuses in one proposal. A full batch is proposed without delay. Default 1,000. */
  readonly itemsMax?: number
  /** The most statuses that may wait. Beyond this limit `add` fails with ERR_SKEIN_BUSY. Default 10,000. */
  readonly waitingMax?: number
}

export class StatusBatch<Key, Status> {
  readonly #options: Required<Pick<StatusBatchOptions<Status>, 'flushMs' | 'itemsMax' | 'waitingMax'>> &
    StatusBatchOptions<Status>
  readonly #waiting = new Map<Key, Status>()
  /** Settles when the statuses now waiting have been flushed. */
  #recorded: PromiseWithResolvers<void> | undefined
  #flushing: Promise<void> | undefined
  #lastFlushMs = Number.NEGATIVE_INFINITY
  #cancelTimer: (() => void) | undefined
  #closed: unknown

  constructor(options: StatusBatchOptions<Status>) {
    this.#options = { flushMs: 50, itemsMax: 1_000, waitingMax: 10_000, ...options }
  }

  /**
   * Resolves once the statuses, or later ones under their keys, are recorded.
   * @throws {SkeinError} ERR_SKEIN_BUSY, the error from `propose`, or the reason passed to `close`. Retrying is safe.
   */
  add(statuses: readonly (readonly [Key, Status])[]): Promise<void> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    if (statuses.length === 0) return Promise.resolve()
    if (this.#waiting.size + statuses.length > this.#options.waitingMax) {
      const message = `${this.#waiting.size} statuses wait already, at most ${this.#options.waitingMax}; report again later`
      return Promise.reject(new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'waitingMax' }))
    }
    for (const [key, next] of statuses) {
      const was = this.#waiting.get(key)
      this.#waiting.set(key, was === undefined ? next : this.#options.merge(was, next))
    }
    this.#recorded ??= Promise.withResolvers<void>()
    const { promise } = this.#recorded
    this.#schedule()
    return promise
  }

  /** Rejects waiting and future statuses. Resolves when the proposal in flight has settled. */
  async close(reason: unknown): Promise<void> {
    this.#closed ??= reason
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    this.#waiting.clear()
    this.#recorded?.reject(reason)
    this.#recorded = undefined
    await this.#flushing
  }

  #schedule(): void {
    // One proposal at a time: the order of two statuses of a node must not depend on which commits first.
    if (this.#flushing !== undefined || this.#waiting.size === 0) return
    const waitMs = this.#lastFlushMs + this.#options.flushMs - this.#options.clock.now()
    if (waitMs <= 0 || this.#waiting.size >= this.#options.itemsMax) {
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
      this.#flush()
      return
    }
    this.#cancelTimer ??= this.#options.clock.after(waitMs, () => {
      this.#cancelTimer = undefined
      this.#schedule()
    })
  }

  #flush(): void {
    const statuses = [...this.#waiting.values()]
    const recorded = this.#recorded
    this.#waiting.clear()
    this.#recorded = undefined
    this.#lastFlushMs = this.#options.clock.now()
    this.#flushing = this.#proposeAll(statuses).then(
      () => recorded?.resolve(),
      (error: unknown) => recorded?.reject(error),
    )
    void this.#flushing.then(() => {
      this.#flushing = undefined
      this.#schedule()
    })
  }

  async #proposeAll(statuses: readonly Status[]): Promise<void> {
    for (let at = 0; at < statuses.length; at += this.#options.itemsMax)
      await this.#options.propose(statuses.slice(at, at + this.#options.itemsMax))
  }
}
