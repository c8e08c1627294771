/**
 * The jobs of one queue in one state, ordered by time. They are kept in parts, so that retention never has to skip over the jobs
 * that it must keep. Pure.
 */
import type { JobRecord } from '../../../../model/apps/queue.js'
import { OrderedList } from '../../collections/ordered-list.js'

/**
 * `atMs` is when the job is due, began its attempt or finished, depending on its state. `seq` is the order in which jobs were
 * added.
 */
export type TimePosition = Pick<JobRecord, 'atMs' | 'seq'>

/** A `needed` job has dependents. A `held` job waits for its dependencies. */
export type JobSubset = 'all' | 'unneeded' | 'unheld'

export const byTime = (a: TimePosition, b: TimePosition): number => a.atMs - b.atMs || a.seq - b.seq

const [needed, held] = [1, 2]
const excludedBy = { all: 0, unneeded: needed, unheld: held } as const

export class StateList {
  /** By the sum of `needed` and `held`. A queue without flows has only the first. */
  readonly #parts = [new OrderedList<JobRecord, TimePosition>(byTime)]

  update(job: JobRecord, isNeeded: boolean, action: 'add' | 'delete'): void {
    const at = (isNeeded ? needed : 0) + (job.flow?.isHeld ? held : 0)
    while (this.#parts.length <= at) this.#parts.push(new OrderedList(byTime))
    this.#parts[at]?.[action](job)
  }

  count(subset: JobSubset): number {
    let count = 0
    for (let at = 0; at < this.#parts.length; at++) count += this.#part(at, subset)?.size ?? 0
    return count
  }

  first(subset: JobSubset): JobRecord | undefined {
    let first: JobRecord | undefined
    for (let at = 0; at < this.#parts.length; at++) first = earlierOf(first, this.#part(at, subset)?.first)
    return first
  }

  slice(subset: JobSubset, count: number, from?: TimePosition): readonly JobRecord[] {
    const slices = this.#parts.map((_, at) => this.#part(at, subset)?.slice(count, from) ?? [])
    return slices.reduce((all, jobs) => (jobs.length === 0 ? all : all.concat(jobs).sort(byTime).slice(0, count)))
  }

  #part(at: number, subset: JobSubset): OrderedList<JobRecord, TimePosition> | undefined {
    return (at & excludedBy[subset]) === 0 ? this.#parts[at] : undefined
  }
}

export function earlierOf(a: JobRecord | undefined, b: JobRecord | undefined): JobRecord | undefined {
  return b !== undefined && (a === undefined || byTime(b, a) < 0) ? b : a
}
