import { nanoid } from 'nanoid'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { retryClassOf } from '../../base/retry.js'
import {
  messageBytesMax,
  pollMs,
  type RelayedMessage,
  type TopicPage,
  type TopicPosition,
  topicsMax,
} from '../../model/apps/topic.js'
import { namespaceRemoved } from '../../model/tenants/namespace.js'
import type { SubscribeOptions, Subscription } from '../../protocol/contract/apps/topics.js'
import type { ControlCaller } from '../../protocol/contract/control.js'
import { Mailbox } from './mailbox.js'

const retryMs = 200
/** More than a cluster has nodes. Beyond this number, the least recently active sender is forgotten. */
const sendersMax = 20_000

/**
 * Fetches the messages for all pub/sub subscriptions of a process with one long poll to the leader, which runs only while there
 * are subscriptions.
 */
export class TopicReceiver {
  readonly #caller: ControlCaller
  readonly #clock: Clock
  readonly #byTopic = new Map<string, Set<Mailbox>>()
  /** New subscriptions, which become ready with the first response to a poll that includes their topic. */
  readonly #opening = new Set<Mailbox>()
  /** The last serial number delivered from each sender, to drop duplicates. */
  readonly #serials = new Map<string, number>()
  #poll: { readonly cancel: AbortController; readonly wait: boolean } | undefined

  constructor(caller: ControlCaller, clock: Clock) {
    this.#caller = caller
    this.#clock = clock
  }

  subscribe(topic: string, options: SubscribeOptions): Subscription {
    if (!this.#byTopic.has(topic) && this.#byTopic.size >= topicsMax) {
      const message = `subscribe to ${topic}: at most ${topicsMax} topics for one peer or client; close some subscriptions, or share a topic`
      throw new SkeinError('ERR_SKEIN_TOO_LARGE', message, { what: 'topics', size: topicsMax + 1, limit: topicsMax })
    }
    const mailboxes = this.#byTopic.get(topic) ?? new Set()
    const mailbox: Mailbox = new Mailbox(options, () => {
      this.#opening.delete(mailbox)
      mailboxes.delete(mailbox)
      if (mailboxes.size === 0) this.#byTopic.delete(topic)
      if (this.#byTopic.size === 0) this.#poll?.cancel.abort()
    })
    this.#byTopic.set(topic, mailboxes.add(mailbox))
    this.#opening.add(mailbox)
    if (options.signal?.aborted || this.#caller.stopping?.aborted) mailbox.close()
    else if (this.#poll === undefined) void this.#run()
    else if (this.#poll.wait) this.#poll.cancel.abort()
    return mailbox
  }

  /** Resolves when all present subscriptions are ready. */
  subscribed(): Promise<unknown> {
    return Promise.all([...this.#opening].map(({ ready }) => ready))
  }

  /** Never rejects: a final error goes to the readers. */
  async #run(): Promise<void> {
    const stop = (): void => this.#closeAll(undefined)
    this.#caller.stopping?.addEventListener('abort', stop)
    let after: TopicPosition | undefined
    let namespaceId: string | undefined
    while (this.#byTopic.size > 0) {
      const opening = [...this.#opening]
      this.#poll = { cancel: new AbortController(), wait: opening.length === 0 }
      const { signal } = this.#poll.cancel
      const params = {
        topics: [...this.#byTopic.keys()],
        wait: this.#poll.wait,
        bytesMax: messageBytesMax,
        ...(after && { after }),
      }
      try {
        const page = await this.#caller.call('topics.poll', params, { requestId: nanoid(), deadlineMs: 1.5 * pollMs, signal })
        namespaceId ??= page.namespace?.id
        if (page.namespace !== undefined && page.namespace.id !== namespaceId) throw namespaceRemoved(page.namespace.name)
        this.#take(page, opening)
        after = page.next
      } catch (error) {
        if (signal.aborted) continue
        if (retryClassOf(error) === undefined) this.#closeAll(error)
        else await pause(this.#clock, retryMs, signal)
      }
    }
    this.#poll = undefined
    this.#caller.stopping?.removeEventListener('abort', stop)
  }

  #take({ messages, next: { term }, newest, hasGap }: TopicPage, opening: readonly Mailbox[]): void {
    if (hasGap) for (const mailbox of this.#all()) mailbox.markGap()
    for (const message of messages) {
      if (this.#isNew(message)) for (const mailbox of this.#byTopic.get(message.topic) ?? []) mailbox.deliver(message, term)
    }
    for (const mailbox of opening) if (this.#opening.delete(mailbox)) mailbox.open({ term, index: newest })
  }

  #isNew({ sender, serial }: RelayedMessage): boolean {
    if (serial <= (this.#serials.get(sender) ?? 0)) return false
    this.#serials.delete(sender)
    this.#serials.set(sender, serial)
    if (this.#serials.size > sendersMax) this.#serials.delete(this.#serials.keys().next().value as string)
    return true
  }

  #closeAll(error: unknown): void {
    for (const mailbox of this.#all()) mailbox.close(error)
  }

  #all(): readonly Mailbox[] {
    return [...this.#byTopic.values()].flatMap((mailboxes) => [...mailboxes])
  }
}
