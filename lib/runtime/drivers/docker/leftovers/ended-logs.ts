/**
 * Keeps the logs of ended tasks. A log that could not be copied from the engine when its task ended is copied before its
 * container is removed or reused.
 */

import { messageOf } from '../../../../base/errors.js'
import type { Logger } from '../../../../base/logger.js'
import { mkdir } from '../../../../base/storage/queued-files.js'
import type { Assigned, KeptLog } from '../../driver.js'
import { LogStore } from '../../log-store.js'
import { ContainerLog, type LogSource } from '../container-log.js'
import type { Engine } from '../engine.js'
import type { DockerSettings } from '../options.js'

export class EndedLogs {
  readonly store: LogStore
  /** By task, the logs that are still in the engine because it was unreachable when their tasks ended. */
  readonly uncopied = new Map<string, ContainerLog>()
  /** By task, the logs of the containers that the driver's `recover` did not adopt. */
  readonly #unadopted = new Map<string, KeptLog>()
  readonly #engine: Engine
  readonly #dir: string | undefined
  readonly #logger: Logger

  constructor(engine: Engine, { dir, endedLogBytesMax, logFilesMax }: DockerSettings, logger: Logger) {
    this.#engine = engine
    this.#dir = dir
    this.#logger = logger
    const endedBytesMax = dir === undefined ? 64 * 1024 ** 2 : 1024 ** 3
    this.store = new LogStore({ dir, bytesMax: endedLogBytesMax, filesMax: logFilesMax, endedBytesMax })
  }

  addUnadopted(task: Assigned, source: LogSource): void {
    const log = new ContainerLog(this.#engine, source, task, this.store)
    log.close()
    this.uncopied.set(task.id, log)
    this.#unadopted.set(task.id, { logs: (options) => log.read(options), remove: () => log.remove() })
  }

  /** The logs of the tasks that ended before this peer started, by task id. */
  async kept(): Promise<ReadonlyMap<string, KeptLog>> {
    if (this.#dir !== undefined) await mkdir(this.#dir, { recursive: true, mode: 0o700 })
    // A log that an earlier peer has copied already takes precedence.
    return new Map([...this.#unadopted, ...(await this.store.kept())])
  }

  async copy(task: string): Promise<void> {
    const log = this.uncopied.get(task)
    this.uncopied.delete(task)
    await log
      ?.copy()
      .catch((error: unknown) => this.#logger.warn({ task, why: messageOf(error) }, "could not store a container's log"))
  }
}
