/**
 * The finished jobs that retention has dropped lately. A caller can ask for a result only after `add` has answered, and must ask
 * again after an election. A quick job is gone by then. Every manager keeps this in memory; no command or snapshot reads it.
 */
import type { JobRecord } from '../../../../model/apps/queue.js'
import { bytesOf } from './job-index.js'

/** Counted from the end of the job. */
const keptMs = 60_000
/** Of each of the two generations. */
const bytesMax = 16 * 1024 * 1024
const bytesPerRecord = 200

/** By queue, then by id. */
type Generation = Map<string, Map<string, JobRecord>>

export class DroppedJobs {
  #young: Generation = new Map()
  #old: Generation = new Map()
  #youngBytes = 0
  #youngSinceMs = 0

  add(job: JobRecord, nowMs: number): void {
    if (nowMs - job.atMs > keptMs) return
    if (this.#youngBytes >= bytesMax || nowMs - this.#youngSinceMs > keptMs) {
      this.#old = this.#young
      this.#young = new Map()
      this.#youngBytes = 0
      this.#youngSinceMs = nowMs
    }
    const ending = job.data === '' ? job : { ...job, data: '' }
    this.#young.set(job.queue, (this.#young.get(job.queue) ?? new Map<string, JobRecord>()).set(job.id, ending))
    this.#youngBytes += bytesPerRecord + bytesOf(ending)
  }

  /** The id belongs to a kept job again. */
  forget(queue: string, id: string): void {
    this.#young.get(queue)?.delete(id)
    this.#old.get(queue)?.delete(id)
  }

  /** The record has no data. */
  get(queue: string, id: string, nowMs: number): JobRecord | undefined {
    const job = this.#young.get(queue)?.get(id) ?? this.#old.get(queue)?.get(id)
    return job !== undefined && nowMs - job.atMs <= keptMs ? job : undefined
  }
}
