/**
 * Stores the HTTP access logs of this node, one rotated log for each service. It runs in the peer, and receives the records from
 * the proxy process.
 */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { mkdir, rm } from '../../../base/storage/queued-files.js'
import type { LogOptions, UnitLogLine } from '../../../model/tasks/task-io.js'
import { TaskLog } from '../../drivers/task-log.js'
import type { AccessRecords } from '../proxy/http/request-trace.js'

const onDisk = { bytesMax: 4 * 1024 * 1024, filesMax: 4 }
const inMemory = { bytesMax: 1024 * 1024, filesMax: 2 }

export class AccessLogs {
  readonly #dir: string | undefined
  readonly #logs = new Map<string, Promise<TaskLog>>()
  #isClosed = false

  /** @param dir Undefined keeps the logs in memory. */
  constructor(dir: string | undefined) {
    this.#dir = dir
  }

  async append(records: AccessRecords): Promise<void> {
    for (const [service, text] of records) {
      // Nobody would close a file that is opened now, and Node throws when it collects an open handle.
      if (this.#isClosed) return
      await (await this.#logOf(service)).appendRecords(Buffer.from(text))
    }
  }

  async *read(service: string, options: LogOptions): AsyncGenerator<UnitLogLine> {
    yield* (await this.#logOf(service)).read(options)
  }

  /** Deletes the logs of all other services. Never rejects. */
  async keepOnly(isRetained: (service: string) => boolean): Promise<void> {
    const stored = this.#dir === undefined ? [] : await readdir(this.#dir).catch(() => [])
    for (const service of new Set([...this.#logs.keys(), ...stored])) {
      if (isRetained(service)) continue
      const log = this.#logs.get(service)
      this.#logs.delete(service)
      try {
        await (await log)?.remove()
        if (this.#dir !== undefined) await rm(join(this.#dir, service), { recursive: true, force: true })
      } catch {
        // The next call tries again.
      }
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.allSettled([...this.#logs.values()].map(async (log) => await (await log).close()))
  }

  #logOf(service: string): Promise<TaskLog> {
    const log = this.#logs.get(service) ?? this.#open(service)
    this.#logs.set(service, log)
    return log
  }

  async #open(service: string): Promise<TaskLog> {
    if (this.#dir === undefined || !/^[-\w]+$/.test(service)) return new TaskLog(inMemory)
    const dir = join(this.#dir, service)
    try {
      await mkdir(dir, { recursive: true, mode: 0o700 })
      return await TaskLog.reopen({ ...onDisk, dir })
    } catch {
      return new TaskLog(inMemory) // a full disk must not end the log
    }
  }
}
