/**
 * The finished jobs that were dropped or replaced lately. A caller can ask for a result only after `add` has responded, and must ask
 * again after an election. A quick job is gone by then. Every manager keeps this in memory; no command or snapshot reads it.
 */
import type { JobRecord } from '../../../../model/apps/queue.js'
import { bytesOf } from './job-index.js'

/** Counted from the end of the job. */
const retentionMs = 60_000
/** Of each of the two generations. */
const bytesMax = 16 * 1024 * 1024
const bytesPerRecord = 200

interface Dropped {
  /** Has no data. */
  readonly job: JobRecord
  /** The index of the last command in which the id meant this job. */
  readonly lastIn: number
  isReused: boolean
}

/** By queue, then by id, oldest first. */
type Generation = Map<string, Map<string, Dropped[]>>

export class DroppedJobs {
  #young: Generation = new Map()
  #old: Generation = new Map()
  #youngBytes = 0
  #youngSinceMs = 0

  add(job: JobRecord, nowMs: number, lastIn: number): void {
    if (nowMs - job.atMs > retentionMs) return
    if (this.#youngBytes >= bytesMax || nowMs - this.#youngSinceMs > retentionMs) {
      this.#old = this.#young
      this.#young = new Map()
      this.#youngBytes = 0
      this.#youngSinceMs = nowMs
    }
    const ending = job.data === '' ? job : { ...job, data: '' }
    const ofQueue = this.#young.get(job.queue) ?? new Map<string, Dropped[]>()
    const [ofId, dropped] = [ofQueue.get(job.id), { job: ending, lastIn, isReused: false }]
    if (ofId === undefined) this.#young.set(job.queue, ofQueue.set(job.id, [dropped]))
    else ofId.push(dropped)
    this.#youngBytes += bytesPerRecord + bytesOf(ending)
  }

  /** The id belongs to a kept job again. */
  markReused(queue: string, id: string): void {
    const last = this.#findLast(queue, id, always)
    if (last !== undefined) last.isReused = true
  }

  /** The last job that had this id. */
  get(queue: string, id: string, nowMs: number): JobRecord | undefined {
    const last = this.#findLast(queue, id, always)
    return last?.isReused ? undefined : unlessExpired(last, nowMs)
  }

  /** The job that had this id in the command with index `version`. */
  asOf(queue: string, id: string, version: number, nowMs: number): JobRecord | undefined {
    const found = this.#findLast(queue, id, ({ job }) => job.addedIn <= version)
    return found !== undefined && version <= found.lastIn ? unlessExpired(found, nowMs) : undefined
  }

  #findLast(queue: string, id: string, matches: (dropped: Dropped) => boolean): Dropped | undefined {
    return this.#young.get(queue)?.get(id)?.findLast(matches) ?? this.#old.get(queue)?.get(id)?.findLast(matches)
  }
}

function always(): boolean {
  return true
}

function unlessExpired(dropped: Dropped | undefined, nowMs: number): JobRecord | undefined {
  return dropped !== undefined && nowMs - dropped.job.atMs <= retentionMs ? dropped.job : undefined
}
