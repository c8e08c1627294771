/**
 * The Docker driver of the simulated cluster: runs the real agent's tasks on a simulated engine, following the steps of
 * `lib/runtime/drivers/docker`. Each start of a peer creates a new driver.
 */

import type { Clock } from '../../../../lib/base/clock.js'
import { SkeinError } from '../../../../lib/base/errors.js'
import { pause } from '../../../../lib/base/pause.js'
import { imagePathsOf } from '../../../../lib/model/data/volume.js'
import type { DriverStatus } from '../../../../lib/model/nodes/node.js'
import { pauseOrThrow } from '../../../../lib/runtime/agent/waits.js'
import { volumeLabel } from '../../../../lib/runtime/drivers/docker/labels.js'
import { namedVolume } from '../../../../lib/runtime/drivers/docker/slot-volumes.js'
import type { Assigned, DriverDescription, DriverHost, RuntimeDriver, Unit } from '../../../../lib/runtime/drivers/driver.js'
import type { EngineStore, EngineStoreHost } from '../../../../lib/runtime/drivers/engine-store.js'
import { type Container, isRunning } from './engine.js'
import { engineStoreOf } from './engine-store.js'
import type { Host } from './host.js'
import { Layers } from './layers.js'
import type { Site } from './site.js'
import { chooseSlotVolume, dropSuperseded, slotCallsOf } from './slot-volumes.js'
import { dataCallsOf, type TransferParts } from './transfers.js'
import { unitOf } from './unit.js'

/** Begins the name of a volume that the engine deletes with its container. */
const anonymousPrefix = 'anonymous-'

export class SimulatedDriver implements RuntimeDriver {
  readonly name = 'docker'
  readonly store: EngineStore
  readonly #sim: Site
  readonly #host: Host
  readonly #clock: Clock
  readonly #leader: EngineStoreHost
  readonly #layers: Layers
  /** The tasks whose containers are wanted. Any other container of this node is a leftover. */
  readonly #tasks = new Set<string>()
  /** Whether the leader has taken over tracking the per-slot volumes. From then on, the node deletes none of them itself. */
  #isRecorded = false
  /** The engine's `halts` at the last ping, or when the driver last had no container. */
  #halts = 0

