/** Streams the final outcomes ("endings") of queue jobs from the leader to the callers that await their results. */

import { isFinished, type JobRecord, jobKey, resultBytesMax } from '../../../model/apps/queue.js'
import type { JobEnding } from '../../../protocol/contract/apps/job-flows.js'
import { WakeFeed } from './feed.js'
import { endingOf } from './present.js'

export interface AwaitedJob {
  readonly id: string
  /** The log index of the caller's add, if known. It distinguishes jobs that reuse an id. */
  readonly version: number | undefined
  /** Undefined if the job is not kept. */
  readonly job: JobRecord | undefined
}

interface Wait extends Omit<AwaitedJob, 'job'> {
  readonly reader: Reader
  /** The log index of the command that added the awaited job. */
  readonly addedIn: number | undefined
}

interface Reader {
  readonly feed: WakeFeed
  /** Undefined for a job that is not kept. */
  readonly unsent: Map<Wait, JobRecord | undefined>
}

export class ResultFeeds {
  readonly #readers = new Set<Reader>()
  /** By `jobKey`. */
  readonly #awaited = new Map<string, Set<Wait>>()
  /** The awaited jobs that the commands being applied have ended. The same command may drop a job that it finishes. */
  readonly #ended = new Map<Wait, readonly [key: string, job: JobRecord | undefined]>()

  follow(queue: string, jobs: readonly AwaitedJob[], signal: AbortSignal | undefined): AsyncIterable<JobEnding[]> {
    const reader: Reader = { feed: new WakeFeed(), unsent: new Map() }
    const waits = new Map<string, Wait>()
    this.#readers.add(reader)
    for (const { id, version, job } of jobs) {
      const wait = { id, version, reader, addedIn: job?.addedIn }
      const key = jobKey(queue, id)
      const name = `${version} ${id}`
      if (waits.has(name)) continue
      waits.set(name, wait)
      if (job === undefined || isFinished(job)) reader.unsent.set(wait, job)
      else this.#awaited.set(key, (this.#awaited.get(key) ?? new Set()).add(wait))
    }
    if (reader.unsent.size > 0) reader.feed.poke()
    let left = waits.size
    const next = (): JobEnding[] => {
      const endings = takeUnsent(reader)
      left -= endings.length
      if (left === 0) reader.feed.end()
      return endings
    }
    return reader.feed.read(signal, next, () => {
      this.#readers.delete(reader)
      if (left > 0) for (const wait of waits.values()) this.#forget(jobKey(queue, wait.id), wait)
    })
  }

  /** Called during apply. */
  written(queue: string, id: string, record: JobRecord | undefined): void {
    if (this.#awaited.size === 0) return
    const key = jobKey(queue, id)
    for (const wait of this.#awaited.get(key) ?? []) {
      // Several commands are applied between two flushes, so a later job may have taken the id.
      const job = record?.addedIn === wait.addedIn ? record : undefined
      // An unfinished record also comes back when a command is undone.
      if (job !== undefined && !isFinished(job)) this.#ended.delete(wait)
      else if (job !== undefined || !this.#ended.has(wait)) this.#ended.set(wait, [key, job])
    }
  }

  /** Called between commands. */
  flush(): void {
    for (const [wait, [key, job]] of this.#ended) {
      wait.reader.unsent.set(wait, job)
      wait.reader.feed.poke()
      this.#forget(key, wait)
    }
    this.#ended.clear()
  }

  #forget(key: string, wait: Wait): void {
    const waits = this.#awaited.get(key)
    if (waits?.delete(wait) && waits.size === 0) this.#awaited.delete(key)
  }

  feeds(): readonly WakeFeed[] {
    return [...this.#readers].map(({ feed }) => feed)
  }
}

function takeUnsent({ feed, unsent }: Reader): JobEnding[] {
  const endings: JobEnding[] = []
  let bytes = 0
  for (const [wait, job] of unsent) {
    if (bytes >= resultBytesMax) break
    const { id, version } = wait
    const ending = endingOf(id, job)
    bytes += id.length + (ending.result?.length ?? 0) + (ending.error?.length ?? 0) + (ending.stack?.length ?? 0) + 100
    endings.push(version === undefined ? ending : { version, ...ending })
    unsent.delete(wait)
  }
  if (unsent.size > 0) feed.poke()
  return endings
}
