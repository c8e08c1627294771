/**
 * Removes this node's containers, files and networks that no task needs. Whatever fails to clean up calls `later`, and the driver
 * sweeps again after its next check of the engine.
 */

import type Dockerode from 'dockerode'
import { messageOf } from '../../../../base/errors.js'
import type { Logger } from '../../../../base/logger.js'
import type { Engine } from '../engine.js'
import type { EngineWatch } from '../engine-watch.js'
import { dockerLabels } from '../labels.js'
import type { TaskNetworks } from '../network/task-networks.js'
import type { PayloadFiles } from '../payload-files.js'
import type { RetainedContainers } from '../reuse/retained-containers.js'
import { ensureStopped } from '../reuse/stopped-container.js'
import type { SentFiles } from '../sent-files.js'
import type { EndedLogs } from './ended-logs.js'

export interface SweeperDeps {
  readonly engine: Engine
  readonly watch: Pick<EngineWatch, 'info' | 'status'>
  /** The ids of the tasks whose containers and files stay. */
  readonly wanted: ReadonlySet<string>
  readonly files: Pick<PayloadFiles, 'keepOnly'>
  readonly uploadedFiles: Pick<SentFiles, 'sweep'>
  readonly retained: Pick<RetainedContainers, 'listOthers' | 'stopUnclaimed' | 'sweep'>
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
      const left = await this.#leftovers()
      await Promise.all([retained.sweep().catch(later), ...left.map((container) => this.#removeLeftover(container).catch(later))])
      await bridges.prune()
      await uploadedFiles.sweep()
    } catch (error) {
      later(error)
    }
  }

  /** Resolves once no container runs without a task, also if a sweep is stopping it. Rejects if the engine fails. */
  async stopRunning(): Promise<void> {
    const left = await this.#leftovers()
    await Promise.all([this.#deps.retained.stopUnclaimed(), ...left.map((container) => this.#stop(container))])
  }

  async #leftovers(): Promise<readonly Dockerode.ContainerInfo[]> {
    const { retained, wanted } = this.#deps
    return (await retained.listOthers()).filter(({ Labels }) => !wanted.has(Labels[dockerLabels.task] ?? ''))
  }

  async #stop({ Id, State }: Dockerode.ContainerInfo): Promise<void> {
    if (State === 'running') await ensureStopped(this.#deps.engine, Id)
  }

  async #removeLeftover(container: Dockerode.ContainerInfo): Promise<void> {
    await this.#stop(container)
    const task = container.Labels[dockerLabels.task] ?? ''
    await this.#deps.logs.copy(task)
    await this.#deps.dispose(container.Id, task)
  }
}
