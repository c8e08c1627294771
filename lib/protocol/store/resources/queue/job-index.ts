/**
 * Every manager's in-memory index of one queue's jobs, sorted so that no operation visits more jobs than it changes. Jobs with
 * the same `group` run one at a time, in order. A job's `hold` names the lease of the worker that runs it; the hold is "revoked"
 * if the job was cancelled or replaced and that attempt has not ended yet. Pure.
 */
import { bytesOfFlow } from '../../../../model/apps/job-flow.js'
import {
  isFinished,
  isRevoked,
  type JobRecord,
  jobStates,
  listedState,
  type QueueJobState,
} from '../../../../model/apps/queue.js'
import { OrderedList } from '../../collections/ordered-list.js'
import { byTime, earlierOf, type JobSubset, StateList, type TimePosition } from './state-list.js'

type GroupPosition = Pick<JobRecord, 'group' | 'seq'>
export type JobIndexView = Omit<JobIndex, 'put'>

/**
 * A job that has lost this many workers is suspected of crashing them. A process runs only one suspect of a queue at a time, so
 * that jobs that merely ran concurrently with the culprit do not keep dying with it. With 1, an ordinary crash would slow down
 * all the jobs that it interrupted.
 */
const suspectLosses = 2

const byPriority = (a: JobRecord, b: JobRecord): number => b.priority - a.priority || byTime(a, b)
const byGroup = (a: GroupPosition, b: GroupPosition): number => (a.group === b.group ? a.seq - b.seq : a.group < b.group ? -1 : 1)

export class JobIndex {
  /** The queue's key in the tables: `keyIn(namespace, name)`. */
  readonly key: string
  readonly #jobs = new Map<string, JobRecord>()
  readonly #states = Object.fromEntries(jobStates.map((state) => [state, new StateList()])) as Record<QueueJobState, StateList>
  /** The ids of the jobs that have dependents. */
  readonly #needed = new Set<string>()
  /** Each waiting job is in one of these two. */
  readonly #ready = new OrderedList<JobRecord>(byPriority)
  readonly #suspects = new OrderedList<JobRecord>(byPriority)
  readonly #leasesWithSuspect = new Map<string, number>()
  /** The unfinished jobs that have a group, except those that their dependencies hold back. */
  readonly #grouped = new OrderedList<JobRecord, GroupPosition>(byGroup)
  readonly #revoked = new Set<JobRecord>()
  readonly #revokedByGroup = new Map<string, JobRecord>()
  readonly #lostByGroup = new Map<string, JobRecord>()
  #reserved = 0
  #sizeBytes = 0
  #spent = 0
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
  /** The number of completed and cancelled jobs that no job needs. They are kept as history, and may be evicted for new jobs. */
  get spent(): number {
    return this.#spent
  }
  get firstSpent(): JobRecord | undefined {
    return earlierOf(this.first('completed', 'unneeded'), this.first('cancelled', 'unneeded'))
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
  count(state: QueueJobState, subset: JobSubset = 'all'): number {
    return this.#states[state].count(subset)
  }
  /** The job with the earliest `atMs`. */
  first(state: QueueJobState, subset: JobSubset = 'all'): JobRecord | undefined {
    return this.#states[state].first(subset)
  }
  /** Ordered by `atMs`. */
  slice(state: QueueJobState, count: number, from?: TimePosition, subset: JobSubset = 'all'): readonly JobRecord[] {
    return this.#states[state].slice(subset, count, from)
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

  put(id: string, was: JobRecord | undefined, job: JobRecord | undefined, isNeeded: boolean): void {
    if (was !== undefined) this.#updateIndexes(was, this.#needed.size > 0 && this.#needed.delete(id), 'delete')
    if (job === undefined) this.#jobs.delete(id)
    else {
      this.#jobs.set(job.id, job)
      if (isNeeded) this.#needed.add(job.id)
      this.#updateIndexes(job, isNeeded, 'add')
    }
  }

  #updateIndexes(job: JobRecord, isNeeded: boolean, action: 'add' | 'delete'): void {
    const by = action === 'add' ? 1 : -1
    const isSuspect = job.tries.losses >= suspectLosses
    // A job with a revoked hold is listed as `active`, because its attempt still runs.
    const state = listedState(job)
    this.#states[state].update(job, isNeeded, action)
    if (job.tries.reservation !== undefined) this.#reserved += by
    if (isRevoked(job)) this.#revoked[action](job)
    // Only a revoked hold has a `group`: the group that its attempt still blocks.
    if (job.hold?.group) updateGroupMap(this.#revokedByGroup, job.hold.group, job, action)
    if (job.group !== '' && job.tries.lostTurn !== undefined) updateGroupMap(this.#lostByGroup, job.group, job, action)
    if (job.state === 'waiting') (isSuspect ? this.#suspects : this.#ready)[action](job)
    if (job.group !== '' && !isFinished(job) && !job.flow?.isHeld) this.#grouped[action](job)
    const bytes = by * bytesOf(job)
    this.#sizeBytes += bytes
    if (!isNeeded && (state === 'completed' || state === 'cancelled')) {
      this.#spent += by
      this.#spentBytes += bytes
    }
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
export function bytesOf({ id, group, data, result, tries, flow }: JobRecord): number {
  let bytes = id.length + group.length + data.length + result.length + bytesOfFlow(flow)
  for (const { message, stack = '' } of tries.errors) bytes += message.length + stack.length
  return bytes
}
