/**
 * Queues the log lines and events that skein's worker thread sends to the app. The queue is bounded and only one batch is in
 * flight, so memory stays bounded while the app's event loop is blocked.
 */
import { BoundedQueue } from '../../base/async/bounded-queue.js'
import type { ThreadNotice } from './protocol.js'

/** Beyond this number the oldest is dropped, so the app still learns the present state. */
const noticesMax = 10_000
/** Log lines are dropped from this backlog on, so that they never displace an event. */
const backlogMax = { debug: 1_000, info: 1_000, warn: 2_000, error: 3_000 }

export class ThreadOutbox {
  /** Resolves when the queue has been delivered. Undefined while nothing is being sent. */
  sent: Promise<void> | undefined
  readonly #waiting = new BoundedQueue<ThreadNotice>(noticesMax, 'drop-oldest')
  readonly #send: (notices: readonly ThreadNotice[]) => Promise<void>

  constructor(send: (notices: readonly ThreadNotice[]) => Promise<void>) {
    this.#send = send
  }

  push(notice: ThreadNotice): void {
    if (notice.type === 'log' && this.#waiting.size >= backlogMax[notice.level]) this.#waiting.dropped++
    else this.#waiting.push(notice)
    this.sent ??= this.#sendAll()
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.size > 0) {
      const notices = this.#waiting.drain()
      const { dropped } = this.#waiting
      const message = `${dropped} log lines or events were dropped while the app was blocked`
      if (dropped > 0) notices.push({ type: 'log', level: 'warn', fields: { dropped }, words: message })
      this.#waiting.dropped = 0
      await this.#send(notices)
    }
    this.sent = undefined
  }
}
