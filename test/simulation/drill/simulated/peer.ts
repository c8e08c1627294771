/**
 * One peer process of the simulated cluster, from start to exit: the real manager and the real agent, with simulated links and a
 * simulated driver.
 */

import { SkeinError } from '../../../../lib/base/errors.js'
import { firstReleaseOf, minimumLevel } from '../../../../lib/base/version.js'
import { Manager } from '../../../../lib/control/manager/manager.js'
import type { ManagerOptions } from '../../../../lib/control/manager/options.js'
import { managerFeatures } from '../../../../lib/features/manager-list.js'
import { ownSoftware } from '../../../../lib/model/level.js'
import type { NodeDescription } from '../../../../lib/model/nodes/node.js'
import { noTraffic } from '../../../../lib/model/tasks/usage.js'
import { OwnCaller } from '../../../../lib/peer/local-caller.js'
import { callEngine, dataHost, engineStoreHost } from '../../../../lib/peer/rpc/engine-calls.js'
import { drainForShutdown } from '../../../../lib/peer/stopping/host-shutdown.js'
import { Agent, type AgentLink } from '../../../../lib/runtime/agent/agent.js'
import { DiskWatch } from '../../../../lib/runtime/agent/stored/disk-watch.js'
import { callerOver, numberStepRequests } from './caller.js'
import { type Directory, raftDir } from './directory.js'
import { SimulatedDriver } from './driver.js'
import type { Host } from './host.js'
import { SimulatedMembership } from './membership.js'
import { PeerLinks } from './peer-links.js'
import type { Site, SiteProxy } from './site.js'
import { type StallingClock, stallingClock } from './stalling-clock.js'
import type { ProcessClock } from './time.js'

/** What a peer reports for each simulated release. `level` is the feature level: the set of cluster features that it supports. */
const softwares = { previous: { version: firstReleaseOf(minimumLevel), level: minimumLevel }, present: ownSoftware }

export class Peer {
  readonly node: string
  readonly links: PeerLinks
  readonly proxy: SiteProxy
  /** Resolves with the error if the peer cannot go on. */
  readonly failed = Promise.withResolvers<unknown>()
  /** The clock of the agent and its driver. */
  readonly workerClock: StallingClock
  readonly #sim: Site
  readonly #host: Host
  readonly #directory: Directory
  readonly #clock: ProcessClock
  readonly #driver: SimulatedDriver
  readonly #caller: OwnCaller
  readonly #membership: SimulatedMembership<Peer | undefined>
  readonly #stopping = new AbortController()
  readonly #ended = Promise.withResolvers<void>()
  #manager: Manager | undefined
  #agent: Agent | undefined
  #started: Promise<void> | undefined
  #unobserve: (() => void) | undefined
  /** Set by an orderly stop, so that the failure detectors of other peers report it as having left, not as failed. */
  hasLeft = false

