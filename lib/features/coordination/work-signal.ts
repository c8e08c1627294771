/**
 * The AbortSignal that the app receives with a queue job, a cron or singleton run, or a lock. It tracks whether the app may have
 * noticed the abort, through a listener or by reading the signal. If so, the app may have returned early, and a normal return
 * does not prove success.
 */
import { getEventListeners } from 'node:events'
import { leaseCheckedSignal } from './own-claim.js'

/** On Bun, `fetch` and `AbortSignal.any` follow a signal without a trace, so there every abort counts as noticed. */
const isNode = process.versions.bun === undefined && process.versions.deno === undefined

export class WorkSignal {
  readonly #controller = new AbortController()
  readonly signal: AbortSignal = this.#controller.signal
  readonly #onSeen: (() => void) | undefined
  #isAborted = false
  #isSeen = false

  /**
   * @param check Called whenever the signal is read. It aborts the signal if the lease has expired.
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

  /** Treats the abort, if there was one, as noticed. Use it when the app may have learnt of it in another way. */
  assumeSeen(): void {
    if (this.#isAborted) this.#markSeen()
  }

  abort(reason: unknown): void {
    if (this.#isAborted) return
    // `AbortSignal.any` follows a signal without a listener, and leaves only this trace.
    const isFollowed = Object.getOwnPropertySymbols(this.signal).some(
      (key) => /depend[ae]nt/i.test(key.description ?? '') && Reflect.get(this.signal, key) !== undefined,
    )
    if (!isNode || isFollowed || getEventListeners(this.signal, 'abort').length > 0) this.#markSeen()
    this.#controller.abort(reason)
    this.#isAborted = true
  }

  #markSeen(): void {
    if (this.#isSeen) return
    this.#isSeen = true
    this.#onSeen?.()
  }
}
