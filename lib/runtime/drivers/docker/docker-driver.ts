/**
 * The Docker driver, which runs a node's tasks as containers. `prepare` sets up a task's image, volumes, networks and secrets,
 * creates its container, and returns a unit (the handle that starts and stops it). `recover` adopts containers after a restart of
 * the peer, and `leftovers/sweeper` removes what no task needs. A "retained" container outlasts its task, and is reused by the
 * next task of the same slot (replica).
 */

import type Dockerode from 'dockerode'
import { abortable } from '../../../base/async/abort.js'
import { limitConcurrency } from '../../../base/async/limit-concurrency.js'
import { messageOf, SkeinError } from '../../../base/errors.js'
import { rm } from '../../../base/storage/queued-files.js'
import { legacyTaskText } from '../../../model/legacy-text/tasks.js'
import type { HostProblem } from '../../../model/nodes/host-problem.js'
import type { DriverStatus } from '../../../model/nodes/node.js'
import type { HealthCheck } from '../../../model/spec/health.js'
import type { RetentionUpdate } from '../../../model/stacks/container-reuse.js'
import { type Scoped, withoutScopes } from '../../../model/tenants/scope.js'
import type { Assigned, DriverDescription, DriverHost, KeptLog, Unit } from '../driver.js'
import { assertCanRunTask, missingControllersOf } from './admit.js'
import type { BuildJob } from './build/builders.js'
import { ContainerGuard, pausedByLastPeer } from './container-guard.js'
import { ContainerUnit } from './container-unit.js'
import {
  type ContainerSetup,
  containerName,
  endpointOf,
  type ImageConfig,
  imageHealthOf,
  type NetworkAttachment,
  type NetworkUser,
} from './create-body.js'
import { createContainer } from './create-container.js'
import type { DockerData } from './data/docker-data.js'
import { HolderContainers } from './data/holders.js'
import { EngineDisk } from './disk/engine-disk.js'
import { Engine } from './engine.js'
import { EngineWatch, engineTimeoutMs, hidesBridges } from './engine-watch.js'
import { HostChecker } from './host/host-check.js'
import { describeOtherNodes } from './host/other-nodes.js'
import { isProbe } from './host/probe.js'
import { healthOfAdopted } from './images/adopted-health.js'
import type { DockerStore } from './images/image-store.js'
import { PausedContainers } from './interruptions/pauses.js'
import { EndedLogs } from './leftovers/ended-logs.js'
import { Sweeper } from './leftovers/sweeper.js'
import { LogBounds, leavesSizeOpen } from './log-bounds.js'
import { pathMtuTo } from './network/path-mtu.js'
import { planResolvConf } from './network/resolv-conf.js'
import { TaskNetworks } from './network/task-networks.js'
import type { DockerSettings } from './options.js'
import { PayloadFiles, type WrittenFiles } from './payload-files.js'
import { retryIfPruned } from './prunes.js'
import { RetainedContainers } from './reuse/retained-containers.js'
import type { ContainerEndReason } from './reuse/rules.js'
import { createFolders, reconnectNetworks } from './reuse/stopped-container.js'
import { SentFiles } from './sent-files.js'
import { type Successor, TaskData } from './task-data.js'
import { removeContainer } from './volume-mounts.js'

/** More requests at once only queue inside the engine, where they run into their deadlines. Fewer leave processors idle. */
const requestsAtOnceMax = 8

/**
 * What has been created for a task so far. Its container is created again if `docker container prune` removes it before the
 * start.
 */
interface TaskResources {
  id: string | undefined
  files?: WrittenFiles
  plan?: ContainerPlan
  /** For a reused container, the time at which the log of its earlier tasks ends. */
  afterMs?: number | undefined
}

interface ContainerPlan extends ContainerSetup {
  readonly networks: readonly NetworkAttachment[]
}

