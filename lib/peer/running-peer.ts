/**
 * The object that `createPeer` returns: this process as a manager or worker of a cluster. It starts the peer's components in the
 * order of `#listParts`, routes the app's API calls, and carries out a graceful stop, a drain or a permanent leave.
 */
import { type Deferred, deferred } from '../base/async/deferred.js'
import { awaitHostStop } from '../base/async/handler-group.js'
import { copyInput, copyResult } from '../base/copy.js'
import { isSkeinError, messageOf, SkeinError } from '../base/errors.js'
import { systemRandom } from '../base/system.js'
import { withCopiedResults } from '../control/client/boundary.js'
import { callsOver } from '../control/client/calls.js'
import { LinkCaller } from '../control/client/connection/link-caller.js'
import { ManagerSelector, managersOf } from '../control/client/connection/manager-selector.js'
import { nodesOver } from '../control/client/nodes.js'
import { CallAdmission } from '../control/manager/api/admission.js'
import { ApiGate } from '../control/manager/api/gate.js'
import { evacuate } from '../features/volumes/transfers.js'
import type { NodeRole } from '../model/nodes/node.js'
import { OptionWarnings } from '../model/option-warnings.js'
import type { Cluster } from '../protocol/contract/cluster.js'
import type { ControlCaller } from '../protocol/contract/control.js'
import type { Endpoints } from '../protocol/contract/networks.js'
import type { ManagerAddress } from '../protocol/contract/peers/session.js'
import type { Status } from '../protocol/contract/status.js'
import { AppEvents, warnIfUnknown } from './app-events.js'
import { AppSide, type LeaseHolders } from './client/app-side.js'
import type { ApiDeps } from './client/namespace-apis.js'
import { ClusterAccessors } from './cluster-accessors.js'
import { OwnDirectory } from './directory/data-directory.js'
import { warnOfNodemon } from './directory/nodemon.js'
import { rootRejectionReason } from './directory/owner.js'
import { publicEndpoints } from './discovery/public-endpoints.js'
import { EventSources } from './event-sources.js'
import { applyRestartOptions } from './joining/restart-options.js'
import { StartupWatch } from './joining/startup-watch.js'
import { OwnCaller, onBehalfOf } from './local-caller.js'
import { datagramMetrics } from './membership/datagrams.js'
import { isRefusedByManagers } from './membership/refused-by-managers.js'
import type { ResolvedPeerOptions } from './options.js'
import { PeerLifecycle, type PeerPart } from './parts.js'
import { withOwnLogs } from './rpc/own-logs.js'
import { raftMetricsOf } from './status/raft-metrics.js'
import { workerStatus } from './status/worker-status.js'
import { whenQuorumGone } from './stopping/cluster-stop.js'
import { hasDownMarker } from './stopping/down-marker.js'
import { drainNode } from './stopping/drain-node.js'
import { handOverEarly } from './stopping/hand-over-early.js'
import { drainForShutdown, lastConnectionsMs } from './stopping/host-shutdown.js'
import { keepQuorum } from './stopping/keep-quorum.js'
import { checkLeave, notRemoved, removeOwnNode } from './stopping/leave.js'
import { stopLeftoverTasks } from './stopping/leftover-tasks.js'
import { StalledSteps } from './stopping/stalled-steps.js'
import { checkLeaveOptions, checkStop, type HostStopOptions, type LeaveOptions } from './stopping/stop-options.js'
import { NodeReactivator } from './stopping/undo-drain.js'
import type { Metrics, Peer, PeerEvents, PeerNetwork } from './types.js'
import { WebServers } from './web-servers.js'
import {
  enterCluster,
  loadIdentity,
  startJoinWatch,
  startKeyMaintenance,
  startRediscovery,
  verifyCluster,
} from './wiring/identity.js'
import {
  chooseAddress,
  startBlobs,
  startDatagrams,
  startGossip,
  startIngress,
  startLinks,
  startMembership,
  watchAddress,
} from './wiring/network.js'
import { PeerState, requireStarted } from './wiring/peer-state.js'
import { awaitVote, settleRole, startAgent, startControlFileEarly, startRoles } from './wiring/roles.js'
import { startRoutedNetworks } from './wiring/routed.js'

