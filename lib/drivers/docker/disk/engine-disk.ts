/** The disk of one engine: measures its data for the leader, and guards it against tenants. */

import { messageOf } from '../../../base/errors.js'
import { noteLabel, noteVolumeOf } from '../../../model/copy-volume.js'
import { ownerOf } from '../../../model/scope.js'
import type { Assigned } from '../../driver.js'
import type { EngineStore } from '../../engine-store.js'
import { volumeLabel } from '../labels.js'
import { DiskGuard, type GuardWorld } from './guard.js'
import { Meter } from './meter.js'
import { Reserve } from './reserve.js'
import { type Writer, writerOf } from './writers.js'

interface DiskWorld extends Pick<GuardWorld, 'engine' | 'logger' | 'root'> {
  /** On the disk of the peer's log. */
  readonly dir: string | undefined
  cluster(): string
}

export class EngineDisk {
  readonly #world: DiskWorld
  readonly #closing = new AbortController()
  readonly #meter: Meter
  readonly #guard: DiskGuard
  readonly #reserve: Reserve | undefined
  /** By task. */
  readonly #writers = new Map<string, Writer>()

  readonly calls: ReturnType<NonNullable<EngineStore['disk']>> = {
    measureData: async (question) => {
      const writers = new Map<string, Set<string>>()
      for (const { task, trees } of this.#writers.values())
        for (const { source } of trees) writers.set(source, (writers.get(source) ?? new Set<string>()).add(task.service))
      const written = [...writers.keys()].filter((source) => ownerOf(source).namespace !== undefined)
      const sizes = await this.#meter.read({ ...question, sources: [...new Set([...question.sources, ...written])].sort() })
      const data = Array.from(sizes, ([source, sizeBytes]) => ({
        source,
        ...(sizeBytes !== undefined && { sizeBytes }),
        writers: [...(writers.get(source) ?? [])],
      }))
      return { data, fillers: this.#guard.fillers }
    },
    noteCopy: async ({ id, note }, signal) => {
      const body = { Name: noteVolumeOf(id), Labels: { [volumeLabel.cluster]: this.#world.cluster(), [noteLabel]: note } }
      await this.#world.engine.call('POST', '/volumes/create', { body, signal })
      return null
    },
  }

  constructor(world: DiskWorld) {
    const { signal: closing } = this.#closing
    this.#world = world
    this.#reserve = world.dir === undefined ? undefined : new Reserve(world.dir)
    this.#meter = new Meter(world.engine, closing)
    this.#guard = new DiskGuard({ ...world, closing, reserve: this.#reserve })
  }

  async awaitRoom(task: Assigned, signal: AbortSignal): Promise<void> {
    if (task.spec.namespace !== undefined) await this.#guard.awaitRoom(task, signal)
  }

  /** Tasks of `default` are the admin's own, and are never stopped. Never rejects. */
  async watch(task: Assigned, container: string, state: 'new' | 'running', kill: Writer['kill']): Promise<void> {
    if (task.spec.namespace === undefined) return
    try {
      const writer = await writerOf(this.#world.engine, task, container, kill)
      this.#writers.set(task.id, writer)
      await this.#guard.watch(writer, state)
    } catch (error) {
      this.#world.logger.warn({ task: task.id, why: messageOf(error) }, "could not watch a task's use of the disk")
    }
  }

  release(task: string): void {
    const writer = this.#writers.get(task)
    if (writer === undefined) return
    writer.hasEnded = true
    this.#writers.delete(task)
    // The task may have cleaned up, and others may wait for the new size.
    this.#meter.expire(writer.trees.map(({ source }) => source))
  }

  /** The next start may need the reserve's room. */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#guard.ended
    await this.#reserve?.release()
  }
}
