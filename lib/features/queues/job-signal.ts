/** The signal of one attempt. It knows whether the handler may have seen the abort, and so may have returned before its work was done. */
import { getEventListeners } from 'node:events'
import { guarded } from '../coordination/own-claim.js'

export class JobSignal {
  readonly #controller = new AbortController()
  readonly signal: AbortSignal = this.#controller.signal
  #isAborted = false
  #isSeen = false

  /** @param check As for `guarded`. */
  constructor(check: () => void) {
    const look = (): void => {
      // After a pause, a handler's timer can fire before that of the lease, while another worker already has the job.
      check()
      this.#isSeen ||= this.#isAborted
    }
    const reason = (): unknown => {
      look()
      return Reflect.get(AbortSignal.prototype, 'reason', this.signal)
    }
    Object.defineProperty(guarded(this.signal, look), 'reason', { get: reason })
  }

  get isSeen(): boolean {
    return this.#isSeen
  }

  abort(reason: unknown): void {
    if (this.#isAborted) return
    // `AbortSignal.any` follows a signal without a listener, and leaves only this trace.
    const isFollowed = Object.getOwnPropertySymbols(this.signal).some(({ description = '' }) => /depend[ae]nt/i.test(description))
    this.#isSeen = isFollowed || getEventListeners(this.signal, 'abort').length > 0
    this.#controller.abort(reason)
    this.#isAborted = true
  }
}
