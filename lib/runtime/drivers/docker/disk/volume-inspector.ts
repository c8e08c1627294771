/** Inspects volumes for the leader: whether they are empty, whether they hold a database, and how large they are. */
import { databaseMarkers } from '../../../../model/data/database-markers.js'
import { type DirectorySummary, peekAt } from '../../../files/mirror/peek.js'
import type { SlotCalls, VolumeLook } from '../../engine-slots.js'
import type { Engine } from '../engine.js'
import { findVolume } from '../volume-mounts.js'
import { byteGauge } from './gauges.js'
import { canWalk, type DataTree } from './sizes.js'

export interface DiskCheckDeps {
  readonly engine: Engine
  /** Summarises the volumes' contents from inside a helper container, for volumes that the peer cannot read itself. */
  peek(volumes: readonly string[], signal: AbortSignal): Promise<readonly DirectorySummary[]>
}

interface CachedInspection {
  readonly firstAtMs: number
  readonly atMs: number
  readonly peek: DirectorySummary | undefined
}

/** A routine inspection that needs a container is repeated after a quarter of the time since the first, up to this limit. */
const pauseMaxMs = 600_000
const volumesPerContainer = 50

export class VolumeInspector {
  readonly #deps: DiskCheckDeps
  readonly #remembered = new Map<string, CachedInspection>()

  constructor(deps: DiskCheckDeps) {
    this.#deps = deps
  }

  /**
   * Returns one result for each volume in `names`. With the depth `routine`, a result that needs a helper container may come from
   * the cache. `fresh` always inspects again, and `full` also measures sizes.
   */
  async at({ names, depth }: SlotCalls['lookAtVolumes'][0], signal: AbortSignal): Promise<readonly VolumeLook[]> {
    const { engine } = this.#deps
    const trees = [] as DataTree[]
    const unreadable = [] as string[]
    const peeks = new Map<string, DirectorySummary | undefined>()
    for (const source of names) {
      const path = (await findVolume(engine, source, signal))?.Mountpoint
      if (path === undefined) continue
      trees.push({ source, path })
      if (await canWalk({ source, path })) peeks.set(source, await peekAt(path, databaseMarkers).catch(() => undefined))
      else unreadable.push(source)
    }
    await this.#peekInContainers(depth === 'routine' ? unreadable.filter((name) => this.#isDue(name)) : unreadable, signal)
    for (const name of unreadable) peeks.set(name, this.#remembered.get(name)?.peek)
    const filled = depth === 'full' ? trees.filter(({ source }) => peeks.get(source)?.isEmpty !== true) : []
    const sizes = await byteGauge(engine, signal).measure(filled, [])
    return names.map((name) => {
      if (!peeks.has(name)) return { state: 'missing' }
      const [{ isEmpty, ...info } = { isEmpty: false }, sizeBytes] = [peeks.get(name), sizes.get(name)]
      return { state: isEmpty ? 'empty' : 'data', ...info, ...(sizeBytes !== undefined && { sizeBytes }) }
    })
  }

  #isDue(name: string): boolean {
    const { firstAtMs, atMs = Number.NEGATIVE_INFINITY } = this.#remembered.get(name) ?? {}
    return performance.now() - atMs >= Math.min(pauseMaxMs, (atMs - (firstAtMs ?? 0)) / 4)
  }

  /** A volume that cannot be opened has no summary, and so counts as holding data. */
  async #peekInContainers(names: readonly string[], signal: AbortSignal): Promise<void> {
    for (const [name, { atMs }] of this.#remembered) if (performance.now() - atMs > 2 * pauseMaxMs) this.#remembered.delete(name)
    for (let from = 0; from < names.length; from += volumesPerContainer) {
      const some = names.slice(from, from + volumesPerContainer)
      const peeks = await this.#deps.peek(some, signal).catch((): readonly DirectorySummary[] => [])
      const atMs = performance.now()
      for (const [index, name] of some.entries())
        this.#remembered.set(name, { firstAtMs: this.#remembered.get(name)?.firstAtMs ?? atMs, atMs, peek: peeks[index] })
    }
  }
}
