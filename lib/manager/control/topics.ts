/** Relays broadcasts. The leader keeps its term's recent messages in memory, and subscribers poll for them. */

import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Params } from '../../contract/control.js'
import type { topicVerbs } from '../../contract/topics.js'
import { pollMs, type RelayedMessage, type TopicPage } from '../../model/topic.js'
import { Backlog } from '../../model/topic-backlog.js'
import { scan } from '../../wire/scan.js'
import type { Handlers } from './handlers.js'
import type { ControlWorld } from './world.js'

interface TopicWorld extends Pick<ControlWorld, 'clock' | 'term'> {
  status(): { readonly term: number }
}

export function topicHandlers(world: TopicWorld): Handlers<keyof typeof topicVerbs> {
  let current: TopicRelay | undefined
  const relay = (): TopicRelay => {
    if (current !== undefined) return current
    world.term().addEventListener('abort', () => {
      current?.wakeAll()
      current = undefined
    })
    current = new TopicRelay(world.clock, world.status().term)
    return current
  }
  return {
    'topics.send': async (params) => relay().send(params),
    'topics.poll': (params, { signal }) => relay().poll(params, signal),
  }
}

class TopicRelay {
  readonly #clock: Clock
  readonly #term: number
  readonly #recent = new Backlog<RelayedMessage>()
  /** The function that wakes each waiting poll, with the poll's topics. */
  readonly #waiting = new Map<() => void, ReadonlySet<string>>()

  constructor(clock: Clock, term: number) {
    this.#clock = clock
    this.#term = term
  }

  send({ sender, messages }: Params<'topics.send'>): null {
    // A message that does not decode would end the loop of every subscriber.
    if (messages.some(({ data }) => scan(data) !== undefined))
      throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', 'topics.send: a message does not decode', { path: 'messages' })
    const topics = [...new Set(messages.map(({ topic }) => topic))]
    // Wake first, so that each poll continues from the position before these messages.
    for (const [wake, wanted] of this.#waiting) if (topics.some((topic) => wanted.has(topic))) wake()
    for (const message of messages) this.#recent.push({ ...message, sender, index: this.#recent.newest + 1 })
    return null
  }

  async poll({ topics, after, wait }: Params<'topics.poll'>, signal: AbortSignal | undefined): Promise<TopicPage> {
    const wanted = new Set(topics)
    if (after !== undefined && after.term !== this.#term) return { ...this.#page(wanted, 0), hasGap: true }
    const page = this.#page(wanted, after?.index ?? this.#recent.newest)
    if (!wait || page.hasGap || page.messages.length > 0 || signal?.aborted) return page
    return this.#page(wanted, await this.#wait(wanted, signal))
  }

  wakeAll(): void {
    for (const wake of this.#waiting.keys()) wake()
  }

  /** Resolves with an index up to which no wanted message has come. A flood on other topics thus causes no gap. */
  #wait(wanted: ReadonlySet<string>, signal: AbortSignal | undefined): Promise<number> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        signal?.removeEventListener('abort', wake)
        this.#waiting.delete(wake)
        resolve(this.#recent.newest)
      }
      const cancel = this.#clock.after(pollMs, wake)
      signal?.addEventListener('abort', wake)
      this.#waiting.set(wake, wanted)
    })
  }

  #page(wanted: ReadonlySet<string>, after: number): TopicPage {
    const { items, last } = this.#recent.batch(after, ({ topic }) => wanted.has(topic))
    return {
      messages: items,
      next: { term: this.#term, index: last },
      newest: this.#recent.newest,
      hasGap: after < this.#recent.gone,
    }
  }
}
