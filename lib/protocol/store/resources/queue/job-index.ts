/**
 * Every manager's in-memory index of one queue's jobs, sorted so that no operation visits more jobs than it changes. Jobs with
 * the same `group` run one at a time, in order. A job's `hold` names the lease of the worker that runs it; the hold is "revoked"
 * if the job was cancelled or replaced and that attempt has not ended yet. Pure.
 */
import {
  isFinished,
  isRevoked,
  type JobRecord,
  jobStates,
  listedState,
  type QueueJobState,
} from '../../../../model/apps/queue.js'
import { OrderedList } from '../../collections/ordered-list.js'

/**
 * `atMs` is when the job is due, began its attempt or finished, depending on its state. `seq` is the order in which jobs were
 * added.
 */
export type TimePosition = Pick<JobRecord, 'atMs' | 'seq'>
type GroupPosition = Pick<JobRecord, 'group' | 'seq'>
export type JobIndexView = Omit<JobIndex, 'put'>

/**
 * A job that has lost this many workers is suspected of crashing them. A process runs only one suspect of a queue at a time, so
 * that jobs that merely ran concurrently with the culprit do not keep dying with it. With 1, an ordinary crash would slow down
 * all the jobs that it interrupted.
 */
const suspectLosses = 2

const byTime = (a: TimePosition, b: TimePosition): number => a.atMs - b.atMs || a.seq - b.seq
const byPriority = (a: JobRecord, b: JobRecord): number => b.priority - a.priority || byTime(a, b)
const byGroup = (a: GroupPosition, b: GroupPosition): number => (a.group === b.group ? a.seq - b.seq : a.group < b.group ? -1 : 1)

export class JobIndex {
  /** The queue's key in the tables: `keyIn(namespace, name)`. */
  readonly key: string
  readonly #jobs = new Map<string, JobRecord>()
  readonly #states = Object.fromEntries(jobStates.map((state) => [state, new OrderedList(byTime)])) as Record<
    QueueJobState,
    OrderedList<JobRecord, TimePosition>
  >
  /** Each waiting job is in one of these two. */
  readonly #ready = new OrderedList<JobRecord>(byPriority)
  readonly #suspects = new OrderedList<JobRecord>(byPriority)
  readonly #leasesWithSuspect = new Map<string, number>()
  /** The unfinished jobs that have a group. */
  readonly #grouped = new OrderedList<JobRecord, GroupPosition>(byGroup)
  readonly #revoked = new Set<JobRecord>()
  readonly #revokedByGroup = new Map<string, JobRecord>()
  readonly #lostByGroup = new Map<string, JobRecord>()
  #reserved = 0
  #sizeBytes = 0
  #spentBytes = 0
  #deadBytes = 0

  constructor(key: string) {
    this.key = key
  }

  get size(): number {
    return this.#jobs.size
  }
  get sizeBytes(): number {
    return this.#sizeBytes
  }
  /** The number of completed and cancelled jobs. They are kept as history, and may be evicted for new jobs. */
  get spent(): number {
    return this.#states.completed.size + this.#states.cancelled.size
  }
  get firstSpent(): JobRecord | undefined {
    const [completed, cancelled] = [this.#states.completed.first, this.#states.cancelled.first]
    return cancelled !== undefined && (completed === undefined || byTime(cancelled, completed) < 0) ? cancelled : completed
  }
  /** The jobs with a revoked hold, in no fixed order. */
  get revoked(): ReadonlySet<JobRecord> {
    return this.#revoked
  }
  get spentBytes(): number {
    return this.#spentBytes
  }
  get deadBytes(): number {
    return this.#deadBytes
  }
  get(id: string): JobRecord | undefined {
    return this.#jobs.get(id)
  }
  count(state: QueueJobState): number {
    return this.#states[state].size
  }
  /** The job with the earliest `atMs`. */
  first(state: QueueJobState): JobRecord | undefined {
    return this.#states[state].first
  }
  /** Ordered by `atMs`. */
  slice(state: QueueJobState, count: number, from?: TimePosition): readonly JobRecord[] {
    return this.#states[state].slice(count, from)
  }
  /** The earliest delayed jobs, except those that are reserved for a late result from a worker whose lease expired. */
  nextDue(count: number): readonly JobRecord[] {
    const jobs = this.slice('delayed', count + this.#reserved)
    return jobs.filter(({ tries }) => tries.reservation === undefined).slice(0, count)
  }
  /** The job for which the rest of the group waits. */
  headOf(group: string): JobRecord | undefined {
    const [job] = this.#grouped.slice(1, { group, seq: 0 })
    return this.#revokedByGroup.get(group) ?? (job?.group === group ? job : undefined)
  }
  /** The group's job whose worker lost its lease but may still report a success (`lostTurn`). A group has at most one. */
  lostIn(group: string): JobRecord | undefined {
    return this.#lostByGroup.get(group)
  }
  /** The waiting job that this lease gets next. */
  nextFor(lease: string): JobRecord | undefined {
    const ready = this.#ready.first
    const suspect = this.#leasesWithSuspect.has(lease) ? undefined : this.#suspects.first
    return suspect !== undefined && (ready === undefined || byPriority(suspect, ready) < 0) ? suspect : ready
  }

  put(id: string, was: JobRecord | undefined, job: JobRecord | undefined): void {
    if (was !== undefined) this.#updateIndexes(was, 'delete')
    if (job === undefined) this.#jobs.delete(id)
    else {
      this.#jobs.set(job.id, job)
      this.#updateIndexes(job, 'add')
    }
  }

  #updateIndexes(job: JobRecord, action: 'add' | 'delete'): void {
    const by = action === 'add' ? 1 : -1
    const isSuspect = job.tries.losses >= suspectLosses
    // A job with a revoked hold is listed as `active`, because its attempt still runs.
    const state = listedState(job)
    this.#states[state][action](job)
    if (job.tries.reservation !== undefined) this.#reserved += by
    if (isRevoked(job)) this.#revoked[action](job)
    // Only a revoked hold has a `group`: the group that its attempt still blocks.
    if (job.hold?.group) updateGroupMap(this.#revokedByGroup, job.hold.group, job, action)
    if (job.group !== '' && job.tries.lostTurn !== undefined) updateGroupMap(this.#lostByGroup, job.group, job, action)
    if (job.state === 'waiting') (isSuspect ? this.#suspects : this.#ready)[action](job)
    if (job.group !== '' && !isFinished(job)) this.#grouped[action](job)
    const bytes = by * bytesOf(job)
    this.#sizeBytes += bytes
    if (state === 'completed' || state === 'cancelled') this.#spentBytes += bytes
    if (state === 'dead') this.#deadBytes += bytes
    if (!isSuspect || job.hold === undefined) return
    const count = (this.#leasesWithSuspect.get(job.hold.lease) ?? 0) + by
    if (count === 0) this.#leasesWithSuspect.delete(job.hold.lease)
    else this.#leasesWithSuspect.set(job.hold.lease, count)
  }
}

function updateGroupMap(jobs: Map<string, JobRecord>, group: string, job: JobRecord, action: 'add' | 'delete'): void {
  if (action === 'add') jobs.set(group, job)
  else if (jobs.get(group) === job) jobs.delete(group)
}

/** What counts against the limit on bytes. */
export function bytesOf({ id, group, data, result, tries }: JobRecord): number {
  let bytes = id.length + group.length + data.length + result.length
  for (const { message, stack = '' } of tries.errors) bytes += message.length + stack.length
  return bytes
}