/**
 * What a peer in a worker thread needs from the app, which stays in the thread that called `createPeer`.
 * @internal
 */
export interface RemoteApp {
  attach(deps: ApiDeps, state: PeerState): LeaseHolders
  /** Undefined unless the app hangs. */
  hangReason(): string | undefined
}

/** @internal */
export class RunningPeer extends ClusterAccessors implements Peer {
  readonly #state: PeerState
  readonly #events = new AppEvents()
  /** Aborts during a stop, once too few managers remain to commit anything. */
  readonly #quorumGone = new AbortController()
  readonly #ended: Deferred<unknown> = deferred<unknown>()
  readonly #gate: ApiGate
  /** Makes this process's API calls through the gate, which authorises, validates and routes them. */
  readonly #caller: ControlCaller
  readonly #managerSelector = new ManagerSelector(
    managersOf({
      self: () => this.id,
      random: systemRandom,
      pool: () => this.#state.thePool(),
      managers: () => this.#state.managerAddresses(),
    }),
  )
  readonly #app: AppSide
  /**
   * The app's locks, singletons, cron jobs, leader callbacks and queue workers, which hold leases and are released when the peer
   * stops.
   */
  readonly #holders: LeaseHolders
  /** Calls made as this node, to drain it and undo the drain. On a manager, calls through `#app` count as an operator's. */
  readonly #nodesAsSelf: Cluster['nodes']
  /** The error that made the peer stop by itself. */
  failure: unknown
  /** Whether containers keep running after the peer has stopped. Undefined leaves it to the `keepTasks` option. */
  #keepsContainers: boolean | undefined
  #isUnableToWrite = false
  #stopped: Promise<void> | undefined
  /** When the stop began, and when its `timeoutMs` is over. */
  #stopTimes = { beganMs: 0, untilMs: 0 }
  readonly #web: WebServers
  readonly #parts: PeerLifecycle
  #onAbort: (() => void) | undefined
  #endpoints: Endpoints | undefined
  #hasEnded = false
  #left: Promise<void> | undefined
  /** Set by `leave`. `blocker` is undefined once the node's record is removed. */
  #leaving: { blocker: unknown } | undefined
  #reactivator: NodeReactivator | undefined

  constructor(network: PeerNetwork, inputOptions: ResolvedPeerOptions, remote: RemoteApp | undefined) {
    super(() => this.#app)
    this.#state = new PeerState(network, inputOptions)
    const { options } = this.#state
    const [clock, random, stopping, choice] = [
      this.#state.clock,
      systemRandom,
      this.#state.stopping.signal,
      this.#managerSelector,
    ]
    const linked = new LinkCaller({ clock, random, stopping, choice })
    const self = () => ({ id: this.id, name: this.name })
    const relay = withOwnLogs({ clock, relay: linked, choice, stopping, self, agent: () => this.#state.agent })
    const own = new OwnCaller({ clock, manager: () => this.#state.usableManager, relay, stopping })
    this.#gate = new ApiGate({ server: () => this.#state.manager?.control, relay, own, admission: new CallAdmission(clock) })
    this.#caller = this.#gate.callerAs(() => ({ node: this.id, role: this.#state.usableManager ? 'manager' : this.role }))
    const deps: ApiDeps = {
      caller: withCopiedResults(this.#caller),
      machines: this.#state.machines,
      peer: this,
      clock,
      random,
      logger: options.logger,
      self: () => this.#state.known(),
      task: process.env.SKEIN_TASK,
      mayLead: () => this.#state.usableManager !== undefined,
      detour: () => (this.#state.usableManager === undefined ? undefined : relay),
      isRefused: () => isRefusedByManagers(this.id, this.#voterAddresses(), this.#state.triage),
    }
    this.#app = new AppSide(deps)
    ClusterAccessors.forward(this.#app)
    this.#holders = remote?.attach(deps, this.#state) ?? this.#app
    const asSelf = onBehalfOf(() => this.id, this.#caller)
    this.#nodesAsSelf = nodesOver(callsOver(asSelf, clock, new OptionWarnings(options.logger)), evacuate)
    const isStopping = (): boolean => this.#stopped !== undefined
    this.#web = new WebServers({
      peer: this,
      options,
      clock,
      manager: () => this.#state.manager,
      ingress: () => this.#state.ingress,
      isStopping,
      isInContact: () => this.#isInContact(),
      duplicates: this.#state.duplicates,
      hangReason: () => remote?.hangReason(),
      isDiskStalled: () => this.#state.isDiskStalled,
    })
    this.#parts = new PeerLifecycle(this.#listParts(), options.logger)
  }

  /** Parts start from top to bottom and stop from bottom to top. A feature that needs a usable peer goes at the end. */
  #listParts(): readonly PeerPart[] {
    const state = this.#state
    return [
      { name: 'storage', start: () => this.#openDirectory(), stop: () => state.directory?.close() },
      this.#web.monitoringPart,
      this.#web.dashboardPart,
      { name: 'identity', start: () => loadIdentity(state), stop: () => state.identity.settled() },
      { name: 'blobs', start: () => startBlobs(state), stop: () => state.blobStore?.close() },
      { name: 'links', start: () => startLinks(state, this.#gate), stop: () => state.pool?.stop() },
      { name: 'failure watch', start: () => this.#watchFailures() },
      { name: 'cluster check', start: () => verifyCluster(state) },
      { name: 'address', start: () => chooseAddress(state) },
      { name: 'join', start: () => enterCluster(state) },
      { name: 'identity file', start: () => state.identity.save() },
      { name: 'trust', start: () => startKeyMaintenance(state, this.#managerSelector) },
      { name: 'gossip', start: () => startGossip(state), stop: () => state.gossip?.stop() },
      { name: 'datagrams', start: () => startDatagrams(state), stop: () => state.datagrams?.close() },
      { name: 'membership', start: () => startMembership(state), stop: () => state.membership?.stop() },
      // Rediscovery starts after the manager and also stops after it, so it is listed twice.
      { name: 'rediscovery', stop: () => state.rediscovery?.stop() },
      { name: 'machines', stop: () => state.machines.stop() },
      {
        name: 'manager',
        start: () => startRoles(state, this.#holders, this.#events),
        stop: () => this.#stopRole(),
      },
      { name: 'leave notice', stop: () => this.#announceLeave() },
      { name: 'quorum', stop: () => this.#keepQuorum() },
      { name: 'role', start: () => settleRole(state) },
      { name: 'rediscovery', start: () => startRediscovery(state) },
      { name: 'address changes', start: () => watchAddress(state) },
      { name: 'certificate renewal', start: () => state.keyWork?.keepCertificate() },
      { name: 'early control file', start: () => startControlFileEarly(state) },
      // Starts before the wait for a leader, because a proxy that outlived the previous peer process needs this one to open new
      // tunnels.
      {
        name: 'ingress',
        start: () => startIngress(state, this.#caller, () => this.#keepsContainers ?? true),
        stop: () => state.ingress?.stop(),
      },
      { name: 'routed networks', start: () => startRoutedNetworks(state, this.#caller), stop: () => state.routed?.stop() },
      { name: 'leader', start: () => state.roles?.part?.usable },
      {
        name: 'agent',
        start: () => startAgent(state, this.#caller, (error) => this.#fail(error)),
        stop: () =>
          state.agent?.stop({
            drain: (this.#keepsContainers ?? state.options.keepTasks) ? 'keep-containers' : 'stop-tasks',
            quorumGone: this.#quorumGone.signal,
          }),
      },
      // Also stops trust and certificate renewal, so that no role change begins while the parts above stop.
      { name: 'keys', start: () => state.keyWork?.startControlFile(), stop: () => state.keyWork?.stop() },
      { name: 'app events', start: () => this.#startEventSources(), stop: () => state.eventSources?.stop() },
      { name: 'undo drain', start: () => this.#undrain() }, // `#stop` ends it, before a new drain
      { name: 'restart options', start: () => this.#applyRestartOptions() },
      { name: 'join watch', start: () => startJoinWatch(state) },
      { name: 'vote', start: () => awaitVote(state) },
    ]
  }

  get endpoints(): Endpoints {
    this.#endpoints ??= publicEndpoints(this.#state.theGossip().endpoints)
    return this.#endpoints
  }
  get dashboard() {
    return this.#web.dashboard
  }
  get monitoring() {
    return this.#web.monitoring
  }

  get id(): string {
    return this.#state.known().node
  }
  get name(): string {
    return this.#state.known().name
  }
  get role(): NodeRole {
    return this.#state.known().role
  }
  get address(): string {
    return this.#state.known().address
  }
  get leading(): boolean {
    return this.#state.manager?.leading ?? false
  }
  get ended(): Promise<unknown> {
    return this.#ended.promise
  }

  /** True while the peer is in contact with a leader, unless a second cluster or a clone of this manager makes it unready. */
  ready(): boolean {
    return this.#isInContact() && !this.#state.duplicates.failsReadiness
  }

  /**
   * Whether the agent, which runs this node's tasks, is registered with the leader. A manager must also know the leader, or be
   * cut off, in which case its calls go through other managers.
   */
  #isInContact(): boolean {
    return (
      this.#stopped === undefined &&
      this.#state.agent?.session !== undefined &&
      (this.#state.usableManager === undefined ||
        this.#state.usableManager.isCutOff ||
        this.#state.usableManager.leaderNode() !== undefined)
    )
  }

  live(): boolean {
    return !this.#hasEnded && this.failure === undefined
  }

  announce(name: string, addresses: Readonly<Record<string, string>>): Disposable {
    return this.#state.theGossip().endpoints.announcements.announce(name, addresses)
  }

  on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    warnIfUnknown('on', event, this.#state.options.logger)
    this.#events.on(event, listener as never)
    this.#state.eventSources?.listenersChanged()
    return this
  }

  off<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    warnIfUnknown('off', event, this.#state.options.logger)
    this.#events.off(event, listener as never)
    this.#state.eventSources?.listenersChanged()
    return this
  }

  async start(): Promise<void> {
    const { signal } = this.#state.options
    signal?.throwIfAborted()
    this.#onAbort = () => void this.stop()
    signal?.addEventListener('abort', this.#onAbort, { once: true })
    await this.#parts.start(this.#state.stopping.signal)
    this.#web.peerStarted()
  }

  async #openDirectory(): Promise<void> {
    const { dir, logger } = this.#state.options
    if (dir !== undefined) await warnOfNodemon(dir, logger)
    const reason = dir && (await rootRejectionReason(dir))
    if (reason) logger.warn({ dir }, reason)
    const deps = { clock: this.#state.chores, logger, signal: this.#state.stopping.signal }
    this.#state.directory = await OwnDirectory.open(dir, deps, (error) => void this.#fail(error))
  }

  #watchFailures(): void {
    const { signal: stopping } = this.#state.stopping
    const managers = (): readonly ManagerAddress[] => this.#state.managerAddresses()
    const [runningSinceMs, isManager] = [() => this.#state.usableSinceMs, () => this.role === 'manager']
    const { logger } = this.#state.options
    const startupWatch = new StartupWatch({
      node: this.id,
      clock: this.#state.clock,
      logger,
      stopping,
      runningSinceMs,
      isManager,
      managers,
    })
    startupWatch.watch(this.#state.thePool())
    this.#state.startupWatch = startupWatch
    this.#state.thePool().observe((event) => {
      if (event.type === 'down' && managers().some(({ node }) => node === event.node)) this.#holders.managerLost()
    })
    void startupWatch.over.then((error) => (this.#state.usableSinceMs === undefined ? undefined : this.#fail(error)))
    // If a handler throws unexpectedly the link pool stops, and the peer has to stop with it.
    void this.#state.thePool().ended.then((error) => {
      if (error !== undefined) void this.#fail(error)
    })
  }

  async #applyRestartOptions(): Promise<void> {
    if (this.#state.stored === undefined || this.#state.stored.joining === true) return
    await applyRestartOptions(this.id, this.#state.options, this.nodes, this.#state.options.logger)
  }

  /** Makes the node active again if it drained itself at its last stop. */
  async #undrain(): Promise<void> {
    if (this.#state.known().draining !== true) return
    const [node, nodes] = [this.id, this.#nodesAsSelf]
    const done = async (): Promise<void> => {
      const { draining: _, ...rest } = this.#state.known() // the identity may have changed since the start
      await this.#state.identity.keep(rest)
    }
    this.#reactivator = new NodeReactivator({ node, nodes, clock: this.#state.clock, logger: this.#state.options.logger, done })
    await this.#reactivator.start()
  }

  #startEventSources(): void {
    const [events, clock, members] = [this.#events, this.#state.clock, requireStarted(this.#state.membership, 'membership')]
    this.#state.eventSources = new EventSources({
      events,
      clock,
      members,
      role: () => this.role,
      clusterStatus: this.clusterStatus,
    })
    this.#state.eventSources.start()
  }

  stop(options: HostStopOptions = {}): Promise<void> {
    return awaitHostStop(this.#stopOnce(options), this.#holders.handlers ?? [])
  }

  #stopOnce(options: HostStopOptions, defaultMs = this.#state.ingress?.longestDrainMs ?? 30_000): Promise<void> {
    const { drain = false, timeoutMs = defaultMs, tasks, shutdownTimeoutMs } = options
    try {
      checkStop(options, this.#state.options.dir)
    } catch (error) {
      return Promise.reject(error)
    }
    if (this.#stopped === undefined && (drain || tasks !== undefined)) this.#keepsContainers = tasks === 'keep'
    // `skein down` writes a marker file to ask that the containers stop too.
    if (this.#stopped === undefined && hasDownMarker(this.#state.dir)) this.#keepsContainers = false
    this.#stopped ??=
      shutdownTimeoutMs === undefined
        ? this.#stop(drain, timeoutMs, undefined, options.timeoutMs)
        : this.#stopForHostShutdown(shutdownTimeoutMs)
    return this.#stopped
  }

  /**
   * Stops the peer because the host is shutting down, and stops its containers too. With `live-restore`, Docker would not stop
   * them, so they would never get their own stop signal.
   */
  async #stopForHostShutdown(timeoutMs: number): Promise<void> {
    const { clock, options, agent } = this.#state
    const [node, caller, quorumGone] = [this.id, this.#caller, this.#quorumGone.signal]
    const unfollow = this.#watchQuorumLoss()
    agent?.announceShutdown()
    const outcome = await drainForShutdown(
      { node, caller, clock, random: systemRandom, logger: options.logger, quorumGone },
      timeoutMs,
    )
    unfollow?.()
    // An older cluster would at once restart a stopped task elsewhere, without the data of its image's VOLUME.
    if (outcome === 'done') this.#keepsContainers = false
    await this.#stop(false, lastConnectionsMs, undefined, lastConnectionsMs)
  }

  leave(options: LeaveOptions = {}): Promise<void> {
    this.#left ??= this.#leave(copyInput(options)).finally(() => {
      // After a rejection the peer still runs, and the app may try again.
      if (this.#leaving === undefined) this.#left = undefined
    })
    return this.#left
  }

  async #leave(options: LeaveOptions): Promise<void> {
    checkLeaveOptions(options)
    if (this.#stopped === undefined) await checkLeave(this)
    if (this.#stopped !== undefined) {
      const message = `leave: this peer has stopped; remove it with skein node rm ${this.name}`
      throw new SkeinError('ERR_SKEIN_STOPPED', message, { what: 'peer' })
    }
    const leaving: { blocker: unknown } = { blocker: 'the stop failed' }
    this.#leaving = leaving
    await this.#stopOnce({ drain: options.drain ?? false, timeoutMs: options.timeoutMs, tasks: 'stop' }, 30_000)
    if (leaving.blocker !== undefined) throw notRemoved(this.name, leaving.blocker)
  }

  /** Keeps this manager voting while other stopping processes need a quorum to finish their work. */
  async #keepQuorum(): Promise<void> {
    const { usableManager: manager, clock, pool, membership } = this.#state
    if (manager === undefined || this.failure !== undefined) return
    const isPresent = (node: string): boolean => pool?.link(node) !== undefined && membership?.member(node)?.state !== 'left'
    await keepQuorum({ manager, clock, ...this.#stopTimes, leavesForGood: this.#returnIntent === 'never', isPresent })
  }

  async #stopRole(): Promise<void> {
    const { roles, clock } = this.#state
    await roles?.stop(this.#returnIntent)
    if (this.#leaving === undefined) return
    const [pool, managers] = [this.#state.thePool(), this.#state.managerAddresses()]
    this.#leaving.blocker = await removeOwnNode({ node: this.id, clock, random: systemRandom, pool, managers })
  }

  /**
   * The voting managers, because a non-voter may be permanently gone. A worker does not know who votes, so it returns all
   * managers.
   */
  #voterAddresses(): readonly ManagerAddress[] {
    const voters = this.#state.usableManager?.voters()
    return this.#state.managerAddresses().filter(({ node }) => voters?.includes(node) ?? true)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Cleans up after a failed start. The second pass closes whatever was still opening during the first. */
  async abandon(error: unknown): Promise<void> {
    this.#settleContainersAfter(error)
    await this.stop()
    await this.#state.identity.settled()
    await this.#parts.stop()
    if (isSkeinError(this.failure ?? error, 'ERR_SKEIN_REMOVED')) await stopLeftoverTasks(this.#state)
  }

  async #fail(error: unknown): Promise<void> {
    // Not a failure: the other managers refuse a manager that leaves for good before it has finished stopping.
    if (this.#state.stopping.signal.aborted && this.#state.usableSinceMs !== undefined) return await this.#stopped
    this.#state.options.logger.error({ error: messageOf(error) }, 'the peer failed and stops')
    this.#settleContainersAfter(error)
    this.failure ??= error
    this.#stopped ??= this.#stop(false, 0, error, 0)
    await this.#stopped
  }

  /**
   * Decides whether containers outlive a fatal error. A removed node stops them: its tasks run elsewhere, and no peer would stop
   * them later. After a disk write failure they keep serving, and the next start takes them over.
   */
  #settleContainersAfter(error: unknown): void {
    if (this.#stopped !== undefined) return
    if (isSkeinError(error, 'ERR_SKEIN_REMOVED')) this.#keepsContainers = false
    if (this.#state.dir === undefined || !isSkeinError(error, 'ERR_SKEIN_STORAGE')) return
    this.#keepsContainers = true
    this.#isUnableToWrite = true
  }

  /** @param workMs The time for the app's last work, jobs and cron runs. Undefined leaves each its own. */
  async #stop(drain: boolean, timeoutMs: number, failure: unknown, workMs: number | undefined): Promise<void> {
    const untilMs = this.#state.clock.now() + timeoutMs
    this.#stopTimes = { beganMs: this.#state.clock.now(), untilMs }
    // The platform may kill this process before its jobs finish, so a manager resigns as a voter first.
    const sessionAtResignation = failure === undefined && this.#state.manager?.resign() ? this.#state.agent?.session : undefined
    if (failure === undefined) this.#state.directory?.announceStop()
    const lastWork = this.#holders.finishWork(workMs)
    const steps = new StalledSteps(this.#state.clock, this.#state.options.logger, () => this.#state.isDiskStalled)
    await steps.wait(this.#reactivator?.stop())
    const { signal: quorumGone } = this.#quorumGone
    const unfollow = this.#watchQuorumLoss()
    if (drain) {
      const [node, nodes] = [this.id, this.#nodesAsSelf]
      const draining = (): Promise<void> => steps.wait(this.#state.identity.keep({ ...this.#state.known(), draining: true }))
      await drainNode({
        node,
        nodes,
        clock: this.#state.clock,
        logger: this.#state.options.logger,
        timeoutMs,
        draining,
        quorumGone,
      })
    }
    // The app's last work may still call the services of this node.
    if (lastWork !== undefined) await lastWork
    if (this.#isUnableToWrite) await this.#state.ingress?.keepProxy()
    this.#state.ingress?.announceStop(Math.max(0, untilMs - this.#state.clock.now()))
    // Locks and duties are handed over first, while this peer can still make calls.
    await this.#holders.stop(quorumGone)
    if (failure === undefined) await this.#state.usableManager?.offers.machineHub.close(quorumGone)
    this.#state.agent?.announceStop()
    // Transfer leadership before the tasks stop, so that the app's `onLeader` work can resume elsewhere.
    if (failure === undefined && (this.#holders.hasLeaderWork || sessionAtResignation !== undefined))
      await handOverEarly(this.#state.manager, this.#state.agent, this.#state.clock, quorumGone, sessionAtResignation)
    if (this.#isUnableToWrite) await this.#state.gossip?.reportDiskError(messageOf(failure))
    this.#state.stopping.abort()
    if (this.#onAbort !== undefined) this.#state.options.signal?.removeEventListener('abort', this.#onAbort)
    await this.#parts.stop(steps)
    unfollow?.()
    this.#hasEnded = true
    this.#ended.resolve(failure)
  }

  /**
   * Aborts `#quorumGone` once too few managers remain. Returns an unsubscribe function, or undefined if membership has not
   * started.
   */
  #watchQuorumLoss(): (() => void) | undefined {
    const membership = this.#state.membership
    if (membership === undefined) return undefined
    const voters = (): readonly string[] | undefined => this.#state.usableManager?.voters()
    const managers = (): readonly string[] => this.#state.managerAddresses().map((each) => each.node)
    return whenQuorumGone({ membership, voters, managers }, () => this.#quorumGone.abort())
  }

  /** The notice spreads while Raft stops, so managers that stop together do not hand leadership to each other. */
  #announceLeave(): void {
    void this.#state.membership?.leave().catch(() => undefined) // stopping membership logs the error
  }

  /** Whether this node can return. A peer without a directory loses its identity when it stops. */
  get #returnIntent(): 'comes back' | 'never' {
    if (this.#leaving !== undefined) return 'never'
    return this.#state.dir === undefined && this.failure === undefined && this.#state.usableSinceMs !== undefined
      ? 'never'
      : 'comes back'
  }

  status(): Status {
    if (this.#state.usableManager !== undefined) return copyResult(this.#state.usableManager.status())
    const managers = this.#state.managerAddresses()
    const linked = managers.filter(({ node }) => this.#state.pool?.link(node) !== undefined)
    return copyResult(workerStatus(this.#state.known(), managers.length, linked.length))
  }

  metrics(): Metrics {
    const raft = this.#state.manager?.raft.metrics()
    return {
      ...(raft && raftMetricsOf(raft)),
      ...this.#state.gossip?.metrics(),
      ...this.#state.ingress?.metrics(),
      ...this.#state.membership?.metrics(),
      ...(this.#state.datagrams && datagramMetrics(this.#state.datagrams)),
      ...(this.#state.finder && {
        skein_session_moves_total: this.#state.finder.moves,
        skein_session_away: Number(this.#state.finder.isAway),
      }),
    }
  }
}