  constructor(sim: Site, host: Host, directory: Directory) {
    const { node, cluster } = directory.identity
    const [clock, stopping] = [sim.time.processClock(), this.#stopping.signal]
    this.node = node
    this.proxy = sim.proxyOf(this, host)
    this.#sim = sim
    this.#host = host
    this.#directory = directory
    this.#clock = clock
    this.workerClock = stallingClock(clock)
    this.links = new PeerLinks(sim.network, { host: host.name, node, clock, owner: this })
    this.#membership = new SimulatedMembership(sim.time, sim.network, this.links)
    const relay = callerOver(this.links, sim.time.random, stopping)
    const caller = new OwnCaller({ clock, manager: () => this.#manager, relay, stopping })
    this.#caller = caller
    this.#driver = new SimulatedDriver(
      sim,
      host,
      this.workerClock,
      engineStoreHost(caller, cluster, node, () => host.name),
      dataHost(caller, node, undefined as never).confirm,
    )
  }

  /** Only a peer that has opened its manager has links. */
  get manager(): Manager {
    if (this.#manager === undefined) throw new Error('the manager is not open')
    return this.#manager
  }

  get isOpen(): boolean {
    return this.#manager !== undefined
  }

  get isLeading(): boolean {
    return this.#manager?.leading === true
  }

  get isServing(): boolean {
    return this.#agent?.session !== undefined && !this.#stopping.signal.aborted
  }

  start(): void {
    this.#started = this.#start().catch(this.failed.resolve)
  }

  /** Drains the node before `stop`, as when the host shuts down. Also resolves if the process ends meanwhile. */
  async drainForShutdown(): Promise<void> {
    const [{ time }, node, caller, clock] = [this.#sim, this.node, this.#caller, this.#clock]
    const logger = this.#sim.loggerOf(this.#host.name)
    this.#agent?.announceShutdown()
    const deps = { node, caller, clock, random: time.random, logger, quorumGone: this.#stopping.signal }
    await Promise.race([drainForShutdown(deps, 90_000), this.#ended.promise])
  }

  /** Stops in the order of `lib/peer/running-peer`. */
  async stop(tasks: 'keep-tasks' | 'stop-tasks'): Promise<void> {
    this.#stopping.abort()
    await this.#started
    await this.#agent?.stop({ drain: tasks === 'keep-tasks' ? 'keep-containers' : 'stop-tasks' })
    this.hasLeft = true
    this.#sim.network.announce()
    await this.#manager?.stop()
    this.end('closed')
  }

  /** Ends the process at once. */
  end(evidence: 'closed' | 'reset'): void {
    this.#clock.end()
    this.#ended.resolve()
    this.#unobserve?.()
    this.#sim.network.close(this.links, evidence)
  }

  /** Wakes a service that is scaled to zero, as this node's proxy would for a waiting client. */
  async wake(name: string): Promise<void> {
    const { id, autoscaled } = this.manager.store.view().serviceByName(name) ?? {}
    if (id === undefined || autoscaled?.replicas !== 0) return
    const head = { requestId: `wake${this.#sim.serial()}`, deadlineMs: 2_000 }
    await this.#caller.call('services.wake', { ref: this.node, service: id }, head)
  }

  async callEngine(request: unknown, signal: AbortSignal): Promise<unknown> {
    if (!this.#host.engine.isUp) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'the engine is away', { address: 'engine' })
    return await callEngine([this.#driver], request, signal)
  }

  callTask(...call: Parameters<Agent['access']['handle']>) {
    if (this.#agent === undefined) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'the agent is away', { address: 'agent' })
    return this.#agent.access.handle(...call)
  }

  readonly #disk = new DiskWatch()

  /** Watches the disk until the returned function is called. */
  watchDisk(): () => void {
    this.#disk.follow(() => this.#host.isHung || undefined)
    this.#disk.onChange(() => this.#sim.network.reportDisk(this.node, this.#disk.writeAgeMs))
    return this.#disk.start(this.#clock, async () => {})
  }

  #diskReports(): Pick<ManagerOptions, 'load' | 'onLoad'> {
    const { loads, loadListeners } = this.#sim.network
    return {
      load: (node) => loads.get(node),
      onLoad: (listener) => {
        loadListeners.add(listener)
        return () => loadListeners.delete(listener)
      },
    }
  }

  async #start(): Promise<void> {
    const [{ time, network, pace, usageSources }, host, clock] = [this.#sim, this.#host, this.#clock]
    const { files, storage } = this.#directory.open(
      clock,
      host.writeMs,
      () => host.isFull,
      () => host.isHung,
    )
    const logger = this.#sim.loggerOf(host.name)
    const common = { clock, random: time.random, storage, logger }
    const options = {
      founding: undefined,
      ...this.#directory.identity,
      ...common,
      tickMs: pace.tickMs,
      electionTicks: 3,
      ...this.links.managerOptions(),
      ...this.#diskReports(),
      raftDir,
      raftFiles: files,
      membership: this.#membership,
      votingRule: 'all' as const,
      isPromoted: true,
      ...(usageSources && { usageSources: { ...usageSources, chores: clock } }),
    }
    const manager = await Manager.open(options, (deps) => managerFeatures(deps, options))
    this.#manager = manager
    numberStepRequests(manager.control, `${this.node}/${clock.wallMs()}`)
    // Gossip is not simulated, so the simulation supplies the request rate of autoscaled services directly.
    const sums = manager.offers.usage.of
    Object.assign(manager.offers.usage, {
      unreported: () => [],
      of: (id: string) =>
        manager.store.view().service(id)?.autoscaled === undefined
          ? sums(id)
          : { ...sums(id), traffic: { ...noTraffic, requestsPerSecond: this.#sim.requestsPerSecond() } },
    })
    void manager.failed.then(this.failed.resolve)
    manager.observeLeader((leader) => leader === this.node && this.#sim.record(`${host.name} leads`))
    manager.start()
    this.#unobserve = network.observe(() => this.#membership.check())
    network.open(this.links)
    const { signal } = this.#stopping
    const knowsLeader = (): boolean => manager.leaderNode() !== undefined && manager.store.view().node(this.node) !== undefined
    while (!knowsLeader() && !signal.aborted) await manager.waitForChange(200, signal)
    if (signal.aborted) return
    const software = softwares[host.release]
    this.#agent = new Agent({
      ...common,
      clock: this.workerClock,
      node: this.node,
      disk: this.#disk,
      description: async () => ({ ...this.#description(), software }),
      address: () => host.address,
      drivers: [this.#driver],
      traffic: this.proxy.traffic,
      connect: (over) => this.#connect(manager, over),
    })
    await this.#agent.start()
    void this.#agent.ended.then((error) => error !== undefined && this.failed.resolve(error))
  }

  #description(): NodeDescription {
    const resources = { cpuNanos: 2e9, memoryBytes: 2 ** 32 }
    const driverStatus = { docker: this.#driver.status() }
    return { hostname: this.#host.name, os: 'linux', arch: 'x64', pid: 1, resources, drivers: ['docker'], driverStatus }
  }

  async #connect(manager: Manager, signal: AbortSignal): Promise<AgentLink> {
    await manager.servingWithin(1_000, signal)
    return manager.leading ? { api: manager.sessions(), closed: manager.term } : this.links.session(manager.leaderNode())
  }
}
