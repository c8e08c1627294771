/**
 * The socket.io adapter's send queue. It splits messages into parts and publishes them in order, with a limit on the bytes in
 * flight, so that a burst does not overflow the topic's buffers.
 */

import { SkeinError } from '../../../base/errors.js'
import { systemClock } from '../../../base/system.js'
import { backlogBytesOf } from '../../../model/apps/topic-backlog.js'
import type { Topics } from '../../../protocol/contract/apps/topics.js'
import { type MessagePart, splitMessage } from './parts.js'

interface Unsent {
  readonly topic: string
  readonly part: MessagePart
  readonly addedMs: number
  /** Shared by the parts of a message. */
  readonly sent: PromiseWithResolvers<void>
}

/** Beyond this, further messages are refused. It is about 100,000 small messages. */
export const unsentBytesMax = 64 * 1024 * 1024
/** In flight at once. A subscriber fetches twice as much in one round trip, so it keeps up. */
const windowBytes = 512 * 1024

export class AdapterOutbox {
  readonly #topics: Pick<Topics, 'broadcast'>
  readonly #from: string
  readonly #deadlineMs: number
  readonly #nowMs: () => number
  readonly #unsent: Unsent[] = []
  #unsentBytes = 0
  #serial = 0
  #isSending = false
  /**
   * When sending began, or the leader last accepted a part. Deadlines count from here, so that waiting behind earlier messages
   * causes no timeout.
   */
  #lastProgressMs = 0

  constructor(topics: Pick<Topics, 'broadcast'>, from: string, deadlineMs: number, nowMs = () => systemClock.now()) {
    this.#topics = topics
    this.#from = from
    this.#deadlineMs = deadlineMs
    this.#nowMs = nowMs
  }

  /** Resolves when the leader has the whole message. */
  async send(topic: string, bytes: Uint8Array): Promise<void> {
    if (this.#unsentBytes + bytes.length > unsentBytesMax) {
      const message = `${unsentBytesMax} bytes are still unsent, so a message did not reach the other servers; emit more slowly`
      throw new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'unsent messages' })
    }
    const [addedMs, sent] = [this.#nowMs(), Promise.withResolvers<void>()]
    for (const part of splitMessage(this.#from, ++this.#serial, bytes)) {
      this.#unsent.push({ topic, part, addedMs, sent })
      this.#unsentBytes += backlogBytesOf(part)
    }
    if (!this.#isSending) void this.#drain()
    await sent.promise
  }

  async #drain(): Promise<void> {
    this.#isSending = true
    await Promise.resolve() // messages of one turn share a window
    this.#lastProgressMs = this.#nowMs()
    while (this.#unsent.length > 0) {
      let bytes = 0
      const end = this.#unsent.findIndex((each) => {
        bytes += backlogBytesOf(each.part)
        return bytes >= windowBytes
      })
      await Promise.all(this.#unsent.splice(0, end < 0 ? this.#unsent.length : end + 1).map((each) => this.#sendPart(each)))
      this.#unsentBytes -= bytes
    }
    this.#isSending = false
  }

  /** Never rejects: an error goes to the sender of the message. */
  async #sendPart({ topic, part, addedMs, sent }: Unsent): Promise<void> {
    const deadlineMs = Math.ceil(Math.max(addedMs, this.#lastProgressMs) + this.#deadlineMs - this.#nowMs())
    try {
      if (deadlineMs <= 0) {
        const message = `no leader took a message for the other servers within ${this.#deadlineMs} ms; it was dropped`
        throw new SkeinError('ERR_SKEIN_TIMEOUT', message, { what: 'broadcast', timeoutMs: this.#deadlineMs })
      }
      await this.#topics.broadcast(topic, part, { deadlineMs })
      this.#lastProgressMs = this.#nowMs()
      if (part.index === part.count - 1) sent.resolve()
    } catch (error) {
      sent.reject(error)
    }
  }
}
