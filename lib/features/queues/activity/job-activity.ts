/**
 * The leader's side of the progress, logs and events of queue jobs. Events are derived from changes to the job records. None of
 * this is written to the Raft log, and only the events are handed over to the next leader.
 */
import type { Clock } from '../../../base/clock.js'
import { packData, unpackData } from '../../../base/wire/app-data.js'
import type { LabelledBacklog } from '../../../model/apps/backlog-pages.js'
import { progressBytesMax } from '../../../model/apps/job-activity.js'
import { keyIn } from '../../../model/apps/lease.js'
import type { JobRecord } from '../../../model/apps/queue.js'
import { tenantsBacklogBytesMax } from '../../../model/apps/topic.js'
import { namespaceRemoved } from '../../../model/tenants/namespace.js'
import type { ActivityUpdate, EventPage, EventPosition, QueueEvent } from '../../../protocol/contract/apps/queues.js'
import { quotaOf } from '../../../protocol/store/resources/namespace/quotas.js'
import type { StoreView } from '../../../protocol/store/view.js'
import type { Backlogs } from '../../topics/handover.js'
import { ActivityStore } from './activity-store.js'
import { type ChannelLabel, EventFeeds, type RecordedEvent } from './event-feeds.js'

interface Write {
  readonly queue: string
  readonly id: string
  readonly job: JobRecord | undefined
  readonly was: JobRecord | undefined
  /** The index of its command. */
  readonly version: number
}

interface ActivityLabel extends ChannelLabel {
  /** The backlog has the events of all commands up to this index. */
  readonly version: number
}

/**
 * Observes the cluster state until it is closed. That happens after its term has ended, because commands still commit while
 * leadership moves.
 */
export class JobActivity implements Backlogs<ActivityLabel, RecordedEvent> {
  readonly updates = new ActivityStore()
  readonly events: EventFeeds
  readonly #view: () => StoreView
  readonly #observed: StoreView
  readonly #unobserve: () => void
  /** The writes since the last flush that have not been undone. */
  readonly #writes: Write[] = []
  /** Buffers the events of all queues until `inherit` reveals which queues have readers. */
  #early: [queue: string, event: QueueEvent, version: number][] | undefined = []
  #inheritedVersion = 0

  constructor(view: () => StoreView, clock: Clock, term: number) {
    this.#view = view
    this.events = new EventFeeds({
      clock,
      term,
      idOf: (tenant) => view().namespace(tenant)?.id,
      bytesMaxOf: (tenant, channels) => Math.min(quotaOf(view(), tenant, 'topicBytes') ?? 0, tenantsBacklogBytesMax / channels),
    })
    this.#observed = view()
    this.#unobserve = view().queues.observe((queue, id, job, was) => id !== undefined && this.#written(queue, id, job, was))
  }

  /** Takes over the previous leader's backlogs of recent events, then publishes the buffered events that they lack. */
  inherit(backlogs: readonly LabelledBacklog<ActivityLabel, RecordedEvent>[]): void {
    const early = this.#early ?? []
    this.#early = undefined
    this.#inheritedVersion = backlogs[0]?.label.version ?? 0
    for (const each of backlogs) this.events.inherit(each)
    for (const each of early) this.#publish(...each)
  }

  backlogs(): readonly LabelledBacklog<ActivityLabel, RecordedEvent>[] {
    // A snapshot has replaced the tables, and skipped commands whose events are therefore missing.
    if (this.#view() !== this.#observed) return []
    this.#flush()
    const version = Math.max(this.#observed.version, this.#inheritedVersion)
    return this.events.backlogs().map(({ label, backlog }) => ({ label: { ...label, version }, backlog }))
  }

  close(): void {
    this.#unobserve()
    this.events.close()
  }

  /**
   * Called while a command is applied. A rejected command restores the earlier records in reverse order, which cancels its writes
   * here.
   */
  #written(queue: string, id: string, job: JobRecord | undefined, was: JobRecord | undefined): void {
    if (this.updates.isEmpty && !this.#isWanted(queue)) return
    if (this.#writes.length === 0) queueMicrotask(() => this.#flush())
    const { version } = this.#view()
    const last = this.#writes.at(-1)
    if (last?.version === version && last.job === was && last.was === job) this.#writes.pop()
    else this.#writes.push({ queue, id, job, was, version })
  }

  /** Called between commands. */
  #flush(): void {
    for (const { queue, id, job, was, version } of this.#writes.splice(0)) {
      // A running job that is replaced keeps its row, and starts again from no attempts.
      if (job === undefined || job.tries.attempt === 0) this.updates.forget(queue, id)
      if (this.#isWanted(queue)) for (const event of eventsOf(id, job, was)) this.#publish(queue, event, version)
    }
  }

  /** Stores a worker's updates, except those of an attempt that no longer holds its job. */
  take(queue: string, lease: string, updates: readonly ActivityUpdate[]): void {
    this.#flush()
    for (const update of updates) {
      const job = this.#view().queues.index(queue).get(update.id)
      // `hold` names the lease, and the request (`turn`), under which the job was last taken.
      if (job?.state !== 'active' || job.hold?.lease !== lease || job.hold.turn !== update.turn) continue
      // Bytes that do not decode are refused here, before any reader can meet them.
      const progress = unpackData(update.progress)
      if (this.updates.write(job, update))
        this.#publish(queue, { type: 'progress', id: job.id, progress }, Number.POSITIVE_INFINITY)
    }
  }

  /** @throws {SkeinError} ERR_SKEIN_NOT_FOUND once the namespace is removed */
  async *follow(
    namespace: string,
    name: string,
    from: EventPosition | undefined,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<EventPage> {
    const id = this.#view().namespace(namespace)?.id
    for await (const page of this.events.follow(keyIn(namespace, name), from, signal)) {
      // A later namespace of this name may belong to another tenant.
      if (this.#view().namespace(namespace)?.id !== id) throw namespaceRemoved(namespace)
      yield page
    }
  }

  #isWanted(queue: string): boolean {
    return this.#early !== undefined || this.events.isRecording(queue)
  }

  /** @param version The index of the command that caused the event. */
  #publish(queue: string, event: QueueEvent, version: number): void {
    if (this.#early !== undefined) return void this.#early.push([queue, event, version])
    if (version <= this.#inheritedVersion || !this.events.isRecording(queue)) return
    const data = packData(event, 'event', 2 * progressBytesMax)
    if (!('message' in data)) this.events.publish(queue, data)
  }
}

function* eventsOf(id: string, job: JobRecord | undefined, was: JobRecord | undefined): Generator<QueueEvent> {
  if (job === undefined) return yield { type: 'removed', id }
  if (job.tries.failures > (was?.tries.failures ?? 0)) yield { type: 'failed', id, error: job.tries.errors.at(-1)?.message ?? '' }
  if (job.state !== was?.state) yield { type: job.state, id }
}
