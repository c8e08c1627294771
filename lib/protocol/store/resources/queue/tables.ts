/**
 * Every manager's in-memory tables of queues, jobs and job schedules, with their indexes and usage counters. Pure.
 *
 * A worker holds its running jobs under a lease. A "turn" is the id of the request in which it took them. A "reserved" job waits
 * for a late result from a worker whose lease expired.
 */
import type { JobScheduleRecord } from '../../../../model/apps/job-schedule.js'
import { keyIn, namespaceOfKey } from '../../../../model/apps/lease.js'
import { type JobRecord, type JobReservation, jobKey, jobStates, type QueueRecord } from '../../../../model/apps/queue.js'
import { defaultNamespace } from '../../../../model/tenants/namespace.js'
import { NamespaceCounter, type NamespaceCounts } from '../../collections/namespace-counter.js'
import { SortedTable } from '../../collections/sorted-table.js'
import type { RowOf } from '../../resource.js'
import { DependencyIndex, type DependencyIndexView } from './dependency-index.js'
import { DroppedJobs } from './dropped-jobs.js'
import { JobIndex, type JobIndexView } from './job-index.js'
import { bytesOfSchedule, ScheduleIndex, type ScheduleIndexView } from './schedule-index.js'

export type QueueView = Omit<QueueTables, 'tables'>
/** Without `id`, the queue's own record was written, or retention may now drop one of its jobs. */
export type QueueObserver = (queue: string, id?: string, job?: JobRecord, was?: JobRecord) => void

const noJobs: JobIndexView = new JobIndex('')

