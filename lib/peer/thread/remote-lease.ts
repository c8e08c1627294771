/**
 * The app's view of a lease that skein's worker thread renews (`thread: true`). A lease is the time-limited claim under which a
 * process holds locks and runs singletons and cron jobs. Both threads read the same monotonic clock, so the app can check the
 * expiry (`renewal.untilMs`) itself.
 */
import { whenAborted } from '../../base/async/abort.js'
import { messageOf } from '../../base/errors.js'
import { systemClock } from '../../base/system.js'
import {
  type LeaseRenewal,
  type LeaseRenewalListener,
  type LeaseTerms,
  leaseLost,
  type Renewal,
} from '../../features/coordination/lease-renewal.js'
import type { UrgentMessage } from './protocol.js'
import type { ThreadHandle } from './thread.js'

export class RemoteLease implements LeaseRenewal {
  id = ''
  ttlMs = 0
  renewal: Renewal = { untilMs: 0, wallOffsetMs: 0, keylessMs: Number.NEGATIVE_INFINITY }
  readonly #thread: ThreadHandle
  readonly #number: number
  readonly #ended = new AbortController()
  #listener: LeaseRenewalListener | undefined
  /** The end of a lease that was lost before `start`. */
  #earlyEnd: UrgentMessage | undefined
  #cancelExpiry: (() => void) | undefined
  #unlisten: (() => void) | undefined
  #closed: Promise<void> | undefined

  constructor(thread: ThreadHandle) {
    this.#thread = thread
    this.#number = thread.nextId()
  }

  async open(terms: LeaseTerms, namespace: string | undefined): Promise<LeaseRenewal> {
    const [{ channel, receivers }, id] = [this.#thread, this.#number]
    receivers.set(id, (message) => this.#onMessage(message))
    try {
      return Object.assign(this, await channel.call('openLease', { id, terms, namespace }))
    } catch (error) {
      receivers.delete(id)
      throw error
    }
  }

  get signal(): AbortSignal {
    return this.#ended.signal
  }

  start(listener: LeaseRenewalListener): void {
    const { ended } = this.#thread
    this.#listener = listener
    this.#unlisten = whenAborted(ended, () => this.#lose(messageOf(ended.reason)))
    if (this.#earlyEnd !== undefined) this.#onMessage(this.#earlyEnd)
    this.#watchExpiry()
  }

  /**
   * Checks the lease, and ends it if it has expired or the thread does not respond. Also works while the app blocks its event
   * loop, because `catchUp` reads the thread's messages synchronously.
   */
  isLive(): boolean {
    this.#thread.catchUp()
    if (this.signal.aborted) return false
    const isAlive = this.#thread.provesAlive(this.renewal.untilMs)
    this.#thread.catchUp()
    if (systemClock.now() >= this.renewal.untilMs)
      this.#lose(`it was not renewed within ${this.ttlMs} ms; check the managers and the network`)
    else if (!isAlive) this.#lose("skein's thread does not respond")
    return !this.signal.aborted
  }

  /** Has the thread read a stream under this lease, and passes each item to `take`. */
  readonly follow: LeaseRenewal['follow'] = async (method, params, signal, take) => {
    const { channel, receivers } = this.#thread
    const id = this.#thread.nextId()
    receivers.set(id, (message) => message.type === 'item' && take(message.item as never))
    try {
      await channel.call('followLease', { id, lease: this.#number, verb: method, params }, signal)
      this.#thread.catchUp()
    } catch (error) {
      if (this.isLive()) throw error
    } finally {
      receivers.delete(id)
    }
  }

  close(reason: unknown, o?: { readonly isAbandoned: boolean }): Promise<void> {
    if (!this.signal.aborted) {
      this.#thread.receivers.delete(this.#number)
      this.#cancelExpiry?.()
      this.#unlisten?.()
      this.#ended.abort(reason)
      this.#listener?.ended(reason)
      this.#closed = this.#thread.channel.notify('closeLease', { id: this.#number, isAbandoned: o?.isAbandoned === true })
    }
    return this.#closed ?? Promise.resolve()
  }

  #onMessage(message: UrgentMessage): void {
    if (message.type === 'renewed') this.renewal = message.renewal
    if (message.type === 'granted') this.#listener?.granted(message.grant)
    if (message.type !== 'ended') return
    if (this.#listener === undefined) this.#earlyEnd = message
    else void this.close(message.reason)
  }

  /** The thread reports an expiry too, unless it is blocked itself. */
  #watchExpiry(): void {
    if (this.isLive())
      this.#cancelExpiry = systemClock.after(Math.max(1, this.renewal.untilMs - systemClock.now()), () => this.#watchExpiry())
  }

  #lose(reason: string): void {
    void this.close(leaseLost(reason, this.ttlMs))
  }
}
