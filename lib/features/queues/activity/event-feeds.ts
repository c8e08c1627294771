/**
 * Streams the events of queue jobs from the leader to subscribers. The queues of a namespace share a channel with one backlog of
 * recent events, from which a reader resumes after reconnecting. A queue's events are kept only while it has a recording.
 */

import type { Clock } from '../../../base/clock.js'
import type { LabelledBacklog } from '../../../model/apps/backlog-pages.js'
import { namespaceOfKey } from '../../../model/apps/lease.js'
import { MessageBacklog } from '../../../model/apps/topic-backlog.js'
import type { EventPage, EventPosition } from '../../../protocol/contract/apps/queues.js'
import { WakeFeed } from '../leader/feed.js'

export interface RecordedEvent {
  readonly queue: string
  readonly data: Uint8Array
}

/** A channel's metadata, which is handed over to the next leader with its backlog. */
export interface ChannelLabel {
  readonly owner: string
  readonly recordings: readonly Pick<Recording, 'queue' | 'id' | 'last'>[]
}

export interface EventDeps {
  readonly clock: Clock
  readonly term: number
  /** The id of the namespace that has this name now. A later namespace of the same name may belong to another tenant. */
  idOf(tenant: string): string | undefined
  /** The limit of a tenant's backlog, given the number of namespaces that have one. */
  bytesMaxOf(tenant: string, channels: number): number
}

interface Channel {
  /** The id of its namespace. */
  readonly owner: string
  readonly backlog: MessageBacklog<RecordedEvent>
  /** By the queue's key. */
  readonly recordings: Map<string, Recording>
}

/** Exists while a queue has a reader, and for `reconnectMs` afterwards. */
interface Recording {
  readonly queue: string
  readonly id: string
  /** The number of the queue's last event. */
  last: number
  readonly readers: Set<Reader>
  cancelExpiry?: () => void
}

interface Reader {
  readonly feed: WakeFeed
  /** The number of the last event that it has been sent. Undefined while it has all events of its queue. */
  after: number | undefined
}

/** Longer than a reader takes to notice a stream that hangs. */
const reconnectMs = 30_000

export class EventFeeds {
  readonly #deps: EventDeps
  /** By `owner`. */
  readonly #channels = new Map<string, Channel>()
  #recordingCount = 0

  constructor(deps: EventDeps) {
    this.#deps = deps
  }

  isRecording(queue: string): boolean {
    return this.#channels.size > 0 && this.#channels.get(this.#ownerOf(queue))?.recordings.has(queue) === true
  }

  feeds(): readonly WakeFeed[] {
    return this.#recordings().flatMap(({ readers }) => [...readers].map(({ feed }) => feed))
  }

  /** The first page comes at once, and tells the reader that it is listening. */
  follow(queue: string, from: EventPosition | undefined, signal: AbortSignal | undefined): AsyncIterable<EventPage> {
    const owner = this.#ownerOf(queue)
    const channel: Channel = this.#channels.get(owner) ?? { owner, backlog: new MessageBacklog(), recordings: new Map() }
    const recording = channel.recordings.get(queue) ?? this.#newRecording(queue)
    const isResumed = from?.recording === recording.id
    const reader: Reader = { feed: new WakeFeed(), after: isResumed && from.index < recording.last ? from.index : undefined }
    this.#channels.set(owner, channel)
    channel.recordings.set(queue, recording)
    recording.cancelExpiry?.()
    recording.readers.add(reader)
    reader.feed.poke()
    const release = (): void => {
      if (recording.readers.delete(reader) && recording.readers.size === 0) this.#expireLater(channel, recording)
    }
    return reader.feed.read(signal, () => ({ isResumed, ...nextPage(channel, recording, reader) }), release)
  }

  publish(queue: string, data: Uint8Array): void {
    const [namespace, channel] = [namespaceOfKey(queue), this.#channels.get(this.#ownerOf(queue))]
    const recording = channel?.recordings.get(queue)
    if (channel === undefined || recording === undefined) return
    const { backlog } = channel
    for (const reader of recording.readers) {
      reader.after ??= backlog.newest
      reader.feed.poke()
    }
    backlog.push({ queue, data })
    recording.last = backlog.newest
    if (namespace !== undefined) backlog.trim(this.#deps.bytesMaxOf(namespace, this.#channels.size))
  }

  backlogs(): readonly LabelledBacklog<ChannelLabel, RecordedEvent>[] {
    return Array.from(this.#channels.values(), ({ owner, backlog, recordings }) => ({
      label: { owner, recordings: Array.from(recordings.values(), ({ queue, id, last }) => ({ queue, id, last })) },
      backlog,
    }))
  }

  inherit({ label: { owner, recordings }, backlog }: LabelledBacklog<ChannelLabel, RecordedEvent>): void {
    const channel: Channel = { owner, backlog, recordings: new Map() }
    this.#channels.set(owner, channel)
    for (const each of recordings) {
      const recording: Recording = { ...each, readers: new Set() }
      channel.recordings.set(each.queue, recording)
      this.#expireLater(channel, recording)
    }
  }

  close(): void {
    for (const feed of this.feeds()) feed.end()
    for (const { cancelExpiry, readers } of this.#recordings()) {
      cancelExpiry?.()
      readers.clear()
    }
    this.#channels.clear()
  }

  #ownerOf(queue: string): string {
    const tenant = namespaceOfKey(queue)
    return tenant === undefined ? '' : (this.#deps.idOf(tenant) ?? 'removed')
  }

  #recordings(): readonly Recording[] {
    return [...this.#channels.values()].flatMap(({ recordings }) => [...recordings.values()])
  }

  #newRecording(queue: string): Recording {
    return { queue, id: `${this.#deps.term}.${++this.#recordingCount}`, last: 0, readers: new Set() }
  }

  #expireLater({ owner, recordings }: Channel, recording: Recording): void {
    recording.cancelExpiry = this.#deps.clock.after(reconnectMs, () => {
      recordings.delete(recording.queue)
      if (recordings.size === 0) this.#channels.delete(owner)
    })
  }
}

function nextPage({ backlog }: Channel, recording: Recording, reader: Reader): EventPage {
  const { after = backlog.newest } = reader
  const { items, last } = backlog.batch(after, ({ queue }) => queue === recording.queue)
  reader.after = last < recording.last ? last : undefined
  if (reader.after !== undefined) reader.feed.poke()
  return { events: items.map(({ data }) => data), hasGap: after < backlog.gone, next: { recording: recording.id, index: last } }
}
