/**
 * Removes this node's containers, files and networks that no task needs. Whatever fails to clean up calls `later`, and the driver
 * sweeps again after its next check of the engine.
 */

import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import type { Logger } from '../../../../base/logger.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import type { EngineWatch } from '../engine-watch.js'
import { dockerLabels } from '../labels.js'
import type { TaskNetworks } from '../network/task-networks.js'
import type { PayloadFiles } from '../payload-files.js'
import type { RetainedContainers } from '../reuse/retained-containers.js'
import type { SentFiles } from '../sent-files.js'
import type { EndedLogs } from './ended-logs.js'

export interface SweeperDeps {
  readonly engine: Engine
  readonly watch: Pick<EngineWatch, 'info' | 'status'>
  /** The ids of the tasks whose containers and files stay. */
  readonly wanted: ReadonlySet<string>
  readonly files: Pick<PayloadFiles, 'keepOnly'>
  readonly uploadedFiles: Pick<SentFiles, 'sweep'>
  readonly retained: Pick<RetainedContainers, 'listOthers' | 'sweep'>
  readonly bridges: Pick<TaskNetworks['bridges'], 'prune'>
  readonly logs: Pick<EndedLogs, 'copy'>
  /** Removes a stopped container, and releases its task's data. */
  dispose(container: string, task: string): Promise<void>
  readonly logger: Logger
}

export class Sweeper {
  /** True if something may have been left since the last sweep began. */
  isDue = false
  readonly #deps: SweeperDeps

  constructor(deps: SweeperDeps) {
    this.#deps = deps
  }

  readonly later = (error: unknown): void => {
    this.isDue = true
    this.#deps.logger.debug({ why: messageOf(error) }, 'cleaning up on the engine is postponed')
  }

  /** Never rejects. */
  async sweep(): Promise<void> {
    const { watch, wanted, files, uploadedFiles, retained, bridges } = this.#deps
    const { later } = this
    this.isDue = false
    try {
      await files.keepOnly(wanted).catch(later)
      if (watch.info === undefined) return later(watch.status.trouble)
      const left = (await retained.listOthers()).filter(({ Labels }) => !wanted.has(Labels[dockerLabels.task] ?? ''))
      await Promise.all([retained.sweep().catch(later), ...left.map((container) => this.#removeLeftover(container).catch(later))])
      await bridges.prune()
      await uploadedFiles.sweep()
    } catch (error) {
      later(error)
    }
  }

  /** A leftover that still runs gets its stop signal and grace period, which the engine has stored. */
  async #removeLeftover({ Id, State, Labels }: Dockerode.ContainerInfo): Promise<void> {
    if (State === 'running') await this.#deps.engine.call('POST', `/containers/${Id}/stop`).catch(ignoreStatuses(404))
    const task = Labels[dockerLabels.task] ?? ''
    await this.#deps.logs.copy(task)
    await this.#deps.dispose(Id, task)
  }
}
