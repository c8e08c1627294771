/**
 * Every manager's in-memory index of job schedules, which add jobs to a queue by a cron expression or an interval. They are
 * sorted in the orders that the leader needs, so that no query visits more schedules than it returns. Pure.
 */
import { type JobScheduleRecord, wakeMsOf } from '../../../../model/apps/job-schedule.js'
import { keyIn, namespaceOfKey } from '../../../../model/apps/lease.js'
import { jobKey } from '../../../../model/apps/queue.js'
import { NamespaceCounter, type NamespaceCounts } from '../../collections/namespace-counter.js'
import { OrderedList } from '../../collections/ordered-list.js'
import { SortedTable } from '../../collections/sorted-table.js'

export type ScheduleIndexView = Omit<ScheduleIndex, 'put'>
type Order = (a: JobScheduleRecord, b: JobScheduleRecord) => number

const byText = (a: string, b: string): number => (a === b ? 0 : a < b ? -1 : 1)
const byKey: Order = (a, b) => byText(a.queue, b.queue) || byText(a.id, b.id)
/**
 * Orders by when the leader next has to act. That is Infinity for a finished schedule, so two of them differ by NaN, which counts
 * as a tie.
 */
const byWake: Order = (a, b) => wakeMsOf(a) - wakeMsOf(b) || byKey(a, b)
const byLatestPlan: Order = (a, b) => b.plannedAtMs - a.plannedAtMs || byKey(a, b)

export class ScheduleIndex {
  /** By `jobKey`. */
  readonly #records = new SortedTable<JobScheduleRecord>()
  readonly #byWake = new OrderedList(byWake)
  readonly #byLatestPlan = new OrderedList(byLatestPlan)
  readonly #ofNamespaces = new NamespaceCounter()
  /** By the queue's key. */
  readonly #ofQueues = new Map<string, { count: number } & Record<'delayed' | 'skipping', Set<JobScheduleRecord>>>()

  get counts(): NamespaceCounts {
    return this.#ofNamespaces
  }
  /** @param key `jobKey(queue, id)` */
  get(key: string): JobScheduleRecord | undefined {
    return this.#records.get(key)
  }
  countOf(queue: string): number {
    return this.#ofQueues.get(queue)?.count ?? 0
  }
  /** The schedules whose due job cannot be added at present, in no fixed order. */
  delayedOf(queue: string): ReadonlySet<JobScheduleRecord> | undefined {
    return this.#ofQueues.get(queue)?.delayed
  }
  /** The schedules that have skipped at least their last two occurrences, in no fixed order. */
  skippingOf(queue: string): Iterable<JobScheduleRecord> {
    return this.#ofQueues.get(queue)?.skipping ?? []
  }
  /** Ordered by id. */
  ofQueue(queue: string, after?: string): Iterable<JobScheduleRecord> {
    return this.#records.valuesWithPrefix(jobKey(queue, ''), after === undefined ? '' : jobKey(queue, after))
  }
  ofTenant(namespace: string): Iterable<JobScheduleRecord> {
    return this.#records.valuesWithPrefix(keyIn(namespace, ''))
  }
  /** Ordered by `wakeMsOf`. */
  earliest(count: number): readonly JobScheduleRecord[] {
    return this.#byWake.slice(count)
  }
  /**
   * The schedules whose next due time was computed most recently. A `plannedAtMs` in the future shows that the clock was set
   * back.
   */
  lastPlanned(count: number): readonly JobScheduleRecord[] {
    return this.#byLatestPlan.slice(count)
  }
  rows() {
    return this.#records.rows('queueSchedule' as const)
  }

  put(key: string, schedule: JobScheduleRecord | undefined): void {
    const was = this.#records.get(key)
    this.#records.put(key, schedule)
    if (was !== undefined) this.#updateIndexes(was, 'delete')
    if (schedule !== undefined) this.#updateIndexes(schedule, 'add')
  }

  #updateIndexes(schedule: JobScheduleRecord, action: 'add' | 'delete'): void {
    const by = action === 'add' ? 1 : -1
    const ofQueue = this.#ofQueues.get(schedule.queue) ?? { count: 0, delayed: new Set(), skipping: new Set() }
    this.#byWake[action](schedule)
    this.#byLatestPlan[action](schedule)
    this.#ofNamespaces.add(namespaceOfKey(schedule.queue), by)
    if (schedule.delay !== undefined) ofQueue.delayed[action](schedule)
    if ((schedule.skippedInRow ?? 0) > 1) ofQueue.skipping[action](schedule)
    ofQueue.count += by
    if (ofQueue.count === 0) this.#ofQueues.delete(schedule.queue)
    else this.#ofQueues.set(schedule.queue, ofQueue)
  }
}

/** What counts against the limit on bytes. */
export function bytesOfSchedule({
  id,
  group,
  data,
  timing,
}: Pick<JobScheduleRecord, 'id' | 'group' | 'data' | 'timing'>): number {
  return id.length + group.length + data.length + ('cron' in timing ? timing.cron.length : 0)
}
