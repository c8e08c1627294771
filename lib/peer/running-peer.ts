/**
 * The object that `createPeer` returns: this process as a manager or worker of a cluster. It starts the peer's components in the
 * order of `#listParts`, and routes the app's API calls. `stopping/peer-shutdown` stops it.
 */

import { awaitHostStop } from '../base/async/handler-group.js'
import { copyResult } from '../base/copy.js'
import { isSkeinError } from '../base/errors.js'
import { systemRandom } from '../base/system.js'
import { withCopiedResults } from '../control/client/boundary.js'
import { callsOver } from '../control/client/calls.js'
import { rejectHeldCluster } from '../control/client/connection/held-cluster.js'
import { LinkCaller } from '../control/client/connection/link-caller.js'
import { ManagerSelector, managersOf } from '../control/client/connection/manager-selector.js'
import { nodesOver } from '../control/client/nodes.js'
import { CallAdmission } from '../control/manager/api/admission.js'
import { ApiGate } from '../control/manager/api/gate.js'
import { evacuate } from '../features/volumes/transfers.js'
import type { NodeRole } from '../model/nodes/node.js'
import { OptionWarnings } from '../model/option-warnings.js'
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
import { forgetNode } from './directory/state-dir.js'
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
import { stopLeftoverTasks } from './stopping/leftover-tasks.js'
import { PeerShutdown } from './stopping/peer-shutdown.js'
import type { HostStopOptions, LeaveOptions } from './stopping/stop-options.js'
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
  readonly #web: WebServers
  readonly #parts: PeerLifecycle
  readonly #shutdown: PeerShutdown
  #endpoints: Endpoints | undefined

  constructor(network: PeerNetwork, inputOptions: ResolvedPeerOptions, remote: RemoteApp | undefined) {
    super(() => this.#app)
    this.#state = new PeerState(network, inputOptions)
    const { options } = this.#state
    const clock = this.#state.clock
    const random = systemRandom
    const stopping = this.#state.stopping.signal
    const choice = this.#managerSelector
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
    // Calls made as this node, to drain it and undo the drain. On a manager, calls through `#app` count as an operator's.
    const nodesAsSelf = nodesOver(callsOver(asSelf, clock, new OptionWarnings(options.logger)), evacuate)
    this.#shutdown = new PeerShutdown(this.#state, {
      peer: this,
      caller: this.#caller,
      nodesAsSelf,
      holders: this.#holders,
      stopParts: (steps) => this.#parts.stop(steps),
    })
    this.#web = new WebServers({
      peer: this,
      options,
      clock,
      manager: () => this.#state.manager,
      ingress: () => this.#state.ingress,
      isStopping: () => this.#shutdown.hasBegun,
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
    const shutdown = this.#shutdown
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
        stop: () => shutdown.stopRole(),
      },
      { name: 'leave notice', stop: () => shutdown.announceLeave() },
      { name: 'quorum', stop: () => shutdown.keepQuorum() },
      { name: 'role', start: () => settleRole(state) },
      { name: 'rediscovery', start: () => startRediscovery(state) },
      { name: 'address changes', start: () => watchAddress(state) },
      { name: 'certificate renewal', start: () => state.keyWork?.keepCertificate() },
      { name: 'early control file', start: () => startControlFileEarly(state) },
      // Starts before the wait for a leader, because a proxy that outlived the previous peer process needs this one to open new
      // tunnels.
      {
        name: 'ingress',
        start: () => startIngress(state, this.#caller, () => shutdown.keepsContainers ?? true),
        stop: () => state.ingress?.stop(),
      },
      { name: 'routed networks', start: () => startRoutedNetworks(state, this.#caller), stop: () => state.routed?.stop() },
      { name: 'leader', start: () => state.roles?.part?.usable },
      {
        name: 'agent',
        start: () => startAgent(state, this.#caller, (error) => shutdown.fail(error)),
        stop: () =>
          state.agent?.stop({
            drain: (shutdown.keepsContainers ?? state.options.keepTasks) ? 'keep-containers' : 'stop-tasks',
            quorumGone: shutdown.quorumGone,
          }),
      },
      // Also stops trust and certificate renewal, so that no role change begins while the parts above stop.
      { name: 'keys', start: () => state.keyWork?.startControlFile(), stop: () => state.keyWork?.stop() },
      { name: 'app events', start: () => this.#startEventSources(), stop: () => state.eventSources?.stop() },
      { name: 'undo drain', start: () => shutdown.undoDrain() }, // a stop ends it, before a new drain
      { name: 'restart options', start: () => this.#applyRestartOptions() },
      { name: 'join watch', start: () => startJoinWatch(state) },
      { name: 'vote', start: () => awaitVote(state) },
      {
        name: 'level check',
        start: () =>
          this.role === 'worker' ? rejectHeldCluster(this.#caller, state.thePool().links, state.stopping.signal) : undefined,
      },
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
    return this.#shutdown.ended
  }
  /** The error that made the peer stop by itself. */
  get failure(): unknown {
    return this.#shutdown.failure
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
      !this.#shutdown.hasBegun &&
      this.#state.agent?.session !== undefined &&
      (this.#state.usableManager === undefined ||
        this.#state.usableManager.isCutOff ||
        this.#state.usableManager.leaderNode() !== undefined)
    )
  }

  live(): boolean {
    return !this.#shutdown.hasEnded && this.failure === undefined
  }

  announce(name: string, addresses: Readonly<Record<string, string>>): Disposable {
    return this.#state.theGossip().endpoints.announcements.announce(name, addresses)
  }

  on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    warnIfUnknown('on', event, this.#state.options.logger)
    this.#events.listen(event, listener)
    if (event === 'leader') this.#state.eventSources?.leaderListenerAdded()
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
    this.#shutdown.followSignal()
    await this.#parts.start(this.#state.stopping.signal)
    this.#web.peerStarted()
  }

  async #openDirectory(): Promise<void> {
    const { dir, logger } = this.#state.options
    if (dir !== undefined) await warnOfNodemon(dir, logger)
    const reason = dir && (await rootRejectionReason(dir))
    if (reason) logger.warn({ dir }, reason)
    const deps = { clock: this.#state.chores, logger, signal: this.#state.stopping.signal }
    this.#state.directory = await OwnDirectory.open(dir, deps, (error) => void this.#shutdown.fail(error))
  }

  #watchFailures(): void {
    const { signal: stopping } = this.#state.stopping
    const managers = (): readonly ManagerAddress[] => this.#state.managerAddresses()
    const runningSinceMs = () => this.#state.usableSinceMs
    const isManager = () => this.role === 'manager'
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
    void startupWatch.over.then((error) => (this.#state.usableSinceMs === undefined ? undefined : this.#shutdown.fail(error)))
    // If a handler throws unexpectedly the link pool stops, and the peer has to stop with it.
    void this.#state.thePool().ended.then((error) => {
      if (error !== undefined) void this.#shutdown.fail(error)
    })
  }

  async #applyRestartOptions(): Promise<void> {
    if (this.#state.stored === undefined || this.#state.stored.joining === true) return
    await applyRestartOptions(this.id, this.#state.options, this.nodes, this.#state.options.logger)
  }

  #startEventSources(): void {
    const events = this.#events
    const clock = this.#state.clock
    const members = requireStarted(this.#state.membership, 'membership')
    this.#state.eventSources = new EventSources({
      events,
      clock,
      members,
      role: () => this.role,
      storedName: (node) => this.#state.nameOf(node),
      clusterStatus: this.clusterStatus,
    })
    this.#state.eventSources.start()
  }

  stop(options: HostStopOptions = {}): Promise<void> {
    return awaitHostStop(this.#shutdown.stop(options), this.#holders.handlers ?? [])
  }

  leave(options: LeaveOptions = {}): Promise<void> {
    return this.#shutdown.leave(options)
  }

  /**
   * Cleans up after a failed start. The second pass closes whatever was still opening during the first. The directory of a manager
   * that the cluster has forgotten is cleared, if there is a join string to start over with.
   */
  async abandon(error: unknown): Promise<'failed' | 'join-anew'> {
    this.#shutdown.settleContainersAfter(error)
    await this.stop()
    await this.#state.identity.settled()
    await this.#parts.stop()
    const failure = this.failure ?? error
    const { dir, token, options } = this.#state
    if (!isSkeinError(failure, 'ERR_SKEIN_REMOVED')) return 'failed'
    await stopLeftoverTasks(this.#state)
    if (!failure.detail.forgotten || dir === undefined || token === undefined) return 'failed'
    options.logger.info({}, 'the cluster has forgotten this manager, so it joins as a new node')
    await forgetNode(dir)
    return 'join-anew'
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
        /** Live sessions that moved back to the preferred manager. For a manager, that is the leader. */
        skein_session_moves_total: this.#state.finder.moves,
        /** 1 while the session bypasses the preferred manager. A worker moves back within about 90 s of that manager's return. */
        skein_session_away: Number(this.#state.finder.isAway),
      }),
    }
  }
}