export class QueueTables {
  readonly dropped = new DroppedJobs()
  readonly #records = new SortedTable<QueueRecord>()
  readonly #schedules = new ScheduleIndex()
  readonly #indexes = new Map<string, JobIndex>()
  readonly #dependencies = new DependencyIndex(
    (key) => this.job(key),
    (key) => this.#reindex(key),
  )
  /** The active jobs of each lease, by turn. */
  readonly #held = new Map<string, { count: number; readonly turns: Map<string, Set<JobRecord>> }>()
  /** The reserved jobs, by the id of the expired lease. */
  readonly #reserved = new Map<string, Set<JobRecord>>()
  readonly #use = { queues: new NamespaceCounter(), jobs: new NamespaceCounter(), bytes: new NamespaceCounter() }
  readonly #spent = { jobs: new NamespaceCounter(), bytes: new NamespaceCounter() }
  readonly #observers = new Set<QueueObserver>()
  #errorCount = 0

  readonly tables = {
    queue: {
      get: (key: string) => this.#records.get(key),
      put: (key: string, record: QueueRecord | undefined) => this.#putQueue(key, record),
      rows: (kind: 'queue') => this.#records.rows(kind),
    },
    queueJob: {
      // A key is the queue and the job id, separated by NUL. `like` is a record with that key, which saves parsing it.
      get: (key: string, like?: JobRecord) => (like === undefined ? this.job(key) : this.#indexes.get(like.queue)?.get(like.id)),
      put: (key: string, job: JobRecord | undefined) => {
        const cut = job === undefined ? key.indexOf('\0') : 0
        this.#putJob(job?.queue ?? key.slice(0, cut), job?.id ?? key.slice(cut + 1), job)
      },
      rows: () => {
        const keys = [...this.#indexes.keys()].sort()
        return jobRows(keys.flatMap((key) => jobStates.map((state) => this.index(key).slice(state, Number.POSITIVE_INFINITY))))
      },
    },
    queueSchedule: {
      get: (key: string) => this.#schedules.get(key),
      put: (key: string, schedule: JobScheduleRecord | undefined) => this.#putSchedule(key, schedule),
      rows: () => this.#schedules.rows(),
    },
  }

  get schedules(): ScheduleIndexView {
    return this.#schedules
  }
  get dependencies(): DependencyIndexView {
    return this.#dependencies
  }
  /** Running sums for each namespace. A schedule counts as a job. */
  get use(): Readonly<Record<'queues' | 'jobs' | 'bytes', NamespaceCounts>> {
    return this.#use
  }
  /** The part of `use` that completed and cancelled jobs take. They can be evicted. */
  get spent(): Readonly<Record<'jobs' | 'bytes', NamespaceCounts>> {
    return this.#spent
  }
  /** The errors that are stored with all jobs. */
  get errorCount(): number {
    return this.#errorCount
  }
  /** @param key `keyIn(namespace, name)` */
  record(key: string): QueueRecord | undefined {
    return this.#records.get(key)
  }
  /** Empty for an unknown queue. Call this again after a write, which may replace the index. */
  index(key: string): JobIndexView {
    return this.#indexes.get(key) ?? noJobs
  }
  /** @param key `jobKey(queue, id)` */
  job(key: string): JobRecord | undefined {
    const cut = key.indexOf('\0')
    return this.#indexes.get(key.slice(0, cut))?.get(key.slice(cut + 1))
  }
  all(): Iterable<QueueRecord> {
    return this.#records.values()
  }
  allIn(namespace: string | undefined = defaultNamespace): Iterable<QueueRecord> {
    // The keys of all tenants sort before those of `default`.
    return namespace === defaultNamespace
      ? this.#records.valuesWithPrefix('', '\x02')
      : this.#records.valuesWithPrefix(keyIn(namespace, ''))
  }
  countHeldBy(lease: string): number {
    return this.#held.get(lease)?.count ?? 0
  }
  /** In no fixed order. */
  heldBy(lease: string): JobRecord[] {
    return [...(this.#held.get(lease)?.turns.values() ?? [])].flatMap((jobs) => [...jobs])
  }
  /** The turns in which the lease's jobs were taken. */
  turnsOf(lease: string): readonly string[] {
    return [...(this.#held.get(lease)?.turns.keys() ?? [])]
  }
  /** In the order of taking, unless the tables were restored since. */
  takenIn(lease: string, turn: string): readonly JobRecord[] {
    return [...(this.#held.get(lease)?.turns.get(turn) ?? [])]
  }
  /** One for each expired lease that still has reserved jobs. */
  reservations(): readonly JobReservation[] {
    return [...this.#reserved.values()].flatMap(([job]) => job?.tries.reservation ?? [])
  }
  /** In no fixed order. */
  reservedFor(lease: string): JobRecord[] {
    return [...(this.#reserved.get(lease) ?? [])]
  }

  /** Reports each write while its command is still being applied. If the write is undone, that is reported too. */
  observe(observer: QueueObserver): () => void {
    this.#observers.add(observer)
    return () => this.#observers.delete(observer)
  }

  #putQueue(key: string, record: QueueRecord | undefined): void {
    const was = this.#records.get(key)
    this.#use.queues.add((record ?? was)?.namespace, Number(record !== undefined) - Number(was !== undefined))
    this.#records.put(key, record)
    for (const observer of this.#observers) observer(key)
  }

  #putSchedule(key: string, schedule: JobScheduleRecord | undefined): void {
    const [was, namespace] = [this.#schedules.get(key), namespaceOfKey(key)]
    this.#use.jobs.add(namespace, Number(schedule !== undefined) - Number(was !== undefined))
    this.#use.bytes.add(namespace, (schedule ? bytesOfSchedule(schedule) : 0) - (was ? bytesOfSchedule(was) : 0))
    this.#schedules.put(key, schedule)
  }

  /** A job has got its first dependent, or lost its last. */
  #reindex(key: string): void {
    const job = this.job(key)
    if (job === undefined) return
    this.#indexJob(job.queue, job.id, job)
    for (const observer of this.#observers) observer(job.queue)
  }

  /** Returns the previous record. */
  #indexJob(queue: string, id: string, job: JobRecord | undefined): JobRecord | undefined {
    const index = this.#indexes.get(queue) ?? new JobIndex(queue)
    const was = index.get(id)
    const { size, sizeBytes, spent, spentBytes } = index
    index.put(id, was, job, this.#dependencies.isNeeded(queue, id))
    if (index.size === 0) this.#indexes.delete(queue)
    else if (size === 0) this.#indexes.set(queue, index)
    const namespace = namespaceOfKey(queue)
    this.#use.jobs.add(namespace, index.size - size)
    this.#use.bytes.add(namespace, index.sizeBytes - sizeBytes)
    if (index.spent !== spent || index.spentBytes !== spentBytes) {
      this.#spent.jobs.add(namespace, index.spent - spent)
      this.#spent.bytes.add(namespace, index.spentBytes - spentBytes)
    }
    return was
  }

  #putJob(queue: string, id: string, job: JobRecord | undefined): void {
    const was = this.#indexJob(queue, id, job)
    this.#dependencies.update(queue, id, was, job)
    this.#errorCount += (job?.tries.errors.length ?? 0) - (was?.tries.errors.length ?? 0)
    if (was !== undefined) this.#indexHold(was, -1)
    if (job !== undefined) this.#indexHold(job, 1)
    if (was?.tries.reservation !== undefined) this.#indexReservation(was.tries.reservation, was, 'delete')
    if (job?.tries.reservation !== undefined) this.#indexReservation(job.tries.reservation, job, 'add')
    if (job !== undefined && job.seq !== was?.seq) this.dropped.markReused(queue, id)
    for (const observer of this.#observers) observer(queue, id, job, was)
  }

  #indexReservation({ lease }: JobReservation, job: JobRecord, action: 'add' | 'delete'): void {
    const jobs = this.#reserved.get(lease) ?? new Set()
    jobs[action](job)
    if (jobs.size === 0) this.#reserved.delete(lease)
    else this.#reserved.set(lease, jobs)
  }

  #indexHold(job: JobRecord, by: 1 | -1): void {
    if (job.hold === undefined) return
    const { lease, turn } = job.hold
    const held = this.#held.get(lease) ?? { count: 0, turns: new Map<string, Set<JobRecord>>() }
    const jobs = held.turns.get(turn) ?? new Set()
    held.count += by
    if (by === 1) this.#held.set(lease, held)
    if (by === 1) held.turns.set(turn, jobs.add(job))
    else if (jobs.delete(job) && jobs.size === 0) held.turns.delete(turn)
    if (held.count === 0) this.#held.delete(lease)
  }
}

function* jobRows(lists: readonly (readonly JobRecord[])[]): Generator<RowOf<'queueJob', string, JobRecord>> {
  for (const jobs of lists) for (const record of jobs) yield { kind: 'queueJob', key: jobKey(record.queue, record.id), record }
}
