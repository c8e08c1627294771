/**
 * Every manager's in-memory index of which jobs wait for which. It is derived from the jobs' records, and does not depend on the
 * order in which they were written, so it survives snapshots and rolled-back commands. Jobs are named by `jobKey`. Pure.
 */
import { neededBy, progressOfDependency } from '../../../../model/apps/job-flow.js'
import { type JobRecord, jobKey } from '../../../../model/apps/queue.js'

export type DependencyIndexView = Omit<DependencyIndex, 'update'>

/** A job that has dependencies. */
export interface Dependent {
  readonly queue: string
  readonly id: string
  /** The dependencies that keep it from running. */
  readonly pending: number
  /** The part of `pending` that is dead or cancelled. */
  readonly failed: number
}

type Counted = { -readonly [Name in keyof Dependent]: Dependent[Name] }

export class DependencyIndex {
  readonly #find: (key: string) => JobRecord | undefined
  readonly #neededChanged: (key: string) => void
  readonly #dependents = new Map<string, Counted>()
  /** By dependency: its dependents, and whether each ignores its failure. */
  readonly #waiting = new Map<string, Map<Counted, boolean>>()
  /** By queue: the dependents with a failed dependency. */
  readonly #stuck = new Map<string, Set<Counted>>()

  /** @param neededChanged Called when a job gets its first dependent, or loses its last. */
  constructor(find: (key: string) => JobRecord | undefined, neededChanged: (key: string) => void) {
    this.#find = find
    this.#neededChanged = neededChanged
  }

  isNeeded(queue: string, id: string): boolean {
    return this.#waiting.size > 0 && this.#waiting.has(jobKey(queue, id))
  }
  countDependentsOf(key: string): number {
    return this.#waiting.get(key)?.size ?? 0
  }
  /** In no fixed order. */
  dependentsOf(key: string): IteratorObject<Dependent> {
    return this.#waiting.get(key)?.keys() ?? Iterator.from([])
  }
  pendingOf({ queue, id }: Pick<JobRecord, 'queue' | 'id'>): number {
    return this.#dependents.get(jobKey(queue, id))?.pending ?? 0
  }
  /** The queue's jobs that have a dead or cancelled dependency, in no fixed order. */
  stuckIn(queue: string): IteratorObject<Dependent> {
    return this.#stuck.get(queue)?.values() ?? Iterator.from([])
  }

  /** Call after a job's record has changed. */
  update(queue: string, id: string, was: JobRecord | undefined, job: JobRecord | undefined): void {
    if (this.#waiting.size === 0 && job?.flow === undefined) return
    const key = jobKey(queue, id)
    if (progressOfDependency(was) !== progressOfDependency(job))
      for (const [dependent, ignoresFailure] of this.#waiting.get(key) ?? []) {
        this.#count(dependent, was, ignoresFailure, -1)
        this.#count(dependent, job, ignoresFailure, 1)
      }
    const [before, after] = [neededBy(was), neededBy(job)]
    if (before === after) return
    const earlier = this.#dependents.get(key)
    if (after === undefined) this.#dependents.delete(key)
    else {
      const dependent = { queue, id, pending: 0, failed: 0 }
      this.#dependents.set(key, dependent)
      for (const [dependency, ignoresFailure] of after) this.#link(dependent, dependency, ignoresFailure)
    }
    if (earlier === undefined) return
    this.#setStuck(earlier, false)
    for (const [dependency] of before ?? []) this.#unlink(earlier, dependency)
  }

  #link(dependent: Counted, key: string, ignoresFailure: boolean): void {
    const waiting = this.#waiting.getOrInsertComputed(key, () => new Map()).set(dependent, ignoresFailure)
    this.#count(dependent, this.#find(key), ignoresFailure, 1)
    if (waiting.size === 1) this.#neededChanged(key)
  }

  #unlink(dependent: Counted, key: string): void {
    const waiting = this.#waiting.get(key)
    if (!waiting?.delete(dependent) || waiting.size > 0) return
    this.#waiting.delete(key)
    this.#neededChanged(key)
  }

  #count(dependent: Counted, dependency: JobRecord | undefined, ignoresFailure: boolean, by: 1 | -1): void {
    if (!holdsBack(dependency, ignoresFailure)) return
    dependent.pending += by
    if (progressOfDependency(dependency) !== 'failed') return
    dependent.failed += by
    this.#setStuck(dependent, dependent.failed > 0)
  }

  #setStuck(dependent: Counted, isStuck: boolean): void {
    const stuck = this.#stuck.get(dependent.queue)
    if (isStuck) this.#stuck.set(dependent.queue, (stuck ?? new Set()).add(dependent))
    else if (stuck?.delete(dependent) && stuck.size === 0) this.#stuck.delete(dependent.queue)
  }
}

/** Whether a dependency keeps its dependent from running. */
export function holdsBack(dependency: JobRecord | undefined, ignoresFailure: boolean): boolean {
  const progress = progressOfDependency(dependency)
  return progress === 'open' || (progress === 'failed' && !ignoresFailure)
}
