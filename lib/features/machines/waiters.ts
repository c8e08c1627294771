/** Calls that wait for a log index, each with its own deadline and signal. */

import { whenAborted } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { abortedError, type SkeinError } from '../../base/errors.js'
import type { CallHead } from '../../protocol/contract/call.js'

export type WaitLimits = Pick<CallHead, 'deadlineMs' | 'signal'>

interface Waiter {
  run(): void
  fail(error: unknown): void
}

export class Waiters {
  readonly #clock: Clock
  readonly #byIndex = new Map<number, Set<Waiter>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Resolves with the result of `action`, which runs synchronously when the index is released.
   * @throws {SkeinError} ERR_SKEIN_ABORTED, or the error of `late`, `failAll` or `action`
   */
  wait<T>(index: number, action: () => T, { deadlineMs, signal }: WaitLimits, late: () => SkeinError): Promise<T> {
    return new Promise((resolve, reject) => {
      const waiters = this.#byIndex.get(index) ?? new Set()
      const undo = [this.#clock.after(deadlineMs, () => waiter.fail(late()))]
      const leave = (): void => {
        for (const each of undo) each()
        if (waiters.delete(waiter) && waiters.size === 0) this.#byIndex.delete(index)
      }
      const waiter: Waiter = {
        run() {
          leave()
          try {
            resolve(action())
          } catch (error) {
            reject(error)
          }
        },
        fail(error) {
          leave()
          reject(error)
        },
      }
      this.#byIndex.set(index, waiters.add(waiter))
      undo.push(whenAborted(signal, () => waiter.fail(aborted(signal))))
    })
  }

  get isEmpty(): boolean {
    return this.#byIndex.size === 0
  }

  /** Releases the calls that wait for exactly this index, at a cost that does not depend on the others. */
  releaseAt(index: number): void {
    const waiters = this.#byIndex.get(index)
    if (waiters !== undefined) for (const waiter of [...waiters]) waiter.run()
  }

  releaseUpTo(index: number): void {
    for (const each of [...this.#byIndex.keys()]) if (each <= index) this.releaseAt(each)
  }

  failAll(error: unknown): void {
    for (const waiters of [...this.#byIndex.values()]) for (const waiter of [...waiters]) waiter.fail(error)
  }
}

function aborted(signal: AbortSignal | undefined): SkeinError {
  return abortedError('machine', 'the call was aborted by its caller', signal?.reason)
}
