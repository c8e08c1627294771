import { nanoid } from 'nanoid'
import { abortable } from '../../base/async/abort.js'
import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { settlesWithin } from '../../base/pause.js'
import { backlogMax, type SentMessage } from '../../model/apps/topic.js'
import { MessageBacklog } from '../../model/apps/topic-backlog.js'
import type { CallHead } from '../../protocol/contract/call.js'
import type { ControlCaller } from '../../protocol/contract/control.js'

const retryAdvice =
  'the message may have been delivered, so a retry may deliver it twice; put an id in it, by which subscribers skip a repeat'

interface Unsent extends SentMessage {
  readonly endMs: number
  readonly sent: PromiseWithResolvers<void>
  /** The caller has stopped waiting. */
  isAbandoned: boolean
}

/** Sends a process's messages to the leader. Only one batch is under way at a time, so retries cannot reorder messages. */
export class TopicSender {
  readonly #caller: ControlCaller
  readonly #clock: Clock
  readonly #subscribed: () => Promise<unknown>
  readonly #id = nanoid()
  /** Its messages are numbered in order: `newest` is the last that was added, and `gone` the last that was removed. */
  readonly #unsent = new MessageBacklog<Unsent>()
  /** Contains this sender while it sends. */
  readonly #busy: Set<object>

  /** @param subscribed Resolves when this process's subscriptions are ready, so that they miss none of its own messages. */
  constructor(caller: ControlCaller, clock: Clock, busy: Set<object>, subscribed: () => Promise<unknown>) {
    this.#caller = caller
    this.#clock = clock
    this.#busy = busy
    this.#subscribed = subscribed
  }

  async send(topic: string, data: Uint8Array, { deadlineMs, signal, requestId }: CallHead): Promise<void> {
    if (!this.#unsent.hasCapacityFor({ data })) {
      const message = `broadcast to ${topic}: ${backlogMax.messages} messages or ${backlogMax.bytes} bytes are still unsent; await earlier broadcasts first`
      throw new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'unsent messages' })
    }
    const [serial, endMs] = [this.#unsent.newest + 1, this.#clock.now() + deadlineMs]
    const message: Unsent = {
      topic,
      data,
      serial,
      endMs,
      sent: Promise.withResolvers<void>(),
      isAbandoned: signal?.aborted === true,
    }
    this.#unsent.push(message)
    if (!this.#busy.has(this)) void this.#drain()
    const sent = signal === undefined ? message.sent.promise : abortable(message.sent.promise, signal, 'broadcast')
    const isSettled = await settlesWithin(sent, this.#clock, deadlineMs)
    message.isAbandoned = true
    if (isSettled) return await sent
    const text = `broadcast to ${topic}: no leader responded within ${deadlineMs} ms; ${retryAdvice}`
    throw new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', text, { requestId })
  }

  async #drain(): Promise<void> {
    this.#busy.add(this)
    while (this.#unsent.gone < this.#unsent.newest) {
      await Promise.resolve() // messages sent in one turn share a batch
      const { items, last } = this.#unsent.batch(0, ({ isAbandoned }) => !isAbandoned)
      await this.#subscribed()
      await this.#sendBatch(items.filter(({ isAbandoned }) => !isAbandoned))
      while (this.#unsent.gone < last) this.#unsent.shift()
    }
    this.#busy.delete(this)
  }

  /** Never rejects: an error goes to the callers. */
  async #sendBatch(batch: readonly Unsent[]): Promise<void> {
    if (batch.length === 0) return
    const messages = batch.map(({ topic, data, serial }) => ({ topic, data, serial }))
    const deadlineMs = Math.max(1, Math.max(...batch.map(({ endMs }) => endMs)) - this.#clock.now())
    try {
      await this.#caller.call('topics.send', { sender: this.#id, messages }, { requestId: nanoid(), deadlineMs })
      for (const { sent } of batch) sent.resolve()
    } catch (error) {
      for (const { sent, topic } of batch) sent.reject(withoutRetryAdvice(topic, error))
    }
  }
}

/** The general error calls a retry with its `requestId` safe, but every broadcast is a new message. */
function withoutRetryAdvice(topic: string, error: unknown): unknown {
  if (!isSkeinError(error, 'ERR_SKEIN_OUTCOME_UNKNOWN')) return error
  const message = `broadcast to ${topic}: no response came; ${retryAdvice}`
  return new SkeinError('ERR_SKEIN_OUTCOME_UNKNOWN', message, error.detail, { cause: error.cause })
}
