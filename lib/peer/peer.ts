import { join } from 'node:path'
import { Agent } from '../agent/index.js'
import { clusterOver } from '../api/cluster.js'
import { LinkCaller } from '../api/link-caller.js'
import type { ManagerAddress } from '../api/session.js'
import type { Call, Cluster, Endpoints, Status } from '../api/types.js'
import type { Clock } from '../base/clock.js'
import { type Deferred, deferred } from '../base/deferred.js'
import { messageOf, SkeinError } from '../base/errors.js'
import { Coordinator } from '../coordination/index.js'
import { Ingress } from '../ingress/index.js'
import type { Manager } from '../manager/index.js'
import type { NodeRole } from '../model/node.js'
import type { DatagramLane } from '../overlay/datagram/index.js'
import { tcpTriage } from '../overlay/swim/index.js'
import type { LinkPool, RpcHandler } from '../overlay/transport/index.js'
import { type Identity, KeyStore, parseJoinString } from '../security/index.js'
import { followAddress } from './address/follow-address.js'
import { advertisedAddress, listenAgain, openPool } from './address/listen.js'
import { AppEvents } from './app-events.js'
import { ManagerChoice, managersOf } from './client/manager-choice.js'
import { Seeds } from './client/seeds.js'
import { removeOpenControlFile } from './directory/control-file-location.js'
import { OwnDirectory } from './directory/data-directory.js'
import { OwnIdentity } from './directory/identity-file.js'
import { forgetManagersData } from './directory/remove-manager-data.js'
import { shared } from './directory/shared-storage.js'
import { nextEpoch, readIdentity, type StateDir, type StoredIdentity } from './directory/state-dir.js'
import { EventSources } from './event-sources.js'
import { ComingIn } from './joining/enter-cluster.js'
import { SeedKeeper } from './joining/rediscover-managers.js'
import { applyRestartOptions } from './joining/restart-options.js'
import { type Plan, planPeer } from './joining/startup-plan.js'
import { StartupWatch } from './joining/startup-watch.js'
import { checkSameCluster } from './joining/verify-cluster.js'
import { KeyWork } from './keys/key-maintenance.js'
import { OwnKeys } from './keys/own-keys.js'
import { inNameOf, OwnCaller } from './local-caller.js'
import { describeNode } from './machine/describe-node.js'
import { HealthMeter } from './machine/health-meter.js'
import {
  freeDiskBytes,
  systemClock,
  systemLookup,
  systemRandom,
  thisMachine,
  thisMachinesAddresses,
  thisMachinesSourceTo,
} from './machine/system-world.js'
import { datagramMetrics, openDatagrams } from './membership/datagrams.js'
import { PeerGossip } from './membership/peer-gossip.js'
import { PeerMembership } from './membership/peer-membership.js'
import { isRefusedByManagers } from './membership/refused-by-managers.js'
import { askedJoin, askedPassphrase, type PeerOptions, type ResolvedPeerOptions, resolvePeerOptions } from './options.js'
import { type Part, Parts, startFailure, throwIfStopping } from './parts.js'
import { RoleChange } from './role-change.js'
import { callEngine, engineStoreHost } from './rpc/engine-calls.js'
import { localLogs } from './rpc/local-logs.js'
import { installHandlers } from './rpc/peer-handlers.js'
import { taskAsker } from './rpc/task-access.js'
import { SessionFinder } from './session/session-finder.js'
import { raftMetricsOf } from './status/raft-metrics.js'
import { workerStatus } from './status/worker-status.js'
import { whenDeserted } from './stopping/cluster-stop.js'
import { drainNode } from './stopping/drain-node.js'
import { handOverEarly } from './stopping/hand-over-early.js'
import { refuseStop, type StopOptions } from './stopping/stop-options.js'
import { Undraining } from './stopping/undo-drain.js'
import type { Metrics, Peer, PeerEvents, PeerNetwork } from './types.js'
import { WebServers } from './web-servers.js'

/**
 * Starts a peer: it restarts from `dir`, joins through `join`, or founds a cluster. Resolves when the peer is usable: a leader is
 * known and the peer has a session with it.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_CORRUPT,
 * ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_BAD_JOIN_STRING, ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_WIRE_VERSION,
 * ERR_SKEIN_REMOVED, ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_UNREACHABLE, ERR_SKEIN_ABORTED
 */
export async function createPeer(options: PeerOptions = {}): Promise<Peer> {
  return await createPeerOver({}, options)
}

