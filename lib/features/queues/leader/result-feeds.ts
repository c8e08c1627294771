/** Sends the endings of jobs to the callers that await them. */

import { isFinished, type JobRecord, jobKey, resultBytesMax } from '../../../model/apps/queue.js'
import type { JobEnding } from '../../../protocol/contract/apps/queues.js'
import { Feed } from './feed.js'
import { endingOf } from './present.js'

interface Reader {
  readonly feed: Feed
  /** By id. Undefined for a job that is not kept. */
  readonly unsent: Map<string, JobRecord | undefined>
}

export class ResultFeeds {
  readonly #readers = new Set<Reader>()
  /** By `jobKey`. */
  readonly #awaited = new Map<string, Set<Reader>>()
  /** The awaited jobs that the commands being applied have ended. The same command may drop a job that it finishes. */
  readonly #ended = new Map<string, readonly [id: string, job: JobRecord | undefined]>()

  /** @param find Must know every job that was acknowledged before the call. */
  follow(
    find: (id: string) => JobRecord | undefined,
    queue: string,
    ids: readonly string[],
    signal: AbortSignal | undefined,
  ): AsyncIterable<JobEnding[]> {
    const reader: Reader = { feed: new Feed(), unsent: new Map() }
    const left = new Set(ids)
    this.#readers.add(reader)
    for (const id of left) {
      const [job, key] = [find(id), jobKey(queue, id)]
      if (job === undefined || isFinished(job)) reader.unsent.set(id, job)
      else this.#awaited.set(key, (this.#awaited.get(key) ?? new Set()).add(reader))
    }
    if (reader.unsent.size > 0) reader.feed.poke()
    const next = (): JobEnding[] => {
      const endings = takeUnsent(reader)
      for (const { id } of endings) left.delete(id)
      if (left.size === 0) reader.feed.end()
      return endings
    }
    return reader.feed.read(signal, next, () => {
      this.#readers.delete(reader)
      for (const key of [...left].map((id) => jobKey(queue, id))) {
        const readers = this.#awaited.get(key)
        if (readers?.delete(reader) && readers.size === 0) this.#awaited.delete(key)
      }
    })
  }

  /** Called during apply. */
  written(queue: string, id: string, job: JobRecord | undefined): void {
    if (this.#awaited.size === 0) return
    const key = jobKey(queue, id)
    if (!this.#awaited.has(key)) return
    // An unfinished record also comes back when a command is undone.
    if (job !== undefined && !isFinished(job)) this.#ended.delete(key)
    else if (job !== undefined || !this.#ended.has(key)) this.#ended.set(key, [id, job])
  }

  /** Called between commands. */
  flush(): void {
    for (const [key, [id, job]] of this.#ended) {
      for (const { feed, unsent } of this.#awaited.get(key) ?? []) {
        unsent.set(id, job)
        feed.poke()
      }
      this.#awaited.delete(key)
    }
    this.#ended.clear()
  }

  feeds(): readonly Feed[] {
    return [...this.#readers].map(({ feed }) => feed)
  }
}

function takeUnsent({ feed, unsent }: Reader): JobEnding[] {
  const endings: JobEnding[] = []
  let bytes = 0
  for (const [id, job] of unsent) {
    if (bytes >= resultBytesMax) break
    const ending = endingOf(id, job)
    bytes += id.length + (ending.result?.length ?? 0) + (ending.error?.length ?? 0) + (ending.stack?.length ?? 0) + 100
    endings.push(ending)
    unsent.delete(id)
  }
  if (unsent.size > 0) feed.poke()
  return endings
}
