/**
 * Lets a manager's requests wait for a change of leader, members or connections. A request that arrives during an election can
 * then continue as soon as there is a leader, without polling.
 */
import { raceLasting } from '../../base/async/race-lasting.js'
import type { ManagerOptions } from './options.js'

export class ChangeNotifier {
  readonly #clock: ManagerOptions['clock']
  #changed: PromiseWithResolvers<void> = Promise.withResolvers<void>()

  constructor(clock: ManagerOptions['clock']) {
    this.#clock = clock
  }

  notify(): void {
    this.#changed.resolve()
    this.#changed = Promise.withResolvers<void>()
  }

  /** Resolves at the next `notify`, after `waitMs`, or when `signal` aborts. */
  async waitForChange(waitMs: number, signal?: AbortSignal): Promise<void> {
    const wait = Promise.withResolvers<void>()
    const cancel = this.#clock.after(waitMs, () => wait.resolve())
    const onAbort = (): void => wait.resolve()
    signal?.addEventListener('abort', onAbort, { once: true })
    try {
      await raceLasting(wait.promise, this.#changed.promise)
    } finally {
      cancel()
      signal?.removeEventListener('abort', onAbort)
    }
  }

  async waitUntil(isMet: () => boolean, waitMs: number, signal: AbortSignal | undefined): Promise<void> {
    const clock = this.#clock
    const endMs = clock.now() + waitMs
    while (!isMet() && clock.now() < endMs && signal?.aborted !== true) await this.waitForChange(endMs - clock.now(), signal)
  }
}
