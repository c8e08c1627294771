/** The signal of one attempt, run or lock. It knows whether the work may have seen the abort, and so may have returned before it was done. */
import { getEventListeners } from 'node:events'
import { leaseCheckedSignal } from './own-claim.js'

export class WorkSignal {
  readonly #controller = new AbortController()
  readonly signal: AbortSignal = this.#controller.signal
  readonly #onSeen: (() => void) | undefined
  #isAborted = false
  #isSeen = false

  /**
   * @param check As for `leaseCheckedSignal`.
   * @param onSeen Called when `isSeen` becomes true.
   */
  constructor(check: () => void, onSeen?: () => void) {
    this.#onSeen = onSeen
    const poll = (): void => {
      // After a pause, a handler's timer can fire before that of the lease, while another worker already has the job.
      check()
      this.assumeSeen()
    }
    const reason = (): unknown => {
      poll()
      return Reflect.get(AbortSignal.prototype, 'reason', this.signal)
    }
    Object.defineProperty(leaseCheckedSignal(this.signal, poll), 'reason', { get: reason })
  }

  get isSeen(): boolean {
    return this.#isSeen
  }

  /** The work may learn of the abort in another way. */
  assumeSeen(): void {
    if (this.#isAborted) this.#see()
  }

  abort(reason: unknown): void {
    if (this.#isAborted) return
    // `AbortSignal.any` follows a signal without a listener, and leaves only this trace.
    const isFollowed = Object.getOwnPropertySymbols(this.signal).some(
      (key) => /depend[ae]nt/i.test(key.description ?? '') && Reflect.get(this.signal, key) !== undefined,
    )
    if (isFollowed || getEventListeners(this.signal, 'abort').length > 0) this.#see()
    this.#controller.abort(reason)
    this.#isAborted = true
  }

  #see(): void {
    if (this.#isSeen) return
    this.#isSeen = true
    this.#onSeen?.()
  }
}
