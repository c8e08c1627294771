/**
 * Pauses containers for the final pass of copying their volumes, and remembers when each was paused. A health check that
 * overlapped a pause is no evidence about the container's health. Also finds the containers that somebody else has paused.
 */
import type Dockerode from 'dockerode'
import type { ContainerGuard } from '../container-guard.js'
import type { Engine } from '../engine.js'
import { dockerLabels } from '../labels.js'

/** How long a pause is remembered. No health check takes longer. */
const rememberedMs = 3_600_000

export class PausedContainers {
  /** When each container's last pause ended. Infinity while it lasts. */
  readonly #endedAtMs = new Map<string, number>()
  /** The containers whose pause waits for the guard's write. An unpause cancels it. */
  readonly #pending = new Set<string>()
  readonly #guard: ContainerGuard

  constructor(guard: ContainerGuard) {
    this.#guard = guard
  }

  /**
   * Pauses or unpauses a container. A pause is registered with the guard, a watchdog process that unpauses the container if the
   * peer crashes or hangs.
   */
  async set(engine: Engine, container: string, isPaused: boolean): Promise<void> {
    for (const id of this.#endedAtMs.keys()) if (!this.wasWithin(id, rememberedMs)) this.#endedAtMs.delete(id)
    if (isPaused) {
      this.#pending.add(container)
      await this.#guard.watch(`pause ${container}`, { container, networks: [], dir: undefined, isPaused })
      if (!this.#pending.has(container)) return
      this.#endedAtMs.set(container, Number.POSITIVE_INFINITY)
    }
    this.#pending.delete(container)
    try {
      await engine.call('POST', `/containers/${container}/${isPaused ? 'pause' : 'unpause'}`)
    } finally {
      if (!isPaused) {
        this.#endedAtMs.set(container, performance.now())
        this.#guard.forget(`pause ${container}`)
      }
    }
  }

  /** The ids of the node's containers that are paused, but not by this peer. */
  async byOthers(engine: Engine, node: string): Promise<readonly string[]> {
    const askedAtMs = performance.now()
    const filters = JSON.stringify({ label: [`${dockerLabels.node}=${node}`], status: ['paused'] })
    const paused = await engine.read<Dockerode.ContainerInfo[]>('/containers/json', { query: { filters } })
    return paused.map(({ Id }) => Id).filter((id) => !this.wasWithin(id, performance.now() - askedAtMs))
  }

  /** Whether the container was paused at any time in the last `ms`. */
  wasWithin(container: string, ms: number): boolean {
    return (this.#endedAtMs.get(container) ?? Number.NEGATIVE_INFINITY) >= performance.now() - ms
  }
}
