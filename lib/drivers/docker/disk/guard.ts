/** Stops the tenant's task that fills the engine's disk, and lets its successors wait for room. It needs no leader. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../../base/logger.js'
import type { Engine } from '../engine.js'
import { type Reserve, roomAt } from './reserve.js'
import { fillersAmong, isRoomy, isSampleDue, type Room, resumeBytesAfter, type Sample } from './rules.js'
import { measureAll, type Writer } from './writers.js'

export interface GuardWorld {
  readonly engine: Engine
  readonly logger: Logger
  readonly closing: AbortSignal
  readonly reserve: Reserve | undefined
  /** The engine's directory. Undefined while the engine does not answer. */
  root(): string | undefined
}

/** A look is one `statfs`. */
const lookMs = { roomy: 1_000, low: 200 }
/** A task starts after this time, even if its volumes have not been measured yet. */
const baselineWithinMs = 2_000

export class DiskGuard {
  readonly #world: GuardWorld
  /** An ended writer stays until the next sample, because a task that fills the disk often exits over that. */
  readonly #writers = new Set<Writer>()
  /** By service. */
  readonly #holds = new Map<string, { readonly program: string; resumeBytes: number }>()
  #last: (Sample & { readonly sizes: Map<string, number> }) | undefined
  #loop: Promise<void> | undefined

  constructor(world: GuardWorld) {
    this.#world = world
  }

  get fillers(): readonly string[] {
    return [...this.#holds.keys()]
  }

  /** Resolves after `closing` has aborted. */
  get ended(): Promise<void> | undefined {
    return this.#loop
  }

  /** Another image, command or set of mounts may be the cure, so such a task gets its chance. */
  async awaitRoom(task: Writer['task'], signal: AbortSignal): Promise<void> {
    const unwanted = AbortSignal.any([signal, this.#world.closing])
    while (this.#holds.get(task.service)?.program === programOf(task)) await sleep(lookMs.low, undefined, { signal: unwanted })
    this.#holds.delete(task.service)
  }

  /** Resolves when the writer's growth can be told from what was there before. */
  async watch(writer: Writer, state: 'new' | 'running'): Promise<void> {
    for (const old of this.#writers) if (old.hasEnded && old.task.service === writer.task.service) this.#forget(old)
    this.#writers.add(writer)
    this.#loop ??= this.#run()
    const baseline = this.#takeBaseline(writer, state)
    if (state === 'new') await Promise.race([baseline, sleep(baselineWithinMs, undefined, { ref: false })])
  }

  async #takeBaseline({ trees, container }: Writer, state: 'new' | 'running'): Promise<void> {
    const { engine, closing, reserve } = this.#world
    const room = await this.#room()
    if (room === undefined || isRoomy(room)) return
    this.#last ??= { ...room, atMs: performance.now(), sizes: new Map() }
    const { sizes } = this.#last
    if (state === 'new') sizes.set(container, 0)
    const unknown = trees.filter(({ source }) => !sizes.has(source))
    for (const [source, sizeBytes] of await measureAll(engine, unknown, state === 'new' ? [] : [container], closing))
      sizes.set(source, sizeBytes)
    await reserve?.take()
  }

  async #run(): Promise<void> {
    const { closing: signal } = this.#world
    while (!signal.aborted) {
      const pauseMs = this.#last === undefined ? lookMs.roomy : lookMs.low
      await sleep(pauseMs, undefined, { signal, ref: false }).catch(() => undefined) // aborted
      const room = signal.aborted ? undefined : await this.#room()
      if (room !== undefined)
        for (const [service, { resumeBytes }] of this.#holds) if (room.freeBytes >= resumeBytes) this.#holds.delete(service)
      if (room === undefined || isRoomy(room)) {
        this.#last = undefined
        for (const writer of this.#writers) if (writer.hasEnded) this.#forget(writer)
      } else if (this.#last === undefined || isSampleDue(this.#last, room)) await this.#judge(room)
    }
  }

  async #judge(before: Room): Promise<void> {
    const { engine, closing, reserve } = this.#world
    const writers = [...this.#writers]
    const ended = writers.filter(({ hasEnded }) => hasEnded)
    const containers = writers.flatMap(({ container, hasEnded }) => (hasEnded ? [] : container))
    const sizes = await measureAll(
      engine,
      writers.flatMap(({ trees }) => trees),
      containers,
      closing,
    )
    const now = { ...((await this.#room()) ?? before), atMs: performance.now(), sizes }
    const fillers = this.#last === undefined ? [] : fillersAmong(writers, this.#last, now)
    await Promise.all(fillers.map((writer) => this.#stop(writer, now)))
    await reserve?.releaseIfNeeded()
    const after = (await this.#room()) ?? now
    for (const { task } of fillers)
      this.#holds.set(task.service, { program: programOf(task), resumeBytes: resumeBytesAfter(after) })
    for (const writer of ended) this.#forget(writer)
    // What was written during the walks may be missing from `sizes`, so the next sample must count it as lost too.
    this.#remember({ ...now, freeBytes: Math.max(before.freeBytes, after.freeBytes) })
    await reserve?.take()
  }

  async #stop({ task, kill }: Writer, room: Room): Promise<void> {
    const facts = { task: task.id, namespace: task.spec.namespace, freeBytes: room.freeBytes }
    this.#holds.set(task.service, { program: programOf(task), resumeBytes: resumeBytesAfter(room) })
    await kill().catch(() => undefined) // the next sample finds it again
    this.#world.logger.warn(facts, 'killed a task that was filling the disk')
  }

  /** Keeps the baselines of writers that came during the sample, and of sources that it could not measure. */
  #remember(sample: Sample): void {
    const sizes = this.#last?.sizes ?? new Map<string, number>()
    const watched = new Set([...this.#writers].flatMap(({ sources }) => sources))
    for (const [source, sizeBytes] of sample.sizes) sizes.set(source, sizeBytes)
    for (const source of sizes.keys()) if (!watched.has(source)) sizes.delete(source)
    this.#last = { ...sample, sizes }
  }

  #forget(writer: Writer): void {
    this.#writers.delete(writer)
    this.#last?.sizes.delete(writer.container)
  }

  async #room(): Promise<Room | undefined> {
    const root = this.#world.root()
    return root === undefined ? undefined : await roomAt(root)
  }
}

function programOf({ spec: { image, localImage, command, mounts = [] } }: Writer['task']): string {
  return JSON.stringify([image, localImage, command, mounts.map(({ target, readOnly }) => [target, readOnly])])
}
