/**
 * Kills a task of a tenant (a namespace other than `default`) that is filling the engine's disk, and makes its replacements wait
 * until there is space again. It runs on each node and needs no leader.
 *
 * It polls the free space. Once that is low, it measures what each tenant's container (a "writer") can write to, and compares
 * successive samples to find the culprits ("fillers").
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Logger } from '../../../../base/logger.js'
import type { DiskGauge } from './gauges.js'
import type { DiskReserve } from './reserve.js'
import { blameAmong, type DiskSample, type DiskSpace, hasAmpleSpace, isSampleDue, resumeBytesAfter } from './rules.js'
import type { DataSizes } from './sizes.js'
import { WriterDetector } from './writer-detector.js'
import type { DiskWriter } from './writers.js'

export interface GuardDeps {
  /** Measures either bytes, or inodes converted to bytes. */
  readonly gauge: DiskGauge
  readonly logger: Logger
  readonly closing: AbortSignal
  /**
   * A ballast file in the peer's directory. `take` writes it while space is low, and `releaseIfNeeded` deletes it if the disk is
   * nearly full, so that the Raft log can still be written.
   */
  readonly reserve?: DiskReserve | undefined
  /** Deletes expendable data before a task is killed. Resolves with true if that has freed some space. */
  relieve?(): Promise<boolean>
  /** The engine's directory. Undefined while the engine does not respond. */
  root(): string | undefined
}

/** A check is one `statfs`. */
const checkIntervalMs = { ample: 1_000, low: 200 }
/** A task starts after this time, even if its volumes have not been measured yet. */
const baselineWithinMs = 2_000

export class DiskGuard {
  readonly #deps: GuardDeps
  /**
   * A writer that has exited stays for one more check, because a task that fills the disk often exits as a result. Later growth
   * may come from a restore.
   */
  readonly #writers = new Set<DiskWriter>()
  /** By service id: what the killed task ran, and the free space at which such a task may start again. */
  readonly #blockedServices = new Map<string, { readonly program: string; resumeBytes: number }>()
  /**
   * The previous sample. `sizes` is by source: a volume's name, a host path or a container's id. Undefined while space is ample.
   */
  #last: (DiskSample & { readonly sizes: Map<string, number> }) | undefined
  /** Knows which containers share a growing volume without writing to it, so that they are not blamed. */
  readonly #idleWriters = new WriterDetector()
  /** By source, its growth over the consecutive samples in which its writers were suspects. */
  #blamedBytes: DataSizes = new Map()
  #loop: Promise<void> | undefined

  constructor(deps: GuardDeps) {
    this.#deps = deps
  }

