/**
 * Protects the volumes of stopped services from `docker volume prune`. Docker counts a volume as unused unless a container mounts
 * it, and a stopped service has no container. So each of its volumes gets a "holder" container that is never started.
 */
import { limitConcurrency } from '../../../../base/async/limit-concurrency.js'
import { type Engine, ignoreStatuses } from '../engine.js'
import { dockerLabels } from '../labels.js'
import { findVolume } from '../volume-mounts.js'
import { emptyImage } from './empty-image.js'

export class HolderContainers {
  readonly #engine: Engine
  readonly #node: string
  readonly #wanted: Set<string>
  readonly #held = new Set<string>()
  readonly #serially = limitConcurrency(1)

  /** @param wanted The task labels whose containers the driver's sweep, which removes leftover containers, leaves alone. */
  constructor(engine: Engine, node: string, wanted: Set<string>) {
    this.#engine = engine
    this.#node = node
    this.#wanted = wanted
  }

  /** Holds those of the volumes that exist, and no others. */
  hold(volumes: readonly string[], signal: AbortSignal): Promise<null> {
    return this.#serially(async () => {
      for (const volume of volumes) if (await findVolume(this.#engine, volume, signal)) await this.#create(volume, signal)
      for (const volume of this.#held) if (!volumes.includes(volume)) await this.#remove(volume, signal)
      return null
    })
  }

  /** Leaves all holders to the next sweep. Resolves with false if there were none. */
  abandon(): Promise<boolean> {
    return this.#serially(async () => {
      for (const volume of this.#held) this.#wanted.delete(this.#nameOf(volume))
      return this.#held.size > 0
    })
  }

  async #create(volume: string, signal: AbortSignal): Promise<void> {
    const name = this.#nameOf(volume)
    this.#held.add(volume)
    this.#wanted.add(name)
    const body = {
      Image: await emptyImage(this.#engine, signal),
      Cmd: ['never-started'],
      Labels: {
        [dockerLabels.node]: this.#node,
        [dockerLabels.task]: name,
        [dockerLabels.container]: name,
        [dockerLabels.holds]: volume,
      },
      HostConfig: {
        Mounts: [{ Type: 'volume', Source: volume, Target: '/held', ReadOnly: true, VolumeOptions: { NoCopy: true } }],
        NetworkMode: 'none',
      },
    }
    await this.#engine.call('POST', '/containers/create', { query: { name }, body, signal }).catch(ignoreStatuses(409))
  }

  async #remove(volume: string, signal: AbortSignal): Promise<void> {
    const name = this.#nameOf(volume)
    await this.#engine.call('DELETE', `/containers/${name}`, { signal }).catch(ignoreStatuses(404))
    this.#held.delete(volume)
    this.#wanted.delete(name)
  }

  #nameOf(volume: string): string {
    return `skein-holder-${volume}.${this.#node.slice(0, 8)}`
  }
}
