import { notifyListener } from '../../base/user-code.js'
import { decode } from '../../base/wire/codec.js'
import { messageBytesMax, type RelayedMessage, type TopicPosition } from '../../model/apps/topic.js'
import { MessageBacklog } from '../../model/apps/topic-backlog.js'
import type { SubscribeOptions, Subscription } from '../../protocol/contract/apps/topics.js'

/** A marker that is queued where messages may have been lost. */
const gap = { data: new Uint8Array() }

/**
 * One pub/sub subscription in the client. It buffers messages until the app iterates over them, and calls `onGap` if some may
 * have been lost, including when the buffer overflows.
 */
export class Mailbox implements Subscription {
  readonly #options: SubscribeOptions
  readonly #onClose: () => void
  readonly #unread = new MessageBacklog<{ readonly data: Uint8Array }>()
  readonly #ready = Promise.withResolvers<void>()
  readonly #abort = (): void => this.close()
  #arrival = Promise.withResolvers<void>()
  /** Messages up to this position are older than the subscription. */
  #start: TopicPosition | undefined
  #end: { readonly error: unknown } | undefined

  constructor(options: SubscribeOptions, onClose: () => void) {
    this.#options = options
    this.#onClose = onClose
    options.signal?.addEventListener('abort', this.#abort)
  }

  get ready(): Promise<void> {
    return this.#ready.promise
  }

  open(start: TopicPosition): void {
    this.#start = start
    this.#ready.resolve()
  }

  deliver(message: RelayedMessage, term: number): void {
    if (this.#start === undefined || (term === this.#start.term && message.index <= this.#start.index)) return
    this.#unread.push(message)
    this.#arrival.resolve()
  }

  markGap(): void {
    if (this.#start === undefined) return
    this.#unread.push(gap)
    this.#arrival.resolve()
  }

  /** @param error Thrown to the reader, if given. */
  close(error?: unknown): void {
    if (this.#end !== undefined) return
    this.#end = { error }
    this.#options.signal?.removeEventListener('abort', this.#abort)
    this.#onClose()
    this.#ready.resolve()
    this.#arrival.resolve()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  [Symbol.asyncIterator](): AsyncIterator<unknown> {
    const messages = this.#read()
    return {
      next: () => messages.next(),
      // A generator handles `return` only after a pending `next`, so close first.
      return: () => {
        this.close()
        return messages.return()
      },
    }
  }

  async *#read(): AsyncGenerator<unknown, void> {
    try {
      for (let read = 0; this.#end === undefined;) {
        // `gone` counts the messages that have left the buffer. If it has grown since the last read, an overflow has dropped
        // some.
        const hasOverflowed = this.#unread.gone > read
        const item = this.#unread.shift()
        read = this.#unread.gone
        if (hasOverflowed || item === gap) notifyListener('onGap', this.#options.onGap?.bind(this.#options))
        if (item === undefined) {
          this.#arrival = Promise.withResolvers<void>()
          await this.#arrival.promise
        } else if (item !== gap) yield decode(item.data, messageBytesMax)
      }
      if (this.#end.error !== undefined) throw this.#end.error
    } finally {
      this.close()
    }
  }
}
