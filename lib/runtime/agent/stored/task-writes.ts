/**
 * Decides how long the agent waits for writes of task states to its disk. A task starts only once its `starting` state is stored.
 * Any other write is awaited for at most `waitMaxMs`, so that a node whose disk hangs still applies route changes, stops tasks
 * and reports their exits.
 */

import type { Clock } from '../../../base/clock.js'
import { settlesWithin } from '../../../base/pause.js'
import { noTaskRows, type StoredTask, type TaskRows } from './task-db.js'

interface TaskWritesOptions {
  readonly db: TaskRows
  readonly clock: Clock
  readonly onFault: (error: unknown) => void
}

const waitMaxMs = 2_000

export class TaskWrites {
  readonly #options: TaskWritesOptions
  #overdueWrites = 0
  #hold: PromiseWithResolvers<void> | undefined

  constructor(options: TaskWritesOptions) {
    this.#options = options
  }

  /** Keeps tasks from starting, because the leader may have given them to other nodes meanwhile. */
  holdStarts(): void {
    this.#hold ??= Promise.withResolvers<void>()
  }

  releaseStarts(): void {
    this.#hold?.resolve()
    this.#hold = undefined
  }

  /** Stores a state that leads to a start. @param isCurrent False once the task has a later state, which must not be overwritten. */
  async putBeforeStart(row: StoredTask, isCurrent: () => boolean): Promise<void> {
    if (this.#hold !== undefined) await this.#hold.promise
    if (isCurrent()) await this.#options.db.write({ put: [row] })
    if (this.#hold !== undefined) await this.#hold.promise
  }

  /** Resolves when the write is done or overdue. Writes keep their order. @throws {SkeinError} ERR_SKEIN_STORAGE */
  async awaitBriefly(written: Promise<void>): Promise<void> {
    const { db, clock, onFault } = this.#options
    if (db === noTaskRows) return
    // A failed write is fatal: after a restart this node would not know which tasks it runs.
    const settled = written.catch(onFault)
    if (this.#overdueWrites > 0) return
    if (await settlesWithin(settled, clock, waitMaxMs)) return await written
    this.#overdueWrites++
    void settled.then(() => this.#overdueWrites--)
  }
}