/** One instance serves one peer, from its start to its stop. */
export class DockerDriver {
  /** Measures volumes, and kills the containers of namespaces that fill the disk. */
  readonly disk: EngineDisk
  /** Prepares each task's volume and bind mounts. */
  readonly data: TaskData
  /** Containers that never start. They protect the volumes of stopped services from `docker volume prune`. */
  readonly holders: HolderContainers
  readonly retained: RetainedContainers
  readonly #settings: DockerSettings
  readonly #host: DriverHost
  readonly #engine: Engine
  readonly #store: DockerStore
  readonly #watch: EngineWatch
  readonly #networks: TaskNetworks
  /** The files of the tasks' secrets and configs. */
  readonly #files: PayloadFiles
  /** A watchdog process that removes the containers registered with it if the peer dies. */
  readonly #guard: ContainerGuard
  readonly #hostCheck: HostChecker
  readonly #dir: string | undefined
  readonly #logs: EndedLogs
  readonly #uploadedFiles: SentFiles
  readonly #logBounds: LogBounds
  readonly #sweeper: Sweeper
  readonly #limit = limitConcurrency(requestsAtOnceMax)
  /** The tasks whose containers are wanted. Any other container of this node is a leftover, unless it is retained. */
  readonly #tasks = new Set<string>()
  /** Preparations and sweeps under way. `close` waits for them, because they may still have something to remove. */
  readonly #pending = new Set<Promise<unknown>>()
  /** Until `recover` has adopted the running containers, they look like leftovers. */
  #isRecovering = false
  /** A container has lost its connection to the engine since the last ping. */
  #wasLost = false
  readonly #pauses: PausedContainers
  /** The units whose containers run, by container id. */
  readonly #running = new Map<string, ContainerUnit>()
  #transfers: Promise<DockerData> | undefined