  constructor(sim: Site, host: Host, clock: Clock, leader: EngineStoreHost, confirm: TransferParts['confirm']) {
    this.#sim = sim
    this.#host = host
    this.#clock = clock
    this.#leader = leader
    this.#layers = new Layers(host.engine, leader.node)
    const fetchImage: TransferParts['fetchImage'] = ({ spec, withVolumes }, signal) =>
      this.#pull(spec.image ?? '', signal).then(
        () => (withVolumes ? [sim.programOf({ spec, secrets: new Map() } as unknown as Assigned).volumePath ?? []].flat() : null),
        (error: Error) => Promise.reject(new SkeinError('ERR_SKEIN_TASK_REJECTED', error.message, { task: '' })),
      )
    const data = dataCallsOf(sim, host, { ...leader, clock, confirm, fetchImage })
    const slots = slotCallsOf(sim, host.engine, leader.cluster, () => (this.#isRecorded = true))
    this.store = {
      ...engineStoreOf(sim, host.engine, leader),
      data: async () => data,
      slots,
    }
  }

  attach({ statusChanged }: DriverHost): void {
    let known = this.status().trouble
    this.#host.engine.observe(() =>
      this.#clock.after(this.#sim.takesMs(10, 1_000), () => {
        this.#sweep()
        if (known !== this.status().trouble) statusChanged()
        known = this.status().trouble
      }),
    )
  }

  /** Receives the leader's list of the containers to keep for reuse after their tasks end. */
  retain(...list: Parameters<Layers['retain']>): void {
    this.#layers.retain(...list)
  }

  status(): DriverStatus {
    if (!this.#host.engine.isUp) return { trouble: 'the Docker engine does not answer' }
    return this.#host.isFull ? { trouble: 'the disk of the Docker engine is full' } : { runtime: 'pretended' }
  }

  async ping(signal: AbortSignal): Promise<void> {
    const { engine } = this.#host
    const wasLost = this.#halts !== engine.halts
    this.#halts = engine.halts
    while (engine.isFrozen) await pauseOrThrow(this.#clock, 250, signal)
    if (wasLost || !engine.isUp) throw new Error('its Docker engine stopped or restarted')
  }

  async describe(): Promise<DriverDescription> {
    return { cpus: 2, memoryBytes: 2 ** 32 }
  }

  /** Pulls the image, chooses the task's volume, and creates its container. A simulated container has at most one volume. */
  async prepare(task: Assigned, signal: AbortSignal): Promise<Unit> {
    const { engine } = this.#host
    const [mount] = (task.spec.mounts ?? []).filter(({ type }) => type !== 'tmpfs')
    const source = mount?.type === 'tmpfs' ? undefined : mount?.source
    this.#rejectDuringFault()
    await this.#pull(task.spec.image ?? '', signal)
    const program = this.#sim.programOf(task)
    // The image's VOLUME paths for which each replica ("slot") gets a volume of its own.
    const paths = imagePathsOf(program.volumePath === undefined ? [] : [program.volumePath], task.spec.mounts)
    const isAnonymous = mount?.type === 'volume' && source === undefined && paths.length === 0
    // A task with data must first ask the leader, which names the paths that must exist already and the volumes to use.
    const needsAdmission = (source ?? paths[0]) !== undefined || isAnonymous || task.hasSlotVolumes
    const { existing = [], volumes = {} } = needsAdmission ? await this.#awaitAdmission(task, paths, signal) : {}
    await pauseOrThrow(this.#clock, this.#sim.takesMs(20, 300), signal)
    this.#rejectDuringFault()
    if (existing.some((path) => !engine.data.has(path))) throw new Error('bind source path does not exist')
    // An earlier start of this peer may have prepared the same task.
    for (const each of this.#own()) if (each.task === task.id) engine.containers.delete(each)
    const wanted = this.#own().filter((each) => this.#tasks.has(each.task))
    const owner = { cluster: this.#leader.cluster, node: this.#leader.node, slot: `${task.service}.${task.slot}` }
    const [named] = Object.entries(volumes).map(([path, name]) => namedVolume(name, owner, path))
    const attached = named ?? chooseSlotVolume(engine, task, this.#leader, paths, wanted)
    const labels = attached && { ...attached.labels, ...(isAnonymous && { [volumeLabel.anonymous]: 'true' }) }
    const info = {
      task: task.id,
      node: this.#leader.node,
      service: task.service,
      slot: Number(task.slot),
      program,
      source: attached?.source ?? (isAnonymous ? anonymousPrefix + task.id : source),
    }
    return this.#unit(engine.create(info, this.#leader.cluster, labels))
  }

  /** After a restart of the peer, adopts the started containers of these tasks, and removes the node's other containers. */
  async recover(tasks: readonly Assigned[]): Promise<ReadonlyMap<string, Unit>> {
    const found = this.#host.engine.isUp ? this.#own() : []
    const started = found.filter(({ task, state }) => state !== 'created' && tasks.some(({ id }) => id === task))
    for (const container of started) this.#layers.claim(container)
    const units = new Map(started.map((container) => [container.task, this.#unit(container)]))
    this.#sweep()
    return units
  }

  #rejectDuringFault(): void {
    const { trouble } = this.status()
    if (trouble !== undefined)
      throw new Error(this.#host.engine.isUp ? trouble : `its Docker engine stopped or restarted: ${trouble}`)
  }

  async #pull(image: string, signal: AbortSignal): Promise<void> {
    const { engine } = this.#host
    if (engine.images.has(image)) return
    await pauseOrThrow(this.#clock, this.#sim.takesMs(100, 1_500), signal)
    if (!this.#sim.reachesRegistry(engine.host)) throw new Error(`image ${image}: the registry cannot be reached`)
    engine.images.add(image)
  }

  /** Polls the leader until it allows the task to use its volumes on this node. */
  async #awaitAdmission({ id }: Assigned, paths: readonly string[], signal: AbortSignal) {
    for (let pauseMs = 250; ; pauseMs = Math.min(2 * pauseMs, 2_000)) {
      try {
        const admission = await this.#leader.admit(id, paths, signal)
        if (admission.type === 'go') return admission
      } catch (error) {
        if (!(error instanceof SkeinError)) this.#sim.checker.escaped(error)
        if (!this.#host.engine.isUp) this.#rejectDuringFault()
      }
      await pauseOrThrow(this.#clock, pauseMs, signal)
    }
  }

  /** Creates the agent's handle for a container. */
  #unit(container: Container): Unit {
    const { engine } = this.#host
    if (this.#tasks.size === 0) this.#halts = engine.halts
    this.#tasks.add(container.task)
    const isOfSlot = engine.data.get(container.source ?? '')?.labels !== undefined
    // A container waits for a running one of its service on the same volume, if that is a leftover or the volume belongs to one
    // replica.
    const isInTheWay = (other: Container): boolean =>
      other.service === container.service &&
      other.source === container.source &&
      isRunning(other) &&
      (isOfSlot || !this.#tasks.has(other.task))
    return unitOf(engine, container, this.#clock, {
      awaitPredecessors: async (signal) => {
        while (container.source !== undefined && this.#own().some(isInTheWay)) await pauseOrThrow(this.#clock, 250, signal)
        while (!this.#layers.claim(container)) await pauseOrThrow(this.#clock, 250, signal)
      },
      release: () => {
        this.#tasks.delete(container.task)
        this.#layers.release(container)
        this.#sweep()
        if (engine.isUp && !this.#isRecorded) dropSuperseded(engine, container)
      },
    })
  }

  #own(): readonly Container[] {
    return [...this.#host.engine.containers].filter(({ node }) => node === this.#leader.node)
  }

  #remove(container: Container): void {
    this.#host.engine.containers.delete(container)
    if (container.source?.startsWith(anonymousPrefix)) this.#host.engine.removeVolume(container.source)
  }

  /** Stops and removes this node's leftover containers. */
  #sweep(): void {
    const { engine } = this.#host
    for (const container of engine.isUp ? this.#own() : []) {
      if (this.#tasks.has(container.task)) continue
      if (!isRunning(container)) this.#remove(container)
      else void container.exit.promise.then(() => pause(this.#clock, 1)).then(() => this.#sweep())
      engine.stop(container)
    }
  }
}
