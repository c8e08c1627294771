/**
 * Serves the leader's requests for the sizes of this node's volumes and bind-mounted paths ("sources"). Walking a directory is
 * expensive, so it responds from cached measurements and refreshes those that are due.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isCopyVolume } from '../../../../model/data/copy-volume.js'
import { isOnNodeDisk, isPath } from '../../../../model/data/volume.js'
import type { DiskCalls } from '../../engine-disk.js'
import type { Engine } from '../engine.js'
import { volumeLabel } from '../labels.js'
import { readVolumes } from '../volume-mounts.js'
import { pausesAfter } from './rules.js'
import { canWalk, type DataSizes, type DataTree, sizeOfTree, sizesByEngine } from './sizes.js'

/**
 * Asks for the named `sources`, and for all volumes of `clusters`, whose first id is the present cluster's. `isAwaited` means
 * that tasks are waiting for a size to fall.
 */
type SizeRequest = DiskCalls['measureData'][0]

/**
 * A repeated measurement, with its last result. `costMs` estimates its duration; the higher it is, the longer the pause before
 * the next.
 */
interface Job {
  readonly measure: () => Promise<DataSizes>
  sizes: DataSizes
  costMs: number
  endedAtMs: number
  isRunning: boolean
}

/**
 * The key of the job that asks the engine for the sizes of all volumes that the peer cannot walk. No volume or path has this
 * name.
 */
const engineJob = ''
const responseTimeoutMs = 1_000
/**
 * The list of volumes is cached for `factor` times as long as it took to fetch. A new volume that the request does not name goes
 * unnoticed that long.
 */
const listing = { factor: 500, pauseMaxMs: 60_000 }
/** The number of concurrent measuring loops. With one, a huge volume would delay all others. */
const lanesMax = 2

export class DiskMeter {
  readonly #engine: Engine
  readonly #closing: AbortSignal
  #jobs = new Map<string, Job>()
  #listed = { question: '', untilMs: 0, sources: [] as readonly string[] }
  #lanes = 0
  #isAwaited = false

  constructor(engine: Engine, closing: AbortSignal) {
    this.#engine = engine
    this.#closing = closing
  }

  /** By source. A size is undefined until it has been measured. Rejects if the engine does not list its volumes. */
  async read(question: SizeRequest): Promise<ReadonlyMap<string, number | undefined>> {
    this.#isAwaited = question.isAwaited
    if (JSON.stringify(question) !== this.#listed.question || performance.now() >= this.#listed.untilMs)
      await this.#list(question)
    if (this.#lanes < lanesMax) await Promise.race([this.#work(), sleep(responseTimeoutMs, undefined, { ref: false })])
    const sizeOf = (source: string) => (this.#jobs.get(source) ?? this.#jobs.get(engineJob))?.sizes.get(source)
    return new Map(this.#listed.sources.map((source) => [source, sizeOf(source)]))
  }

  /** Makes the next request measure these sources at once, if tasks are waiting for a size to fall (`isAwaited`). */
  expire(sources: readonly string[]): void {
    for (const source of this.#isAwaited ? sources : []) {
      const job = this.#jobs.get(source) ?? this.#jobs.get(engineJob)
      if (job !== undefined) job.endedAtMs = Number.NEGATIVE_INFINITY
    }
  }

  async #list(question: SizeRequest): Promise<void> {
    const startMs = performance.now()
    const trees = await treesOf(this.#engine, question, this.#closing)
    const untilMs = startMs + Math.min(listing.pauseMaxMs, listing.factor * (performance.now() - startMs))
    const jobs = new Map<string, Job>()
    for (const tree of trees) {
      const key = this.#jobs.has(tree.source) || isPath(tree.source) || (await canWalk(tree)) ? tree.source : engineJob
      const measure = () => (key === engineJob ? sizesByEngine(this.#engine, this.#closing) : sizeOfTree(tree, this.#closing))
      jobs.set(key, this.#jobs.get(key) ?? { measure, sizes: new Map(), costMs: 0, endedAtMs: 0, isRunning: false })
    }
    this.#jobs = jobs
    this.#listed = { question: JSON.stringify(question), untilMs, sources: trees.map(({ source }) => source) }
  }

  async #work(): Promise<void> {
    const [jobs, nowMs] = [[...this.#jobs.values()], performance.now()]
    const pausesMs = pausesAfter(jobs.map(({ costMs }) => costMs))
    this.#lanes++
    for (const [index, job] of jobs.entries()) {
      if (job.isRunning || this.#closing.aborted || nowMs < job.endedAtMs + (pausesMs[index] ?? 0)) continue
      const startMs = performance.now()
      job.isRunning = true
      job.sizes = await job.measure()
      job.isRunning = false
      job.endedAtMs = performance.now()
      // Damp the cost estimate, which sets the pause. A busy host or a cold cache lengthens a single walk, which must not leave
      // the size stale for long.
      job.costMs = Math.min(job.endedAtMs - startMs, job.costMs === 0 ? (job.endedAtMs - startMs) / 4 : 2 * job.costMs)
    }
    this.#lanes--
  }
}

/** The volumes and paths to measure. Snapshots and read-only uploaded files are left out, because they have their own quotas. */
async function treesOf(engine: Engine, { sources, clusters }: SizeRequest, signal: AbortSignal): Promise<readonly DataTree[]> {
  const named = new Set(sources)
  const volumes = (await readVolumes(engine, [], signal)).filter(({ Name, Labels, Driver, Options }) => {
    // No command removes a per-replica volume (one with a slot label) of an earlier cluster, so it counts only while a task names
    // it.
    const owners = Labels?.[volumeLabel.slot] === undefined ? clusters : clusters.slice(0, 1)
    const isOurs = owners.includes(Labels?.[volumeLabel.cluster] ?? '') && !isCopyVolume(Name) && !Labels[volumeLabel.files]
    return (isOurs || named.has(Name)) && isOnNodeDisk({ driver: Driver, driverOptions: Options ?? {} })
  })
  return [
    ...volumes.map(({ Name, Mountpoint }) => ({ source: Name, path: Mountpoint })),
    ...[...named].filter(isPath).map((path) => ({ source: path, path })),
  ]
}