  constructor(settings: DockerSettings, store: DockerStore, host: DriverHost) {
    this.#store = store
    this.#settings = settings
    this.#host = host
    this.#engine = new Engine(settings.socket)
    this.#watch = new EngineWatch(this.#engine, (hasChanged) => this.#onEngineChecked(hasChanged))
    this.retained = new RetainedContainers({ ...host, engine: this.#engine, copyLog: (task) => this.#logs.copy(task) })
    this.#networks = new TaskNetworks(this.#engine, host, settings, this.retained)
    this.#files = new PayloadFiles(settings.secretsDir, host.node)
    this.#guard = new ContainerGuard(settings.socket, host.dir)
    this.#pauses = new PausedContainers(this.#guard)
    this.#hostCheck = new HostChecker({
      ...host,
      engine: this.#engine,
      statusChanged: () => host.statusChanged(),
      prepare: (task, signal) => this.prepare(task, signal),
      ready: () => this.#watch.ready(),
      info: () => this.#watch.info,
      bridges: () => this.#networks.dns.devices(),
      namesBlocker: () => this.#networks.dns.blocker,
    })
    this.#logBounds = new LogBounds(this.#engine)
    this.data = new TaskData({
      engine: this.#engine,
      node: host.node,
      logger: host.logger,
      host: () => store.host,
      isWanted: (task) => this.#tasks.has(task),
      lastTaskOf: (container) => this.retained.ledger.get(container)?.task,
    })
    this.holders = new HolderContainers(this.#engine, host.node, this.#tasks)
    this.#uploadedFiles = new SentFiles({ ...host, engine: this.#engine, cluster: () => store.host.cluster })
    const root = () => this.#watch.info?.DockerRootDir
    const peek = async (volumes: readonly string[], signal: AbortSignal) => (await this.transfers()).peek(volumes, signal)
    const layersDir = () => this.#watch.info?.layersDir
    this.disk = new EngineDisk({ ...host, engine: this.#engine, root, layersDir, peek, cluster: () => store.host.cluster })
    this.#dir = settings.dir ?? host.dir
    this.#logs = new EndedLogs(this.#engine, { ...settings, dir: this.#dir }, host.logger)
    this.#sweeper = new Sweeper({
      engine: this.#engine,
      watch: this.#watch,
      wanted: this.#tasks,
      files: this.#files,
      uploadedFiles: this.#uploadedFiles,
      retained: this.retained,
      bridges: this.#networks.bridges,
      logs: this.#logs,
      dispose: (container, task) => this.#dispose(container, task),
      logger: host.logger,
    })
  }

  get engine(): Engine {
    return this.#engine
  }

  get dir(): string | undefined {
    return this.#dir
  }

  /** The code that moves, snapshots and restores volumes. It is loaded on first use. */
  transfers(): Promise<DockerData> {
    const { node, dir } = this.#host
    const { data: host, cluster, nodeName = () => node } = this.#store.host
    if (host === undefined) return Promise.reject(new Error('the peer is still starting'))
    const reserve = async (task: string) => {
      this.#tasks.add(task)
      const dir = await this.#files.scratch(task)
      const release = async (): Promise<void> => {
        this.#tasks.delete(task)
        this.#sweeper.isDue = true
        await rm(dir, { recursive: true, force: true })
      }
      return { dir, release }
    }
    const deps = {
      engine: this.#engine,
      node,
      dir,
      host,
      cluster,
      nodeName,
      reserve,
      pauses: this.#pauses,
      retained: this.retained,
    }
    this.#transfers ??= import('./data/docker-data.js').then(({ DockerData }) => new DockerData(deps))
    return this.#transfers
  }

  checkHost(): Promise<readonly HostProblem[]> {
    return this.#hostCheck.check()
  }

  async missingControllers() {
    return missingControllersOf(await this.#watch.lastInfo())
  }

  async surveyNetworks(signal: AbortSignal, hosts?: readonly string[]) {
    const [info, pathMtu] = await Promise.all([this.#watch.lastInfo(), hosts && pathMtuTo(hosts)])
    return { ...(await this.#networks.bridges.survey(info, signal)), ...(pathMtu && { pathMtu }) }
  }

  /** The builds of a namespace share a network. Its name has a dot, so it cannot clash with a user's network. */
  async withBuildNetwork(
    owner: Scoped,
    { build, blocksMetadata = false }: Pick<BuildJob, 'build' | 'blocksMetadata'>,
    work: (network: string) => Promise<void>,
  ): Promise<void> {
    const networks = [{ id: `${owner.namespaceId}.builds`, name: 'skein.builds' }]
    const user = { id: build, service: 'build', spec: { ...owner, networks } }
    try {
      const attached = (await this.#networks.bridges.join(user)).map(({ bridge, ...network }) => ({
        ...network,
        ...(bridge && { bridge: { ...bridge, blocksMetadata } }),
      }))
      const joined = await this.#networks.dns.join(user, attached, await this.#watch.ready())
      await work((joined.networks[0] as NetworkAttachment).name)
    } finally {
      await this.#tracked(this.#leave(user))
    }
  }

  status(): DriverStatus {
    // Why containers cannot find the services of other nodes by name, if they cannot.
    const blocker = this.#networks.dns.blocker ?? this.#hostCheck.blocker
    // Retained containers that cannot be reused. They are kept for the operator, and never started.
    const setAside = this.retained.ledger.setAside()
    return {
      ...this.#watch.status,
      allowsPrivileged: this.#settings.allowPrivileged,
      ...(this.#hostCheck.warning && { warning: this.#hostCheck.warning }),
      ...(blocker && { namesObstacle: blocker }),
      ...(setAside.length > 0 && { setAside }),
    }
  }

  /**
   * Also fails once if a container lost its connection to the engine since the last ping, so that a restart of the engine between
   * two pings is noticed.
   */
  async ping(signal: AbortSignal): Promise<void> {
    const wasLost = this.#wasLost
    this.#wasLost = false
    await this.#engine.read('/containers/json', { query: { limit: 1 }, signal })
    if (wasLost) throw new Error(legacyTaskText({ code: 'engine-lost', detail: '' }))
  }

  async describe(): Promise<DriverDescription> {
    const { NCPU, MemTotal, MemoryLimit, CpuCfsQuota } = await this.#watch.ready()
    return { cpus: NCPU, memoryBytes: MemTotal, limits: MemoryLimit && CpuCfsQuota ? 'enforced' : 'ignored' }
  }

  prepare(task: Assigned, signal: AbortSignal): Promise<Unit> {
    return this.#tracked(this.#prepare(task, signal))
  }

  async awaitPredecessors(task: Successor, signal: AbortSignal): Promise<void> {
    try {
      await this.#awaitPredecessors(task, signal)
    } catch (cause) {
      throw await this.#rejection(task, cause, signal)
    }
  }

  /** Applies the leader's list of the containers to retain. */
  retain(update: RetentionUpdate, type: 'complete' | 'incremental'): void {
    if (this.retained.retain(update, type)) void this.#tracked(this.#sweeper.sweep())
  }

  /** Never rejects: a node whose engine is down still runs processes. Containers that cannot be adopted are removed later. */
  async recover(tasks: readonly Assigned[]): Promise<ReadonlyMap<string, Unit>> {
    const units = new Map<string, Unit>()
    this.#isRecovering = true
    await Promise.all([this.#watch.check(), this.disk.retired.open(), this.retained.open(tasks)])
    const wasPausedByPeer = await pausedByLastPeer(this.#host.dir)
    try {
      for (const task of this.#watch.info === undefined ? [] : tasks) {
        const found = await this.retained.findStarted(task)
        if (found === undefined) continue
        // The previous peer process died while the container was paused for a snapshot. Its `ContainerGuard` may be resuming the
        // container too.
        if (found.State.Paused && wasPausedByPeer(found.Id)) await this.#pauses.resumeLeftOver(this.#engine, found)
        const imageHealth = await healthOfAdopted(this.#engine, task, found.Image, this.#host.logger)
        await this.data.adopt(task, found)
        this.#uploadedFiles.adopt(task, found.Image, found.Id)
        this.#tasks.add(task.id)
        // A self-fencing task must never run twice, so its container must not outlive the peer.
        if (task.spec.selfFenceAfterMs !== undefined)
          await this.#guard.watch(task.id, { container: found.Id, networks: [], dir: undefined })
        await this.#files.recover(task.id, found)
        this.retained.adopt(task, await this.#rejoin(task, found))
        const unit = this.#unit(task, { ...this.retained.sourceOf(task), id: found.Id }, imageHealth)
        await this.disk.watch(task, found.Id, 'running', unit)
        units.set(task.id, unit.adopt(found))
      }
    } catch (error) {
      this.#host.logger.warn({ why: messageOf(error) }, 'could not take over the containers of the last start')
    }
    for (const task of tasks.filter(({ id }) => !units.has(id))) {
      const source = this.retained.sourceOf(task)
      if (source !== undefined) this.#logs.addUnadopted(task, source)
    }
    this.#isRecovering = false
    void this.#tracked(this.#sweeper.sweep())
    if (tasks.length === 0 && this.#watch.info !== undefined) void this.#tracked(this.#warnOfOtherNodes())
    return units
  }

  /** A node whose directory was deleted leaves its containers behind. Never rejects. */
  async #warnOfOtherNodes(): Promise<void> {
    const why = await describeOtherNodes(this.#engine, this.#host.node).catch(() => undefined)
    if (why !== undefined) this.#host.logger.warn({ why }, 'this peer leaves some containers alone')
  }

  /** The logs of the tasks that ended before this peer started, by task id. */
  kept(): Promise<ReadonlyMap<string, KeptLog>> {
    return this.#logs.kept()
  }

  /**
   * Containers that were not stopped keep running, except those that `ContainerGuard` removes because they must not outlive the
   * peer.
   */
  async close(): Promise<void> {
    const timer = setTimeout(() => this.#engine.close(), engineTimeoutMs)
    this.#uploadedFiles.close()
    await this.disk.close()
    await this.#hostCheck.close()
    await (await this.#transfers)?.close()
    await Promise.allSettled(this.#pending)
    if ((await this.holders.abandon()) || this.#sweeper.isDue) await this.#sweeper.sweep()
    if (this.#host.dir === undefined) await this.data.removeAll().catch(this.#sweeper.later)
    clearTimeout(timer)
    this.#engine.close()
    this.#watch.stop()
    this.#networks.defaultBridge.close()
    this.#files.close()
    await this.#guard.close()
  }

  async #prepare(task: Assigned, signal: AbortSignal): Promise<Unit> {
    const made: TaskResources = { id: undefined }
    this.#tasks.add(task.id)
    try {
      const imageHealth = await retryIfPruned(this.#engine, made, async (attempt) => {
        if (attempt === 'again') await this.#undo(task, made)
        return await this.#assemble(task, made, signal)
      })
      const unit = this.#unit(task, made, imageHealth)
      if (made.id !== undefined) await this.disk.watch(task, made.id, 'new', unit)
      signal.throwIfAborted()
      return unit
    } catch (cause) {
      await this.#release(task, made.id)
      throw await this.#rejection(task, cause, signal)
    } finally {
      for (const data of task.secrets.values()) data.fill(0)
    }
  }

  /** A task that is rejected because the engine is lost gets a replacement, whatever its restart policy. */
  async #rejection({ id, spec }: Successor, cause: unknown, signal: AbortSignal): Promise<SkeinError> {
    if (!signal.aborted) this.#failed()
    const isGone = !signal.aborted && (await this.#engine.isGone(cause))
    const reason = isGone ? legacyTaskText({ code: 'engine-lost', detail: messageOf(cause) }) : messageOf(cause)
    const message = spec.namespace === undefined ? reason : withoutScopes(reason)
    return new SkeinError('ERR_SKEIN_TASK_REJECTED', message, { task: id }, { cause })
  }

  /** Creates all that the container needs, and the container unless the slot has one. Resolves with the image's health check. */
  async #assemble(task: Assigned, made: TaskResources, signal: AbortSignal): Promise<HealthCheck | undefined> {
    await this.disk.awaitFreeSpace(task, signal)
    const info = await this.#watch.ready()
    assertCanRunTask(task, info, this.#settings)
    const { name: image, info: imageInfo } = await this.#store.ensureImage(task, signal)
    const { Mounts, Binds, Tmpfs } = await this.data.mountsOf(task, imageInfo.Config?.Volumes, signal)
    const sent = await this.#uploadedFiles.mountsOf(task, image, signal)
    await this.#networks.bridges.prepareRoutes(task, signal)
    const { networks, dnsServers, dnsOptions } = await this.#networks.joinNew(task, info)
    // Check that the host's firewall lets containers reach the node's DNS server. Skip that for the check's own test containers.
    if (dnsServers !== undefined && !isProbe(task)) await abortable(this.#hostCheck.watch(), signal, 'prepare')
    made.files ??= await this.#files.write(task, planResolvConf(task.spec, dnsServers?.[0], info))
    const log = { driver: info.LoggingDriver, bytesMax: this.#settings.logBytesMax, filesMax: this.#settings.logFilesMax }
    made.plan = {
      node: this.#host.node,
      image,
      mounts: [...Mounts, ...sent.Mounts, ...made.files.mounts],
      binds: [...Binds, ...sent.Binds],
      tmpfs: Tmpfs,
      networks,
      network: networks[0],
      dnsServers,
      dnsOptions,
      forwardsPorts: hidesBridges(info),
      cpus: info.NCPU,
      log,
    }
    if (this.retained.ledger.candidateFor(task) === undefined) await this.#createConnected(task, made, signal)
    return imageHealthOf((imageInfo.Config as ImageConfig | null) ?? {})
  }

  async #createConnected(task: Assigned, made: TaskResources, signal: AbortSignal): Promise<void> {
    const { dir } = this.#host
    const { networks, ...around } = made.plan as ContainerPlan
    made.id = await this.#limit(() => this.#create(task, { ...around, retained: this.retained.ledger.keyOf(task) }, signal))
    // These containers must not outlive the peer: those of a peer without a data directory, of a self-fencing task (which must
    // never run twice), and of a task with an attached caller.
    if (dir === undefined || task.spec.selfFenceAfterMs !== undefined || task.spec.attach !== undefined) {
      const own = dir === undefined ? networks.filter(({ bridge }) => bridge !== undefined && !bridge.isShared) : []
      await this.#guard.watch(task.id, { container: made.id, networks: own.map((network) => network.id), dir: made.files?.dir })
    }
    for (const network of networks.slice(1))
      await this.#engine.call('POST', `/networks/${network.id}/connect`, {
        body: { Container: made.id, EndpointConfig: endpointOf(network) },
      })
  }

  /** Gives the task its slot's container, or else a new one. The slot may have got or lost one since the task was prepared. */
  async #claim(task: Assigned, made: TaskResources, signal: AbortSignal): Promise<void> {
    const [plan, unused] = [made.plan as ContainerPlan, made.id]
    const found = await this.retained.claim(task, plan, signal)
    if (found === undefined) return unused === undefined ? await this.#createConnected(task, made, signal) : undefined
    Object.assign(made, this.retained.sourceOf(task), { id: found.Id })
    if (unused !== undefined) await this.#remove(unused, task.id)
    made.files &&= await this.#files.moveInto(task, made.files, found)
    made.plan = { ...plan, ...(await this.#networks.joinExisting(task, await this.#watch.lastInfo(), found)) }
    await reconnectNetworks(this.#engine, found, made.plan.networks)
    await createFolders(this.#engine, found, plan, task.id, signal)
  }

  /**
   * Undoes `#assemble`, so that it can run again. The task's secret and config files stay, because its secrets are no longer in
   * memory.
   */
  async #undo(task: Assigned, made: TaskResources): Promise<void> {
    await this.#discard(task, made.id, 'cancelled')
    made.id = undefined
    await this.#leave(task)
    this.#networks.bridges.forget()
  }

  /** A container that has outlived the peer is adopted even if its names cannot be served. */
  async #rejoin(task: Assigned, found: Dockerode.ContainerInspectInfo): Promise<readonly NetworkAttachment[]> {
    try {
      const { networks, dnsServers } = await this.#networks.joinExisting(task, await this.#watch.lastInfo(), found)
      if (dnsServers !== undefined) this.#hostCheck.watchLater()
      return networks
    } catch (error) {
      this.#host.logger.warn({ task: task.id, why: messageOf(error) }, 'a running container may not find services by name')
      return []
    }
  }

  async #create(task: Assigned, setup: ContainerSetup, signal: AbortSignal): Promise<string> {
    const remove = (id: string) => this.#remove(id, task.id)
    // Frees the name if another container has it. A retained container is renamed, and any other is removed.
    const vacate = async (id: string) => ((await this.retained.vacate(containerName(task))) ? undefined : await remove(id))
    const create = async (bounds: 'own' | 'engine'): Promise<string> => {
      signal.throwIfAborted()
      const log = { ...setup.log, isLeftToEngine: bounds === 'engine' }
      return await createContainer(this.#engine, task, { ...setup, log }, vacate)
    }
    // If the spec sets no log size limit, the engine's default applies (`engine`), or skein's if the engine has none (`own`).
    return await (leavesSizeOpen(task, setup.log.driver) ? this.#logBounds.create(create, remove) : create('own'))
  }

  #unit(task: Assigned, made: TaskResources, imageHealth: HealthCheck | undefined): ContainerUnit {
    const id = (): string => made.id as string
    let watched = made.id
    const unit: ContainerUnit = new ContainerUnit({
      engine: this.#engine,
      get id() {
        return id()
      },
      get afterMs() {
        return made.afterMs
      },
      task,
      imageHealth,
      forwardsPorts: this.#watch.info !== undefined && hidesBridges(this.#watch.info),
      logStore: this.#logs.store,
      logger: this.#host.logger,
      limit: this.#limit,
      hasLiveRestore: () => this.#watch.hasLiveRestore,
      admitExec: (signal) => this.#pauses.gate.admit(id(), signal),
      wasPausedWithin: (ms) => this.#pauses.wasWithin(id(), ms),
      failed: () => this.#failed(),
      lost: () => {
        this.#wasLost = true
        this.#failed()
      },
      entered: (phase) => {
        if (typeof phase === 'string') this.#running.delete(id())
        else this.#running.set(id(), unit)
        this.#networks.dns.entered(task.id, phase)
      },
      adviceOn: (run) => this.retained.adviceOn(task.id, run),
      beforeStart: async (signal) => {
        await this.disk.awaitFreeSpace(task, signal)
        await this.#claim(task, made, signal)
        if (watched !== id()) await this.disk.watch(task, id(), 'new', unit)
        watched = undefined
        await this.#awaitPredecessors(task, signal)
        await this.#uploadedFiles.beforeStart(task, id(), signal)
        await this.#networks.bridges.beforeStart(task, signal)
        await this.retained.beforeStart(task, made.plan?.networks ?? [])
      },
      recreate: async (signal) => {
        await this.#undo(task, made)
        await this.#assemble(task, made, signal)
      },
      release: (ending) => this.#tracked(this.#release(task, id(), ending)),
      abandon: async (log) => {
        this.#logs.uncopied.set(task.id, log)
        await this.#tracked(this.#release(task, undefined))
        this.#failed()
      },
    })
    return unit
  }

  /** A container can run without its task: after `docker start`, or if it has outlasted the engine under `live-restore`. */
  async #awaitPredecessors(task: Successor, signal: AbortSignal): Promise<void> {
    const stopped = this.retained.stopUnclaimed(({ service }) => service === task.service)
    await abortable(stopped, signal, 'start')
    await this.data.awaitPredecessors(task, signal)
  }

  async #release(task: Assigned, container: string | undefined, ending?: ContainerEndReason): Promise<void> {
    await this.#files.remove(task).catch(this.#sweeper.later)
    await this.#discard(task, container, ending)
    this.#tasks.delete(task.id)
    await this.#leave(task)
  }

  /** Gives up the task's container and mounts. A retained container is released for reuse, and any other is removed. */
  async #discard(task: Assigned, container: string | undefined, ending: ContainerEndReason | undefined): Promise<void> {
    const { later } = this.#sweeper
    this.disk.release(task.id)
    await this.#uploadedFiles.release(task, container, async () => {
      if (this.retained.ledger.claimedBy(task.id)) {
        await this.retained.release(task.id, ending).catch(later)
        await this.data.release(task.id).catch(later)
      } else if (container !== undefined) await this.#limit(() => this.#dispose(container, task.id)).catch(later)
      else if (!this.#logs.uncopied.has(task.id)) this.data.forget(task.id)
    })
  }

  async #leave(user: NetworkUser): Promise<void> {
    await this.#networks.dns.leave(user.id)
    if (this.#networks.bridges.leave(user)) await this.#networks.bridges.prune().catch(this.#sweeper.later)
  }

  async #dispose(container: string, task: string): Promise<void> {
    await this.#remove(container, task)
    this.#guard.forget(task)
    await this.data.release(task)
  }

  /** Removes anonymous volumes too, except those that belong to the slot. */
  async #remove(container: string, task: string): Promise<void> {
    await removeContainer(this.#engine, container, { withVolumes: !this.data.hasAnonymous(task) })
  }

  /** After a failed request the engine's state is unknown: it may have created what was asked for, or lost a network. */
  #failed(): void {
    this.#sweeper.isDue = true
    this.#networks.bridges.forget()
    this.#logBounds.forget()
    this.#networks.defaultBridge.forget()
    void this.#watch.check()
  }

  #onEngineChecked(hasChanged: boolean): void {
    const { trouble } = this.#watch.status
    if (hasChanged && trouble !== undefined) this.#host.logger.warn({}, `this node cannot run containers: ${trouble}`)
    if (hasChanged) this.#networks.defaultBridge.forget()
    if (hasChanged) this.#logBounds.forget()
    if (hasChanged) this.#host.statusChanged()
    // The operator may have removed a container that was set aside.
    this.#sweeper.isDue ||= this.retained.ledger.setAside().length > 0
    if (this.#isRecovering || this.#watch.info === undefined) return
    void this.#tracked(this.#networks.dns.refresh())
    if (this.#running.size > 0) this.#findPaused().catch(() => {}) // the next check tries again
    if (this.#sweeper.isDue) void this.#tracked(this.#sweeper.sweep())
    else void this.#tracked(this.retained.stopUnclaimed().catch(this.#sweeper.later))
  }

  async #findPaused(): Promise<void> {
    const faults = await this.#pauses.faults(this.#engine, this.#host.node)
    for (const [id, unit] of this.#running) unit.setPaused(faults.get(id))
  }

  #tracked<T>(work: Promise<T>): Promise<T> {
    this.#pending.add(work)
    return work.finally(() => this.#pending.delete(work))
  }
}
