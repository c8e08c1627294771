/**
 * Reports the loss of a process's ephemeral `kv` keys. They last only while the process keeps renewing its lease with the leader.
 * They share that lease, so they are all lost together.
 */
import { isSkeinError, messageOf, type SkeinError } from '../../base/errors.js'
import type { Logger } from '../../base/logger.js'
import { invalidOption } from '../../protocol/contract/call-options.js'

type Listener = (reason: SkeinError<'ERR_SKEIN_LEASE_LOST'>) => unknown

export class EphemeralKeys {
  readonly #logger: Pick<Logger, 'warn'>
  readonly #listeners = new Set<Listener>()
  #lease: AbortSignal | undefined
  #latestKey = ''

  constructor(logger: Pick<Logger, 'warn'>) {
    this.#logger = logger
  }

  onLost(listener: Listener): Disposable {
    if (typeof listener !== 'function') throw invalidOption('listener', 'kv.onLost: expected a function', undefined)
    const own: Listener = (reason) => listener(reason)
    this.#listeners.add(own)
    return { [Symbol.dispose]: () => void this.#listeners.delete(own) }
  }

  /** Call this before the write, because a write without a response may still have happened. */
  willWrite(key: string, lease: AbortSignal): void {
    this.#latestKey = key
    if (lease === this.#lease) return
    this.#lease = lease
    // In a microtask, so that a listener that writes again gets a new lease.
    lease.addEventListener('abort', () => queueMicrotask(() => this.#report(lease.reason)), { once: true })
  }

  #report(reason: unknown): void {
    if (!isSkeinError(reason, 'ERR_SKEIN_LEASE_LOST')) return // the process is stopping
    const message = `the ephemeral keys of this process, such as ${this.#latestKey}, are deleted; write them again in kv.onLost`
    this.#logger.warn({ key: this.#latestKey, error: reason.message }, message)
    for (const listener of [...this.#listeners]) void this.#call(listener, reason)
  }

  async #call(listener: Listener, reason: SkeinError<'ERR_SKEIN_LEASE_LOST'>): Promise<void> {
    try {
      await listener(reason)
    } catch (error) {
      this.#logger.warn({ error: messageOf(error) }, 'a listener of kv.onLost failed')
    }
  }
}
