import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { mkdir, rm } from '../../base/storage/queued-files.js'
import type { KeptLog } from './driver.js'
import { TaskLog, type TaskLogOptions } from './task-log.js'

export interface LogStoreOptions extends TaskLogOptions {
  /** The size limit for the logs of all ended tasks together. Above it, the oldest logs are dropped. */
  readonly endedBytesMax: number
}

interface Ended {
  readonly sizeBytes: number
  drop(): Promise<void>
}

/** The prefix of a task directory's name. */
export const unitPrefix = 'task-'
/** Other users must not read task output. */
const privateMode = 0o700

/**
 * The logs of a driver's tasks, in memory or in one directory per task. Directories outlive this process. A log is kept until the
 * cluster no longer lists its task, or until `endedBytesMax` evicts it.
 */
export class LogStore {
  readonly #options: LogStoreOptions
  /** Logs by task id, in the order in which the tasks ended. */
  readonly #ended = new Map<string, Ended>()
  #endedBytes = 0
  /** Tasks of earlier processes whose logs are still to be counted. */
  readonly #uncounted = new Set<string>()

  constructor(options: LogStoreOptions) {
    this.#options = options
  }

  /** The task's own directory; undefined where logs are in memory. */
  dirOf(task: string): string | undefined {
    // The prefix and the encoding keep any id, also `..`, inside our directory.
    return this.#options.dir && join(this.#options.dir, `${unitPrefix}${encodeURIComponent(task)}`)
  }

  /** Opens the log of a task that is about to run. Appends to an existing log with the same task id. */
  async open(task: string): Promise<TaskLog> {
    this.#forget(task)
    const dir = this.dirOf(task)
    if (dir === undefined) return new TaskLog(this.#options)
    const isNew = (await mkdir(dir, { recursive: true, mode: privateMode })) !== undefined
    return isNew ? new TaskLog({ ...this.#options, dir }) : await TaskLog.reopen({ ...this.#options, dir })
  }

  /** Keeps an ended task's log and counts it against `endedBytesMax`. */
  ended(task: string, taskLog: TaskLog): void {
    this.#addEnded(task, { sizeBytes: taskLog.sizeBytes, drop: () => taskLog.drop() })
  }

  /** Deletes a task's log and directory. */
  async remove(task: string): Promise<void> {
    this.#forget(task)
    const dir = this.dirOf(task)
    if (dir !== undefined) await rm(dir, { recursive: true, force: true })
  }

  /** The logs left by earlier processes, by task id. Call it before the first `open`. */
  async kept(): Promise<ReadonlyMap<string, KeptLog>> {
    const { dir } = this.#options
    const retained = new Map<string, KeptLog>()
    for (const name of dir === undefined ? [] : await readdir(dir)) {
      const task = taskOf(name)
      if (task === undefined) continue
      retained.set(task, this.#keptLog(task, join(dir as string, name)))
      this.#uncounted.add(task)
    }
    // Not awaited: measuring thousands of files is slow, and must not delay tasks.
    void this.#count()
    return retained
  }

  #keptLog(task: string, dir: string): KeptLog {
    const options = { ...this.#options, dir }
    return {
      async *logs(request) {
        const taskLog = await TaskLog.reopen(options)
        await taskLog.close()
        yield* taskLog.read(request)
      },
      remove: () => this.remove(task),
    }
  }

  async #count(): Promise<void> {
    const found: { readonly task: string; readonly ended: Ended; readonly endedMs: number }[] = []
    for (const task of this.#uncounted) {
      const dir = this.dirOf(task) as string
      const { sizeBytes, endedMs } = await measureDir(dir)
      found.push({ task, ended: { sizeBytes, drop: () => rm(dir, { recursive: true, force: true }) }, endedMs })
    }
    for (const { task, ended } of found.sort((a, b) => a.endedMs - b.endedMs))
      if (this.#uncounted.has(task)) this.#addEnded(task, ended)
  }

  #addEnded(task: string, ended: Ended): void {
    this.#forget(task)
    this.#ended.set(task, ended)
    this.#endedBytes += ended.sizeBytes
    for (const [oldest, { drop }] of this.#ended) {
      if (this.#endedBytes <= this.#options.endedBytesMax) return
      this.#forget(oldest)
      void drop().catch(() => {}) // tried again when the task is removed
    }
  }

  #forget(task: string): void {
    this.#uncounted.delete(task)
    this.#endedBytes -= this.#ended.get(task)?.sizeBytes ?? 0
    this.#ended.delete(task)
  }
}

/** The task id in a directory name, or undefined if the name is not a task directory's. */
function taskOf(name: string): string | undefined {
  if (!name.startsWith(unitPrefix)) return undefined
  try {
    return decodeURIComponent(name.slice(unitPrefix.length))
  } catch {
    return undefined // not a name that this class created
  }
}

/** Bytes of the files in a directory, and when the last of them was written to. */
async function measureDir(dir: string): Promise<{ readonly sizeBytes: number; readonly endedMs: number }> {
  let [sizeBytes, endedMs] = [0, 0]
  for (const name of await readdir(dir).catch(() => [])) {
    const found = await stat(join(dir, name)).catch(() => undefined) // removed meanwhile
    sizeBytes += found?.size ?? 0
    endedMs = Math.max(endedMs, found?.mtimeMs ?? 0)
  }
  return { sizeBytes, endedMs }
}
