/** The progress and log lines of queue jobs, which the leader keeps in memory for its term, within a size limit. Pure. */
import { activityBytesMax, LogTail } from '../../../model/apps/job-activity.js'
import { namespaceOfKey } from '../../../model/apps/lease.js'
import { asText, type JobRecord, jobKey } from '../../../model/apps/queue.js'
import type { ActivityUpdate } from '../../../protocol/contract/apps/queues.js'
import { NamespaceCounter } from '../../../protocol/store/collections/namespace-counter.js'

interface Entry {
  readonly logs: LogTail
  /** The attempt that the fields below belong to. The logs span all attempts. */
  attempt: number
  /** The encoded value, with its bytes stored as a string. */
  progress: string
  /** How many calls of `progress` and of `log` have arrived. Updates can be repeated, and can overtake each other. */
  updates: number
  logged: number
}

/** What an entry costs besides its key, its progress and its lines. */
const entryBytes = 300

export class ActivityStore {
  /** By namespace, then by `jobKey`. The entry that was written longest ago comes first. */
  readonly #entries = new Map<string | undefined, Map<string, Entry>>()
  readonly #bytes = new NamespaceCounter()

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  /** The progress of the latest attempt, or ''. */
  progressOf(job: JobRecord): string {
    const entry = this.#get(job)
    return entry?.attempt === job.tries.attempt ? entry.progress : ''
  }

  logsOf(job: JobRecord): readonly string[] {
    return [...(this.#get(job)?.logs.lines ?? [])]
  }

  /** Returns true if the progress is new. @param job Held by the attempt that wrote the update. */
  write(job: JobRecord, { progress, updates, lines, logged }: ActivityUpdate): boolean {
    const { attempt } = job.tries
    const namespace = namespaceOfKey(job.queue)
    const key = jobKey(job.queue, job.id)
    const was = this.#remove(namespace, key)
    const entry =
      was?.attempt === attempt ? was : { logs: was?.logs ?? new LogTail(), attempt, progress: '', updates: 0, logged: 0 }
    for (const line of lines.slice(Math.max(0, lines.length - (logged - entry.logged)))) entry.logs.push(line)
    entry.logged = Math.max(entry.logged, logged)
    const isNew = progress !== undefined && updates > entry.updates
    if (isNew) Object.assign(entry, { progress: asText(progress), updates })
    this.#entries.set(namespace, (this.#entries.get(namespace) ?? new Map<string, Entry>()).set(key, entry))
    this.#bytes.add(namespace, bytesOf(key, entry))
    while (this.#bytes.of(undefined) + this.#bytes.ofTenants > activityBytesMax) this.#evict()
    return isNew
  }

  forget(queue: string, id: string): void {
    this.#remove(namespaceOfKey(queue), jobKey(queue, id))
  }

  #get({ queue, id }: JobRecord): Entry | undefined {
    return this.#entries.get(namespaceOfKey(queue))?.get(jobKey(queue, id))
  }

  /** Evicts the oldest entry of the namespace that uses the most memory. */
  #evict(): void {
    const tenant = this.#bytes.largestTenant()
    const namespace = this.#bytes.of(tenant) > this.#bytes.of(undefined) ? tenant : undefined
    const [oldest = ''] = this.#entries.get(namespace)?.keys() ?? []
    this.#remove(namespace, oldest)
  }

  #remove(namespace: string | undefined, key: string): Entry | undefined {
    const entries = this.#entries.get(namespace)
    const entry = entries?.get(key)
    if (entries === undefined || entry === undefined) return undefined
    entries.delete(key)
    if (entries.size === 0) this.#entries.delete(namespace)
    this.#bytes.add(namespace, -bytesOf(key, entry))
    return entry
  }
}

function bytesOf(key: string, { logs, progress }: Entry): number {
  return entryBytes + key.length + progress.length + logs.sizeBytes
}
