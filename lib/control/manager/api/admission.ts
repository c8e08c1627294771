/**
 * Limits the lag that client calls add to one turn of the event loop. Raft's heartbeats are sent and read between turns, so a
 * manager that serves a whole burst at once looks dead.
 */
import { BoundedQueue } from '../../../base/async/bounded-queue.js'
import type { Clock } from '../../../base/clock.js'
import { SkeinError } from '../../../base/errors.js'
import { realTimers } from '../../../base/timers.js'

/**
 * The time spent starting calls in each turn of the event loop. Replicating and answering them takes about three times as long
 * again, which still fits between two heartbeats.
 */
const sliceMs = 25
/** This many calls start in every turn, so that they keep moving when the lag comes from the app. */
const batchCalls = 16
const waitingMax = 100_000

interface Waiting {
  readonly admitted: PromiseWithResolvers<number>
  readonly sinceMs: number
  readonly waitMs: number
}

export class CallAdmission {
  readonly #clock: Pick<Clock, 'now'>
  readonly #waiting = new BoundedQueue<Waiting>(waitingMax, 'refuse')
  #started = 0
  #sliceEndMs = 0
  /** Stays set until the last waiting call has started, so that no new call overtakes it. */
  #hasBacklog = false

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /**
   * Returns undefined if the call may start now. Otherwise its turn comes in the order of arrival, and the promise resolves with the
   * time that it has waited.
   * @throws {SkeinError} ERR_SKEIN_BUSY after `waitMs`
   */
  enter(waitMs: number): Promise<number> | undefined {
    if (!this.#hasBacklog && this.#hasTime()) return void this.#start()
    this.#hasBacklog = true
    const admitted = Promise.withResolvers<number>()
    if (!this.#waiting.push({ admitted, sinceMs: this.#clock.now(), waitMs })) admitted.reject(overloaded())
    return admitted.promise
  }

  #hasTime(): boolean {
    return this.#started < batchCalls || this.#clock.now() < this.#sliceEndMs
  }

  #start(): void {
    if (this.#started++ > 0) return
    this.#sliceEndMs = this.#clock.now() + sliceMs
    realTimers.setImmediate(() => void this.#nextTick())
  }

  async #nextTick(): Promise<void> {
    this.#started = 0
    while (this.#waiting.size > 0 && this.#hasTime()) {
      for (let count = 0; count < batchCalls; count++) this.#release(this.#waiting.shift())
      await Promise.resolve() // the released calls run first, and so count towards the slice
    }
    this.#hasBacklog = this.#waiting.size > 0
  }

  #release(call: Waiting | undefined): void {
    if (call === undefined) return
    this.#start()
    const waitedMs = this.#clock.now() - call.sinceMs
    if (waitedMs > call.waitMs) call.admitted.reject(overloaded())
    else call.admitted.resolve(waitedMs)
  }
}

function overloaded(): SkeinError {
  const message = 'the manager is overloaded, and has not started this call; retry later, or give the manager more CPU'
  return new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'event loop' })
}
