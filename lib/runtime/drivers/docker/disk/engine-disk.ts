/**
 * Combines the disk management of one Docker engine. It measures volume sizes for the leader, and keeps tenants (namespaces other
 * than `default`) from filling the disk. A "writer" is a tenant's container, and a "filler" is a service whose task was killed
 * for filling the disk.
 */

import { messageOf } from '../../../../base/errors.js'
import { metadataLabel, metadataVolumeOf } from '../../../../model/data/copy-volume.js'
import { ownerOf } from '../../../../model/tenants/scope.js'
import type { Assigned } from '../../driver.js'
import type { EngineStore } from '../../engine-store.js'
import { volumeLabel } from '../labels.js'
import { byteGauge, inodeGauge } from './gauges.js'
import { DiskGuard, type GuardDeps } from './guard.js'
import { DiskMeter } from './meter.js'
import { DiskReserve } from './reserve.js'
import { RetiredVolumes } from './retired.js'
import { type DiskCheckDeps, VolumeInspector } from './volume-inspector.js'
import { WriterDetector } from './writer-detector.js'
import { type DiskWriter, type WatchedUnit, writerOf } from './writers.js'

interface DiskDeps extends Pick<GuardDeps, 'logger' | 'root'>, DiskCheckDeps {
  /** The driver's directory, which is on the same disk as the peer's Raft log. */
  readonly dir: string | undefined
  cluster(): string
  /** Where container layers are, if that is another disk than `root`. */
  layersDir?(): string | undefined
}

export class EngineDisk {
  readonly inspector: VolumeInspector
  /** The former volumes of replicas, which are kept for a while. `relieve` deletes them when the disk runs low. */
  readonly retired: RetiredVolumes
  readonly #deps: DiskDeps
  readonly #closing = new AbortController()
  readonly #meter: DiskMeter
  /**
   * Each guard stops the tasks that exhaust one resource: the bytes of the engine's disk, those of a separate disk for layers, or
   * inodes, which only root can count.
   */
  readonly #guards: readonly DiskGuard[]
  /** Finds the containers that mount a growing volume but did not write to it ("idle"), so that they are not blamed. */
  readonly #idleWriters = new WriterDetector()
  /** A ballast file, which is deleted when the disk is nearly full so that the Raft log still has space. */
  readonly #reserve: DiskReserve | undefined
  /** By task. */
  readonly #writers = new Map<string, DiskWriter>()

  readonly calls: ReturnType<NonNullable<EngineStore['disk']>> = {
    measureData: async (question) => {
      // By source, which is a volume or host path, the containers that mount it.
      const writers = new Map<string, DiskWriter[]>()
      for (const writer of this.#writers.values())
        for (const { source } of writer.trees) if (!writers.get(source)?.push(writer)) writers.set(source, [writer])
      // Sample the write counters of containers that share a volume on every call. They depend on the page cache, which may be
      // freed before the next size measurement, minutes later.
      for (const sharers of writers.values()) if (sharers.length > 1) for (const each of sharers) each.writtenBytes()
      const written = [...writers.keys()].filter((source) => ownerOf(source).namespace !== undefined)
      const sizes = await this.#meter.read({ ...question, sources: [...new Set([...question.sources, ...written])].sort() })
      this.#idleWriters.update(new Map(Array.from(sizes, ([source, bytes = 0]) => [source, bytes])), [...this.#writers.values()])
      const data = Array.from(sizes, ([source, sizeBytes]) => ({
        source,
        ...(sizeBytes !== undefined && { sizeBytes }),
        writers: [...new Set(writers.get(source)?.map(({ task }) => task.service))],
        idleTasks: writers.get(source)?.flatMap((each) => (this.#idleWriters.has(source, each) ? each.task.id : [])) ?? [],
      }))
      return { data, fillers: this.#guards.flatMap(({ fillers }) => fillers) }
    },
    noteCopy: async ({ id, note }, signal) => {
      // Store a snapshot's metadata (`note`) as a label on an empty volume.
      const body = { Name: metadataVolumeOf(id), Labels: { [volumeLabel.cluster]: this.#deps.cluster(), [metadataLabel]: note } }
      await this.#deps.engine.call('POST', '/volumes/create', { body, signal })
      return null
    },
  }

  constructor(deps: DiskDeps) {
    const { signal: closing } = this.#closing
    this.#deps = deps
    this.#reserve = deps.dir === undefined ? undefined : new DiskReserve(deps.dir)
    this.#meter = new DiskMeter(deps.engine, closing)
    this.inspector = new VolumeInspector(deps)
    this.retired = new RetiredVolumes({ ...deps, closing })
    const relieve = () => this.retired.relieve()
    this.#guards = [
      new DiskGuard({ ...deps, closing, gauge: byteGauge(deps.engine, closing), reserve: this.#reserve, relieve }),
      new DiskGuard({ ...deps, closing, gauge: byteGauge(deps.engine, closing), root: () => deps.layersDir?.() }),
      ...(process.getuid?.() === 0 ? [new DiskGuard({ ...deps, closing, gauge: inodeGauge(closing) })] : []),
    ]
  }

  async awaitFreeSpace(task: Assigned, signal: AbortSignal): Promise<void> {
    if (task.spec.namespace !== undefined) for (const guard of this.#guards) await guard.awaitFreeSpace(task, signal)
  }

  /** Tasks of `default` are the admin's own, and are never stopped. Never rejects. */
  async watch(task: Assigned, container: string, state: 'new' | 'running', unit: WatchedUnit): Promise<void> {
    if (task.spec.namespace === undefined) return
    try {
      const writer = await writerOf(this.#deps.engine, this.#deps.root() ?? '', task, container, unit)
      this.#writers.set(task.id, writer)
      await Promise.all(this.#guards.map((guard) => guard.watch(writer, state)))
    } catch (error) {
      this.#deps.logger.warn({ task: task.id, why: messageOf(error) }, "could not watch a task's use of the disk")
    }
  }

  release(task: string): void {
    const writer = this.#writers.get(task)
    if (writer === undefined) return
    writer.hasEnded = true
    this.#writers.delete(task)
    this.#idleWriters.ended(writer)
    // The task may have cleaned up, and others may wait for the new size.
    this.#meter.expire(writer.trees.map(({ source }) => source))
  }

  /** Also deletes the file that reserves disk space, because the next start may need that space. */
  async close(): Promise<void> {
    this.#closing.abort()
    for (const guard of this.#guards) await guard.ended
    await this.retired.ended
    await this.#reserve?.release()
  }
}
