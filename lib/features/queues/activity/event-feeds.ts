/** Sends the events of jobs to those who listen. The queues of a namespace share one backlog, which holds only unsent events. */

import { namespaceOfKey } from '../../../model/apps/lease.js'
import { Backlog } from '../../../model/apps/topic-backlog.js'
import type { EventPage } from '../../../protocol/contract/apps/queues.js'
import { Feed } from '../leader/feed.js'

interface Reader {
  readonly queue: string
  readonly feed: Feed
  /** The number of the last event that it has been sent. Undefined while it has all events of its queue. */
  after: number | undefined
}

interface Channel {
  readonly backlog: Backlog<{ readonly queue: string; readonly data: Uint8Array }>
  readonly readers: Set<Reader>
}

export class EventFeeds {
  readonly #channels = new Map<string | undefined, Channel>()
  /** By the queue's key. */
  readonly #readers = new Map<string, Set<Reader>>()
  readonly #bytesMaxOf: (tenant: string, channels: number) => number

  /** @param bytesMaxOf The limit of a tenant's backlog, given the number of namespaces that have one. */
  constructor(bytesMaxOf: (tenant: string, channels: number) => number) {
    this.#bytesMaxOf = bytesMaxOf
  }

  hasReader(queue: string): boolean {
    return this.#readers.has(queue)
  }

  feeds(): readonly Feed[] {
    return [...this.#channels.values()].flatMap(({ readers }) => [...readers].map(({ feed }) => feed))
  }

  /** The first page comes at once, and tells the reader that it is listening. */
  follow(queue: string, signal: AbortSignal | undefined): AsyncIterable<EventPage> {
    const [namespace, reader]: [string | undefined, Reader] = [
      namespaceOfKey(queue),
      { queue, feed: new Feed(), after: undefined },
    ]
    const channel: Channel = this.#channels.get(namespace) ?? { backlog: new Backlog(), readers: new Set() }
    const ofQueue = this.#readers.get(queue) ?? new Set()
    channel.readers.add(reader)
    this.#channels.set(namespace, channel)
    this.#readers.set(queue, ofQueue.add(reader))
    reader.feed.poke()
    const release = (): void => {
      if (ofQueue.delete(reader) && ofQueue.size === 0) this.#readers.delete(queue)
      if (channel.readers.delete(reader) && channel.readers.size === 0) this.#channels.delete(namespace)
    }
    return reader.feed.read(signal, () => nextPage(channel, reader), release)
  }

  publish(queue: string, data: Uint8Array): void {
    const namespace = namespaceOfKey(queue)
    const backlog = this.#channels.get(namespace)?.backlog
    if (backlog === undefined) return
    for (const reader of this.#readers.get(queue) ?? []) {
      reader.after ??= backlog.newest
      reader.feed.poke()
    }
    backlog.push({ queue, data })
    if (namespace !== undefined) backlog.trim(this.#bytesMaxOf(namespace, this.#channels.size))
  }
}

function nextPage({ backlog, readers }: Channel, reader: Reader): EventPage {
  if (reader.after === undefined) return { events: [], hasGap: false }
  const hasGap = reader.after < backlog.gone
  const { items, last } = backlog.batch(reader.after, ({ queue }) => queue === reader.queue)
  reader.after = last < backlog.newest ? last : undefined
  if (reader.after !== undefined) reader.feed.poke()
  let sent = backlog.newest
  for (const { after = sent } of readers) sent = Math.min(sent, after)
  while (backlog.gone < sent) backlog.shift()
  return { events: items.map(({ data }) => data), hasGap }
}