  /** The ids of the blocked services. */
  get fillers(): readonly string[] {
    return [...this.#blockedServices.keys()]
  }

  /** Resolves after `closing` has aborted. */
  get ended(): Promise<void> | undefined {
    return this.#loop
  }

  /**
   * Waits while the task's service is blocked. A task with another image, command or set of mounts may be the fix, so it starts
   * at once.
   */
  async awaitFreeSpace(task: DiskWriter['task'], signal: AbortSignal): Promise<void> {
    const unwanted = AbortSignal.any([signal, this.#deps.closing])
    while (this.#blockedServices.get(task.service)?.program === programOf(task))
      await sleep(checkIntervalMs.low, undefined, { signal: unwanted })
    this.#blockedServices.delete(task.service)
  }

  /** Starts watching a container. For a new one, waits briefly for the baseline sizes against which its growth is measured. */
  async watch(writer: DiskWriter, state: 'new' | 'running'): Promise<void> {
    for (const old of this.#writers) if (old.hasEnded && old.task.service === writer.task.service) this.#forget(old)
    this.#writers.add(writer)
    this.#loop ??= this.#run()
    const baseline = this.#takeBaseline(writer, state)
    if (state === 'new') await Promise.race([baseline, sleep(baselineWithinMs, undefined, { ref: false })])
  }

  async #takeBaseline(writer: DiskWriter, state: 'new' | 'running'): Promise<void> {
    const { gauge, reserve } = this.#deps
    const space = await this.#diskSpace()
    if (space === undefined || hasAmpleSpace(space)) return
    this.#last ??= { ...space, atMs: performance.now(), sizes: new Map() }
    const { sizes } = this.#last
    if (state === 'new') sizes.set(writer.container, 0)
    // `guarded` lists the container's writable volumes and paths on the engine's disk.
    const unknown = writer.guarded.filter(({ source }) => !sizes.has(source))
    for (const [source, sizeBytes] of await gauge.measure(unknown, state === 'new' ? [] : [writer])) sizes.set(source, sizeBytes)
    await reserve?.take()
  }

  async #run(): Promise<void> {
    const { closing: signal } = this.#deps
    while (!signal.aborted) {
      const pauseMs = this.#last === undefined ? checkIntervalMs.ample : checkIntervalMs.low
      await sleep(pauseMs, undefined, { signal, ref: false }).catch(() => undefined) // aborted
      const ended = [...this.#writers].filter(({ hasEnded }) => hasEnded)
      const space = signal.aborted ? undefined : await this.#diskSpace()
      if (space !== undefined)
        for (const [service, { resumeBytes }] of this.#blockedServices)
          if (space.freeBytes >= resumeBytes) this.#blockedServices.delete(service)
      // While space is low, a new sample is due whenever the free space has changed by an eighth.
      if (space === undefined || hasAmpleSpace(space)) {
        this.#last = undefined
        this.#blamedBytes = new Map()
      } else if (this.#last === undefined || isSampleDue(this.#last, space)) await this.#evaluate(space)
      for (const writer of ended) this.#forget(writer)
    }
  }

  /** Takes a sample, kills the fillers and blocks their services. */
  async #evaluate(before: DiskSpace): Promise<void> {
    const { gauge, reserve } = this.#deps
    const writers = [...this.#writers]
    const trees = new Map(writers.flatMap(({ guarded }) => guarded.map((tree) => [tree.source, tree])))
    const running = writers.filter(({ hasEnded }) => !hasEnded)
    const sizes = await gauge.measure([...trees.values()], running)
    const now = { ...((await this.#diskSpace()) ?? before), atMs: performance.now(), sizes }
    const suspects = this.#fillersAmong(writers, now)
    const fillers = suspects.length > 0 && (await this.#deps.relieve?.()) ? [] : suspects
    await Promise.all(fillers.map((writer) => this.#stop(writer, now)))
    await reserve?.releaseIfNeeded()
    const after = (await this.#diskSpace()) ?? now
    for (const { task } of fillers)
      this.#blockedServices.set(task.service, { program: programOf(task), resumeBytes: resumeBytesAfter(after) })
    // What was written during the walks may be missing from `sizes`, so the next sample must count it as lost too.
    this.#remember({ ...now, freeBytes: Math.max(before.freeBytes, after.freeBytes) })
    await reserve?.take()
  }

  /** A filler is among the fastest-growing writers, and has recently consumed more space than is about to be left. */
  #fillersAmong(writers: readonly DiskWriter[], now: DiskSample): readonly DiskWriter[] {
    this.#idleWriters.update(now.sizes, writers)
    const active = writers.map((each) => ({
      ...each,
      sources: each.sources.filter((source) => !this.#idleWriters.has(source, each)),
    }))
    const { fillers, taken } = blameAmong(active, this.#last ?? now, now, this.#blamedBytes)
    this.#blamedBytes = taken
    return fillers
  }

  async #stop({ task, kill }: DiskWriter, space: DiskSpace): Promise<void> {
    const fields = { task: task.id, namespace: task.spec.namespace, freeBytes: space.freeBytes }
    this.#blockedServices.set(task.service, { program: programOf(task), resumeBytes: resumeBytesAfter(space) })
    await kill().catch(() => undefined) // the next sample finds it again
    this.#deps.logger.warn(fields, 'killed a task that was filling the disk')
  }

  /** Keeps the baselines of writers that came during the sample, and of sources that it could not measure. */
  #remember(sample: DiskSample): void {
    const sizes = this.#last?.sizes ?? new Map<string, number>()
    const watched = new Set([...this.#writers].flatMap(({ sources }) => sources))
    for (const [source, sizeBytes] of sample.sizes) sizes.set(source, sizeBytes)
    for (const source of sizes.keys()) if (!watched.has(source)) sizes.delete(source)
    this.#last = { ...sample, sizes }
  }

  #forget(writer: DiskWriter): void {
    this.#writers.delete(writer)
    this.#idleWriters.ended(writer)
    this.#last?.sizes.delete(writer.container)
  }

  async #diskSpace(): Promise<DiskSpace | undefined> {
    const root = this.#deps.root()
    return root === undefined ? undefined : await this.#deps.gauge.diskSpaceAt(root)
  }
}

function programOf({ spec: { image, localImage, command, mounts = [] } }: DiskWriter['task']): string {
  return JSON.stringify([image, localImage, command, mounts.map(({ target, readOnly }) => [target, readOnly])])
}