/** Like `createPeer`, over a custom network. Tests and the demo use it to inject faults. @throws as `createPeer` */
export async function createPeerOver(network: PeerNetwork, options: PeerOptions): Promise<Peer> {
  const peer = new RunningPeer(network, resolvePeerOptions(options, thisMachine().hostname, systemRandom))
  try {
    await peer.start()
  } catch (error) {
    await peer.abandon()
    throw startFailure(peer.failure ?? error, options.signal)
  }
  return peer
}

class RunningPeer implements Peer {
  readonly #network: PeerNetwork
  readonly #o: ResolvedPeerOptions
  readonly #clock: Clock
  readonly #events = new AppEvents()
  readonly #stopping = new AbortController()
  /** Aborts during a stop, once too few managers remain to commit anything. */
  readonly #deserted = new AbortController()
  readonly #ended: Deferred<unknown> = deferred<unknown>()
  readonly #handlers = new Map<string, RpcHandler>()
  readonly #relay: LinkCaller
  readonly #caller: OwnCaller
  readonly #choice = new ManagerChoice(
    managersOf({
      self: () => this.id,
      random: systemRandom,
      pool: () => this.#thePool(),
      managers: () => this.#managerAddresses(),
    }),
  )
  readonly #api: ReturnType<typeof clusterOver>
  readonly #coordinator: Coordinator
  /** Calls made as this node, to drain it and undo the drain. On a manager, calls through `#api` count as an operator's. */
  readonly #nodesAsSelf: Cluster['nodes']
  readonly #comingIn = new ComingIn()
  /** The error that made the peer stop by itself. */
  failure: unknown
  #startupWatch: StartupWatch | undefined
  /** The identity found in the directory; undefined at the first start. */
  #stored: StoredIdentity | undefined
  #plan: Pick<Plan, 'invitation' | 'doubtful'> | undefined
  #seeds: Seeds | undefined
  #seedKeeper: SeedKeeper | undefined
  #directory: OwnDirectory | undefined
  readonly #identity: OwnIdentity
  #keys: OwnKeys | undefined
  #keyWork: KeyWork | undefined
  #pool: LinkPool | undefined
  #roles: RoleChange | undefined
  #ingress: Ingress | undefined
  #agent: Agent | undefined
  #gossip: PeerGossip | undefined
  #finder: SessionFinder | undefined
  #datagrams: DatagramLane | undefined
  #membership: PeerMembership | undefined
  #keepsContainers: boolean | undefined
  #stopped: Promise<void> | undefined
  readonly #web: WebServers
  readonly #parts: Parts
  #onAbort: (() => void) | undefined
  #usableSinceMs: number | undefined
  #eventSources: EventSources | undefined
  #hasEnded = false
  #undraining: Undraining | undefined

  constructor(network: PeerNetwork, options: ResolvedPeerOptions) {
    this.#network = network
    this.#o = options
    this.#identity = new OwnIdentity(
      () => this.#dir,
      () => this.#theDirectory().check(),
      options.logger,
    )
    this.#clock = network.clock ?? systemClock
    const [clock, random, stopping, choice] = [this.#clock, systemRandom, this.#stopping.signal, this.#choice]
    const relay = new LinkCaller({ clock, random, stopping, choice })
    this.#relay = relay
    const caller = new OwnCaller({ clock, manager: () => this.#usableManager, relay, stopping })
    this.#coordinator = new Coordinator({
      caller,
      clock,
      random,
      logger: options.logger,
      self: () => this.#known(),
      mayLead: () => this.#usableManager !== undefined,
      detour: () => (this.#usableManager === undefined ? undefined : relay),
      isRefused: () => isRefusedByManagers(this.id, this.#managerAddresses(), network.triage ?? tcpTriage(clock)),
    })
    this.#caller = caller
    this.#api = clusterOver(caller, this.#clock, (head) => this.#coordinator.processLease(head))
    this.#nodesAsSelf = clusterOver(
      inNameOf(() => this.id, caller),
      this.#clock,
    ).nodes
    const isStopping = (): boolean => this.#stopped !== undefined
    this.#web = new WebServers({ peer: this, options, clock, manager: () => this.#manager, isStopping })
    this.#parts = new Parts(this.#listParts(), options.logger)
  }

  /** Parts start from top to bottom and stop from bottom to top. A feature that needs a usable peer goes at the end. */
  #listParts(): readonly Part[] {
    return [
      { name: 'storage', start: () => this.#openDirectory(), stop: () => this.#directory?.close() },
      this.#web.monitoringPart,
      this.#web.dashboardPart,
      { name: 'identity', start: () => this.#loadIdentity(), stop: () => this.#identity.settled() },
      { name: 'links', start: () => this.#listen(), stop: () => this.#pool?.stop() },
      { name: 'failure watch', start: () => this.#watchFailures() },
      { name: 'cluster check', start: () => this.#verifyCluster() },
      { name: 'address', start: () => this.#chooseAddress() },
      { name: 'join', start: () => this.#enter() },
      { name: 'identity file', start: () => this.#identity.save() },
      { name: 'trust', start: () => this.#startKeyWork() },
      { name: 'gossip', start: () => this.#startGossip(), stop: () => this.#gossip?.stop() },
      { name: 'datagrams', start: () => this.#openDatagrams(), stop: () => this.#datagrams?.close() },
      { name: 'membership', start: () => this.#startMembership(), stop: () => this.#membership?.stop() },
      // Rediscovery starts after the manager and also stops after it, so it is listed twice.
      { name: 'rediscovery', stop: () => this.#seedKeeper?.stop() },
      { name: 'manager', start: () => this.#startRoles(), stop: () => this.#roles?.stop(this.#next) },
      { name: 'leave notice', stop: () => this.#announceLeave() },
      { name: 'role', start: () => this.#settle() },
      { name: 'rediscovery', start: () => this.#startSeedKeeper() },
      { name: 'address changes', start: () => this.#followAddress() },
      { name: 'certificate renewal', start: () => this.#keyWork?.keepCertificate() },
      { name: 'early control file', start: () => this.#startControlFileEarly() },
      { name: 'leader', start: () => this.#roles?.part?.usable },
      { name: 'ingress', start: () => this.#startIngress(), stop: () => this.#ingress?.stop() },
      {
        name: 'agent',
        start: () => this.#startAgent(),
        stop: () =>
          this.#agent?.stop({
            drain: (this.#keepsContainers ?? this.#o.keepTasks) ? 'keep-containers' : 'stop-tasks',
            unheard: this.#deserted.signal,
          }),
      },
      // Also stops trust and certificate renewal, so that no role change begins while the parts above stop.
      { name: 'keys', start: () => this.#keyWork?.startControlFile(), stop: () => this.#keyWork?.stop() },
      { name: 'app events', start: () => this.#startEventSources(), stop: () => this.#eventSources?.stop() },
      { name: 'undo drain', start: () => this.#undrain() }, // `#stop` ends it, before a new drain
      { name: 'restart options', start: () => this.#applyRestartOptions() },
    ]
  }

  get services() {
    return this.#api.services
  }
  get tasks() {
    return this.#api.tasks
  }
  get nodes() {
    return this.#api.nodes
  }
  get secrets() {
    return this.#api.secrets
  }
  get configs() {
    return this.#api.configs
  }
  get images() {
    return this.#api.images
  }
  get registries() {
    return this.#api.registries
  }
  get volumes() {
    return this.#api.volumes
  }
  get networks() {
    return this.#api.networks
  }
  get endpoints(): Endpoints {
    return this.#theGossip().endpoints
  }
  get dashboard() {
    return this.#web.dashboard
  }
  get monitoring() {
    return this.#web.monitoring
  }
  get why() {
    return this.#api.why
  }
  get jobs() {
    return this.#api.jobs
  }
  get kv() {
    return this.#api.kv
  }
  get broadcast() {
    return this.#api.broadcast
  }
  get subscribe() {
    return this.#api.subscribe
  }
  get events() {
    return this.#api.events
  }
  get locks() {
    return this.#coordinator.api.locks
  }
  get duties() {
    return this.#coordinator.api.duties
  }
  get singleton() {
    return this.#coordinator.api.singleton
  }
  get cron() {
    return this.#coordinator.api.cron
  }
  get onLeader() {
    return this.#coordinator.onLeader
  }
  get watch() {
    return this.#api.watch
  }
  get follow() {
    return this.#api.follow
  }
  get tokens() {
    return this.#api.tokens
  }
  get ca() {
    return this.#api.ca
  }
  get backup() {
    return this.#api.backup
  }
  get clusterStatus() {
    return this.#api.clusterStatus
  }
  invite(role: NodeRole, o?: Call): Promise<string> {
    return this.#api.invite(role, o)
  }

  get id(): string {
    return this.#known().node
  }
  get name(): string {
    return this.#known().name
  }
  get role(): NodeRole {
    return this.#known().role
  }
  get address(): string {
    return this.#known().address
  }
  get leading(): boolean {
    return this.#manager?.leading ?? false
  }
  get ended(): Promise<unknown> {
    return this.#ended.promise
  }

  ready(): boolean {
    return (
      this.#stopped === undefined &&
      this.#agent?.session !== undefined &&
      (this.#usableManager === undefined || this.#usableManager.isCutOff || this.#usableManager.leaderNode() !== undefined)
    )
  }

  live(): boolean {
    return !this.#hasEnded && this.failure === undefined
  }

  announce(name: string, addresses: Readonly<Record<string, string>>): Disposable {
    return this.#theGossip().endpoints.announcements.announce(name, addresses)
  }

  on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    this.#events.on(event, listener as never)
    this.#eventSources?.listenersChanged()
    return this
  }

  off<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    this.#events.off(event, listener as never)
    this.#eventSources?.listenersChanged()
    return this
  }

  async start(): Promise<void> {
    const { signal } = this.#o
    signal?.throwIfAborted()
    this.#onAbort = () => void this.stop()
    signal?.addEventListener('abort', this.#onAbort, { once: true })
    await this.#parts.start(this.#stopping.signal)
    this.#web.peerStarted()
  }

  async #openDirectory(): Promise<void> {
    this.#directory = await OwnDirectory.open(this.#o.dir, this.#clock, (error) => void this.#fail(error))
  }

  /** Determines this peer's identity and keys. */
  async #loadIdentity(): Promise<void> {
    const stored = this.#dir === undefined ? undefined : await readIdentity(this.#dir)
    this.#stored = stored
    const { dir, join, name, isNamed, passphrase } = this.#o
    const store = dir === undefined ? undefined : new KeyStore(dir)
    const { signal } = this.#stopping
    // The app's callbacks may be slow, so a stop aborts them: afterwards another peer may own the directory.
    const words = await askedPassphrase(passphrase, signal)
    const keys = await store?.read(words)
    if (words !== undefined && store?.seals === false) await store.setPassphrase(words)
    if (words !== undefined && dir !== undefined) await removeOpenControlFile({ path: dir })
    const joinString = await askedJoin(join, stored !== undefined, signal)
    if (joinString !== undefined) this.#seeds = new Seeds(parseJoinString(joinString).addresses, systemLookup, this.#clock)
    const [nowMs, random] = [this.#clock.wallMs(), systemRandom]
    const plan = await planPeer({ dir, name, isNamed, joinString, stored, keys, nowMs, random })
    this.#identity.now = { ...plan.identity, epoch: nextEpoch(stored?.epoch, this.#clock.wallMs()) }
    this.#keys = new OwnKeys(plan.keys, store, this.#clock)
    throwIfStopping(this.#stopping.signal)
    // Save the keys before any other peer sees them, so that a restart after a crash uses the same key.
    await this.#keys.save()
    this.#plan = { invitation: plan.invitation, doubtful: plan.doubtful }
  }

  async #listen(): Promise<void> {
    installHandlers(this.#handlers, {
      agent: () => this.#agent,
      manager: () => this.#manager,
      managers: () => this.#managerAddresses(),
      pool: () => this.#thePool(),
      clock: this.#clock,
      relay: this.#relay,
      engine: (request, signal) => callEngine(this.#o.drivers, request, signal),
      ingress: () => started(this.#ingress, 'ingress'),
      meet: (question) => this.#comingIn.asked(question, this.#ownKeys()),
      localLogs: (task, request, signal) => localLogs(this.#agent, task, request, signal),
    })
    this.#pool = await listenAgain((listen) => this.#listenOn(listen), { ...this.#o, last: this.#stored?.address })
  }

  #watchFailures(): void {
    const { signal: stopping } = this.#stopping
    const managers = (): readonly ManagerAddress[] => this.#managerAddresses()
    const [runningSinceMs, isManager] = [() => this.#usableSinceMs, () => this.role === 'manager']
    const { logger } = this.#o
    const startupWatch = new StartupWatch({
      node: this.id,
      clock: this.#clock,
      logger,
      stopping,
      runningSinceMs,
      isManager,
      managers,
    })
    startupWatch.watch(this.#thePool())
    this.#startupWatch = startupWatch
    this.#thePool().observe((event) => {
      if (event.type === 'down' && managers().some(({ node }) => node === event.node)) this.#coordinator.managerLost()
    })
    void startupWatch.over.then((error) => (this.#usableSinceMs === undefined ? undefined : this.#fail(error)))
    // If a handler throws unexpectedly the link pool stops, and the peer has to stop with it.
    void this.#thePool().ended.then((error) => {
      if (error !== undefined) void this.#fail(error)
    })
  }

  async #verifyCluster(): Promise<void> {
    const [token, seeds] = [this.#plan?.doubtful, this.#seeds]
    if (token === undefined || seeds === undefined) return
    const [{ dir }, { cluster }, { transport }, { signal }] = [this.#o, this.#known(), this.#network, this.#stopping]
    await checkSameCluster({ dir, cluster, token, seeds, transport, clock: this.#clock, random: systemRandom, signal })
  }

  async #chooseAddress(): Promise<void> {
    const others = [
      ...((await this.#seeds?.list()) ?? []),
      ...this.#managerAddresses().flatMap((each) => (each.node === this.id ? [] : [each.address])),
    ]
    const surroundings = { interfaces: thisMachinesAddresses(), sourceTo: thisMachinesSourceTo, others }
    const address = await advertisedAddress(this.#thePool(), this.#o.advertise, surroundings)
    this.#identity.now = { ...this.#known(), address }
  }

  /** A manager without a quorum can already serve stale reads and explain why it refuses writes. */
  async #startControlFileEarly(): Promise<void> {
    if (this.#manager?.store.view().cluster !== undefined) await this.#keyWork?.startControlFile()
  }

  async #applyRestartOptions(): Promise<void> {
    if (this.#stored === undefined || this.#stored.joining === true) return
    await applyRestartOptions(this.id, this.#o, this.#api.nodes, this.#o.logger)
  }

  async #undrain(): Promise<void> {
    if (this.#known().draining !== true) return
    const [node, nodes] = [this.id, this.#nodesAsSelf]
    const done = async (): Promise<void> => {
      const { draining: _, ...rest } = this.#known() // the identity may have changed since the start
      await this.#identity.keep(rest)
    }
    this.#undraining = new Undraining({ node, nodes, clock: this.#clock, logger: this.#o.logger, done })
    await this.#undraining.start()
  }

  async #listenOn(listen: string): Promise<LinkPool> {
    const { transport } = this.#network
    const host = {
      node: this.id,
      credentials: this.#ownKeys().credentials,
      admit: (identity: Identity, _process: string, version: number) => this.#admit(identity, version),
      handlers: this.#handlers,
      onRaftFrame: (from: string, whole: Uint8Array) => this.#onRaftFrame(from, whole),
    }
    const options = { clock: this.#clock, random: systemRandom, ...(transport && { transport }) }
    return await openPool(listen, this.role, host, options)
  }

  async #enter(): Promise<void> {
    const invitation = this.#plan?.invitation
    if (invitation === undefined) return
    await this.#identity.save() // persist the node id first, so that a retry after a crash joins as the same node
    const { expect, availability, labels, logger } = this.#o
    this.#identity.now = await this.#comingIn.enter({
      invitation,
      expect,
      identity: this.#known(),
      availability,
      labels,
      isEphemeral: this.#dir === undefined,
      own: this.#ownKeys(),
      pool: this.#thePool(),
      lookup: systemLookup,
      startupWatch: this.#startupWatch as StartupWatch,
      clock: this.#clock,
      random: systemRandom,
      logger,
      signal: this.#stopping.signal,
    })
  }

  #startSeedKeeper(): void {
    const [seeds, pool, clock] = [this.#seeds, this.#thePool(), this.#clock]
    const [manager, managers] = [() => this.#manager, () => this.#managerAddresses()]
    const heard = (news: readonly ManagerAddress[]): void => this.#identity.heardManagers(news)
    const refused = (error: SkeinError): void => this.#startupWatch?.fail(error)
    this.#seedKeeper = new SeedKeeper({ node: this.id, seeds, pool, clock, manager, managers, heard, refused })
    this.#seedKeeper.start()
  }

  #followAddress(): void {
    const [{ advertise, logger }, { signal }, { address: bound }] = [this.#o, this.#stopping, this.#thePool()]
    const [node, told, clock, managers] = [this.id, this.address, this.#clock, () => this.#managerAddresses()]
    const moved = async (address: string): Promise<void> => {
      const kept = this.#identity.keep({ ...this.#known(), address })
      for (const each of [this.#membership, this.#gossip?.ownEndpoints]) each?.moved(address)
      this.#agent?.registerAnew()
      this.#keyWork?.renewControlFile()
      await kept
    }
    const machine = { interfaces: thisMachinesAddresses, sourceTo: thisMachinesSourceTo }
    followAddress({ node, bound, advertise, told, clock, logger, signal, managers, moved, ...machine })
  }

  #startKeyWork(): void {
    const work = new KeyWork({
      own: this.#ownKeys(),
      pool: this.#thePool(),
      dir: this.#dir,
      clock: this.#clock,
      random: systemRandom,
      logger: this.#o.logger,
      signal: this.#stopping.signal,
      self: () => this.#known(),
      manager: () => this.#manager,
      managers: () => this.#managerAddresses(),
      managerLink: (deadlineMs) => this.#choice.link(deadlineMs, undefined),
      removed: (nodes) => {
        for (const each of [this.#membership, this.#gossip?.networks, this.#ingress]) each?.remove(nodes)
        for (const each of [this.#gossip?.endpoints.announcements, this.#eventSources]) each?.remove(nodes)
      },
      renewed: async (keys, answer) => await this.#roles?.renewed(keys, answer),
    })
    work.start()
    this.#keyWork = work
  }

  #startGossip(): void {
    const pool = this.#thePool()
    const { node, role, epoch, address } = this.#known()
    const managers = (): string[] => this.#managerAddresses().map((each) => each.node)
    this.#gossip = new PeerGossip({ node, role, epoch, address, pool, clock: this.#clock, random: systemRandom, managers })
    this.#gossip.start()
  }

  async #openDatagrams(): Promise<void> {
    if (!this.#o.datagrams) return
    const [{ node, cluster, epoch }, { address }, own] = [this.#known(), this.#thePool(), this.#ownKeys()]
    const sealing = { node, cluster, epoch, keyring: () => own.keyring }
    this.#datagrams = await openDatagrams({ ...sealing, address, open: this.#network.datagrams, logger: this.#o.logger })
  }

  async #startMembership(): Promise<void> {
    const { node, epoch, address } = this.#known()
    const [pool, own, { logger }] = [this.#thePool(), this.#ownKeys(), this.#o]
    const membership = await PeerMembership.open({
      node,
      epoch,
      address,
      pool,
      datagrams: this.#datagrams,
      triage: this.#network.triage ?? tcpTriage(this.#clock),
      clock: this.#clock,
      random: systemRandom,
      logger,
      file: this.#dir?.members,
      checkDir: () => this.#theDirectory().check(),
    })
    throwIfStopping(this.#stopping.signal)
    this.#membership = membership
    membership.start()
    membership.remove([...own.removed])
    this.#theGossip().networks.followMembers(membership)
    this.#theGossip().endpoints.announcements.follow(node, membership, this.#stopping.signal)
  }

  #startEventSources(): void {
    const [events, clock, members] = [this.#events, this.#clock, started(this.#membership, 'membership')]
    this.#eventSources = new EventSources({ events, clock, members, role: () => this.role, clusterStatus: this.clusterStatus })
    this.#eventSources.start()
  }

  async #startRoles(): Promise<void> {
    const [gossip, membership] = [this.#theGossip(), started(this.#membership, 'membership')]
    const [pool, own, startupWatch] = [this.#thePool(), this.#ownKeys(), this.#startupWatch as StartupWatch]
    const [dir, storage, { logger }] = [this.#dir, this.#theDirectory().storage, this.#o]
    this.#roles = new RoleChange({
      own,
      pool,
      logger,
      self: () => this.#known(),
      keep: (identity) => this.#identity.keep(identity),
      managers: () => this.#managerAddresses(),
      openManager: async () => {
        // Loaded lazily: the manager is half of all modules, and a worker does not need them.
        const { ManagerPart } = await import('./manager-part.js')
        return await ManagerPart.open({
          options: this.#o,
          dir,
          storage,
          pool,
          own,
          gossip,
          membership,
          startupWatch,
          clock: this.#clock,
          self: () => this.#known(),
          tookPart: () => this.#tookPart(),
          learn: (news) => this.#keyWork?.learn(news),
          levelIs: (level) => this.#identity.levelIs(level),
          leaderChanged: (leader, term) => {
            this.#coordinator.leadsIn(leader === this.id ? term : undefined)
            this.#events.tell('leader', { leader, term })
          },
          unheard: () => this.#keyWork?.renew(),
          ingress: () => started(this.#ingress, 'ingress'),
          askTask: taskAsker(this.id, () => this.#agent, this.#thePool(), this.#clock),
          localLogs: (task, request, signal) => localLogs(this.#agent, task, request, signal),
        })
      },
      settle: () => this.#settle(),
      forget: () => forgetManagersData(dir, storage),
      fail: (error) => startupWatch.fail(error),
    })
    await this.#roles.begin()
  }

  async #tookPart(): Promise<void> {
    const { founding: _, ...rest } = this.#known()
    await this.#identity.keep({ ...rest, hasLog: true })
    await this.#ownKeys().founded()
  }

  /** Adapts gossip and the control file to the current role. */
  #settle(): void {
    this.#theGossip().become(this.#known().role)
    this.#keyWork?.renewControlFile()
    this.#eventSources?.roleMayHaveChanged()
  }

  #startIngress(): void {
    const { cluster, node, name } = this.#known()
    this.#ingress = new Ingress({
      listed: (service) => this.endpoints.list({ service }),
      identity: { cluster, node, name },
      address: () => this.address,
      options: this.#o,
      pool: this.#thePool(),
      membership: started(this.#membership, 'membership'),
      clock: this.#clock,
      random: systemRandom,
    })
    this.#ingress.start()
    this.#theGossip().endpoints.routes = this.#ingress.routes
    this.#theGossip().endpoints.clients = this.#ingress.names.clients
  }

  async #startAgent(): Promise<void> {
    const [pool, gossip] = [this.#thePool(), this.#theGossip()]
    const finder = new SessionFinder({
      node: this.id,
      pool,
      clock: this.#clock,
      random: systemRandom,
      manager: () => this.#usableManager,
      managers: () => this.#managerAddresses(),
    })
    this.#finder = finder
    const registered = deferred()
    for (const { store } of this.#o.drivers) store?.connect(engineStoreHost(this.#caller, this.#known().cluster, this.id))
    this.#agent = new Agent({
      node: this.id,
      description: async () => describeNode(this.#o.drivers),
      address: () => this.address,
      drivers: this.#o.drivers,
      driverDir: (name) => this.#dir && join(this.#dir.path, 'tasks', `driver-${name}`),
      storage: shared(this.#theDirectory().storage),
      clock: this.#clock,
      random: systemRandom,
      logger: this.#o.logger,
      connect: (signal) => finder.connect(signal),
      rows: gossip.ownTasks,
      witness: gossip.ownEndpoints,
      traffic: this.#ingress,
      // First called when a session opens.
      onManagers: (managers) => {
        this.#identity.heardManagers(managers)
        finder.heardManagers()
        void this.#eventSources?.sessionChanged()
        registered.resolve()
      },
    })
    await this.#agent.start()
    throwIfStopping(this.#stopping.signal)
    const health = new HealthMeter({
      diskFreeBytes: async () => (this.#dir === undefined ? undefined : await freeDiskBytes(this.#dir.path)),
      syncSeconds: () => this.#manager?.raft.metrics().fsyncSeconds,
      datagrams: () => (this.#o.datagrams ? this.#membership?.hasDatagrams : undefined),
      certificate: () => this.#ownKeys().credentials.certificate,
    })
    gossip.meterLoad(this.#agent, () => health.sample())
    // The agent fails if the node was removed or its disk failed. That fails the start, or stops a running peer.
    void this.#agent.ended.then((error) => {
      if (error === undefined) return
      registered.reject(error)
      if (this.#usableSinceMs !== undefined) void this.#fail(error)
    })
    await this.#startupWatch?.waitFor('a session with the leader', registered.promise)
    this.#usableSinceMs = this.#clock.now()
  }

  stop(options: StopOptions = {}): Promise<void> {
    const { drain = false, timeoutMs = 30_000, tasks } = options
    const refusal = refuseStop(options, this.#o.dir)
    if (refusal !== undefined) return Promise.reject(refusal)
    if (this.#stopped === undefined && (drain || tasks !== undefined)) this.#keepsContainers = tasks === 'keep'
    this.#stopped ??= this.#stop(drain, timeoutMs, undefined)
    return this.#stopped
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Cleans up after a failed start. The second pass closes whatever was still opening during the first. */
  async abandon(): Promise<void> {
    await this.stop()
    await this.#identity.settled()
    await this.#parts.stop()
  }

  async #fail(error: unknown): Promise<void> {
    // Not a failure: the other managers refuse a manager that leaves for good before it has finished stopping.
    if (this.#stopping.signal.aborted && this.#usableSinceMs !== undefined) return await this.#stopped
    this.#o.logger.error({ error: messageOf(error) }, 'the peer failed and stops')
    this.failure ??= error
    this.#stopped ??= this.#stop(false, 0, error)
    await this.#stopped
  }

  async #stop(drain: boolean, timeoutMs: number, failure: unknown): Promise<void> {
    const untilMs = this.#clock.now() + timeoutMs
    await this.#undraining?.stop()
    const { signal: deserted } = this.#deserted
    const unfollow = this.#followDesertion()
    if (drain) {
      const [node, nodes] = [this.id, this.#nodesAsSelf]
      const draining = (): Promise<void> => this.#identity.keep({ ...this.#known(), draining: true })
      await drainNode({ node, nodes, clock: this.#clock, logger: this.#o.logger, timeoutMs, draining, deserted })
    }
    this.#ingress?.announceStop(Math.max(0, untilMs - this.#clock.now()))
    // Locks and duties are handed over first, while this peer can still make calls.
    await this.#coordinator.stop(deserted)
    this.#agent?.announceStop()
    if (failure === undefined && this.#coordinator.hasLeaderWork)
      await handOverEarly(this.#manager, this.#agent, this.#clock, deserted)
    this.#stopping.abort()
    if (this.#onAbort !== undefined) this.#o.signal?.removeEventListener('abort', this.#onAbort)
    await this.#parts.stop()
    unfollow?.()
    this.#hasEnded = true
    this.#ended.resolve(failure)
  }

  /** Returns an unsubscribe function, or undefined if membership has not started. */
  #followDesertion(): (() => void) | undefined {
    const membership = this.#membership
    if (membership === undefined) return undefined
    const voters = (): readonly string[] | undefined => this.#usableManager?.voters()
    const managers = (): readonly string[] => this.#managerAddresses().map((each) => each.node)
    return whenDeserted({ membership, voters, managers }, () => this.#deserted.abort())
  }

  /** The notice spreads while Raft stops, so managers that stop together do not hand leadership to each other. */
  #announceLeave(): void {
    void this.#membership?.leave().catch(() => undefined) // stopping membership logs the error
  }

  /** Whether this node can return. A peer without a directory loses its identity when it stops. */
  get #next(): 'comes back' | 'never' {
    return this.#dir === undefined && this.failure === undefined && this.#usableSinceMs !== undefined ? 'never' : 'comes back'
  }

  status(): Status {
    if (this.#usableManager !== undefined) return this.#usableManager.status()
    const managers = this.#managerAddresses()
    const linked = managers.filter(({ node }) => this.#pool?.link(node) !== undefined)
    return workerStatus(this.#known(), managers.length, linked.length)
  }

  metrics(): Metrics {
    const raft = this.#manager?.raft.metrics()
    return {
      ...(raft && raftMetricsOf(raft)),
      ...this.#gossip?.metrics(),
      ...this.#ingress?.metrics(),
      ...this.#membership?.metrics(),
      ...(this.#datagrams && datagramMetrics(this.#datagrams)),
      ...(this.#finder && { skein_session_moves_total: this.#finder.moves, skein_session_away: Number(this.#finder.isAway) }),
    }
  }

  #onRaftFrame(from: string, whole: Uint8Array): void {
    const manager = this.#manager
    const found = manager?.links.unwrap(from, whole)
    if (manager !== undefined && found !== undefined) manager.raft.receive(found.from, found.frame)
  }

  #admit(identity: Identity, version: number): SkeinError | undefined {
    return this.#manager === undefined ? this.#ownKeys().admit(identity.node) : this.#manager.admit(identity, version)
  }

  #managerAddresses(): readonly ManagerAddress[] {
    return this.#manager?.managers() ?? this.#known().managers
  }

  /** Undefined on a worker. */
  get #manager(): Manager | undefined {
    return this.#roles?.part?.manager
  }

  /** Also undefined until a new manager knows a leader. Until then the peer acts as a worker. */
  get #usableManager(): Manager | undefined {
    return this.#roles?.part?.isUsable === true ? this.#manager : undefined
  }

  #known(): StoredIdentity {
    return this.#identity.now
  }

  #ownKeys(): OwnKeys {
    if (this.#keys === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer is not started', { what: 'peer' })
    return this.#keys
  }

  #thePool(): LinkPool {
    return started(this.#pool, 'links')
  }

  #theGossip(): PeerGossip {
    return started(this.#gossip, 'gossip')
  }

  get #dir(): StateDir | undefined {
    return this.#directory?.dir
  }

  #theDirectory(): OwnDirectory {
    return started(this.#directory, 'storage')
  }
}

function started<T>(part: T | undefined, what: string): T {
  if (part === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', `the peer has no ${what}`, { what })
  return part
}
