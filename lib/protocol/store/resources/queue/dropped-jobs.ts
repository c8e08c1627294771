/**
 * A short-lived cache of finished queue jobs that were deleted or replaced, so that their results can still be read. A caller can
 * ask for a result only after `add` has responded, and must ask again after an election; a quick job may be gone by then. Every
 * manager keeps this in memory, and no command or snapshot reads it.
 */
import type { JobRecord } from '../../../../model/apps/queue.js'
import { bytesOf } from './job-index.js'

/** Counted from the end of the job. */
const retentionMs = 60_000
/** The size limit of each of the two generations. When the young one is full or too old, it replaces the old one. */
const bytesMax = 16 * 1024 * 1024
/** What a record takes in the heap, besides its text. */
const bytesPerRecord = 500

interface Dropped {
  /** The job's record, with its `data` cleared. */
  readonly job: JobRecord
  /** The log index of the last command in which the id referred to this job. */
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
    const withoutData = job.data === '' ? job : { ...job, data: '' }
    const ofQueue = this.#young.get(job.queue) ?? new Map<string, Dropped[]>()
    const [ofId, dropped] = [ofQueue.get(job.id), { job: withoutData, lastIn, isReused: false }]
    if (ofId === undefined) this.#young.set(job.queue, ofQueue.set(job.id, [dropped]))
    else ofId.push(dropped)
    this.#youngBytes += bytesPerRecord + bytesOf(withoutData)
  }

  /** Records that a job in the store uses this id again, so that `get` no longer returns the dropped job. */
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
