/**
 * An app's subscriptions to the events of a queue. Those of one peer or client share one stream from the leader, and each buffers
 * its events in a `Mailbox`.
 */
import { whenAborted } from '../../../base/async/abort.js'
import type { EventPage, EventPosition } from '../../../protocol/contract/apps/queues.js'
import type { SubscribeOptions, Subscription } from '../../../protocol/contract/apps/topics.js'
import { followStream } from '../../coordination/follow.js'
import type { LeaseProvider } from '../../coordination/lease-provider.js'
import { Mailbox } from '../../topics/mailbox.js'

/** `Mailbox` is made for pub/sub topics. These placeholder positions put every event after the start of every mailbox. */
const start = { term: 0, index: 0 }
const relayed = { topic: '', sender: '', serial: 0, index: 1 }

const streams = new WeakMap<LeaseProvider, Map<string, EventStream>>()

export function subscribeToEvents(holder: LeaseProvider, queue: string, options: SubscribeOptions): Subscription {
  const ofHolder = streams.get(holder) ?? new Map<string, EventStream>()
  const stream = ofHolder.get(queue) ?? new EventStream(holder, queue, () => ofHolder.delete(queue))
  streams.set(holder, ofHolder.set(queue, stream))
  return stream.subscribe(options)
}

class EventStream {
  readonly #holder: LeaseProvider
  readonly #queue: string
  readonly #ended: () => void
  readonly #mailboxes = new Set<Mailbox>()
  readonly #over = new AbortController()
  #state: 'new' | 'opening' | 'open' = 'new'
  #position: EventPosition | undefined

  constructor(holder: LeaseProvider, queue: string, ended: () => void) {
    this.#holder = holder
    this.#queue = queue
    this.#ended = ended
  }

  subscribe(options: SubscribeOptions): Subscription {
    const mailbox: Mailbox = new Mailbox(options, () => {
      this.#mailboxes.delete(mailbox)
      if (this.#mailboxes.size > 0) return
      this.#ended()
      this.#over.abort('over')
    })
    this.#mailboxes.add(mailbox)
    if (options.signal?.aborted || this.#holder.stopped.aborted) mailbox.close()
    else if (this.#state === 'open') mailbox.open(start)
    else if (this.#state === 'new') void this.#run()
    return mailbox
  }

  /** Never rejects: a final error goes to the readers. */
  async #run(): Promise<void> {
    const { deps, stopped } = this.#holder
    const close = (error?: unknown): void => {
      for (const mailbox of this.#mailboxes) mailbox.close(error)
    }
    const unlisten = whenAborted(stopped, () => close())
    const open = (signal: AbortSignal) => {
      this.#state = 'opening'
      return deps.caller.stream('queues.events', { queue: this.#queue, ...(this.#position && { after: this.#position }) }, signal)
    }
    await followStream(deps, this.#over.signal, open, (page) => this.#take(page)).catch(close)
    unlisten()
  }

  #take({ events, hasGap, next, isResumed }: EventPage): void {
    this.#position = next
    for (const mailbox of this.#mailboxes) {
      // A mailbox that has not been opened yet ignores a gap.
      if (hasGap || (this.#state !== 'open' && !isResumed)) mailbox.markGap()
      mailbox.open(start)
      for (const data of events) mailbox.deliver({ ...relayed, data }, start.term)
    }
    this.#state = 'open'
  }
}
