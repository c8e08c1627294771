import { Agent } from '../agent/index.js'
import { clusterOver } from '../api/cluster.js'
import { LinkCaller } from '../api/link-caller.js'
import type { ManagerAddress } from '../api/session.js'
import type { Call, Cluster, Endpoints, Status } from '../api/types.js'
import type { Clock } from '../base/clock.js'
import { type Deferred, deferred } from '../base/deferred.js'
import { messageOf, SkeinError } from '../base/errors.js'
import type { Manager } from '../manager/index.js'
import type { NodeRole } from '../model/node.js'
import type { DatagramLane } from '../overlay/datagram/index.js'
import { tcpTriage } from '../overlay/swim/index.js'
import type { LinkPool, RpcHandler } from '../overlay/transport/index.js'
import { type Identity, type Invitation, KeyStore, parseJoinString } from '../security/index.js'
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
import { askedJoin, askedPassphrase, type PeerOptions, type ResolvedPeerOptions, resolvePeerOptions } from './options.js'
import { RoleChange } from './role-change.js'
import { localLogs } from './rpc/local-logs.js'
import { installHandlers } from './rpc/peer-handlers.js'
import { SessionFinder } from './session/session-finder.js'
import { Closing, startFailure } from './shutdown.js'
import { raftMetricsOf } from './status/raft-metrics.js'
import { workerStatus } from './status/worker-status.js'
import { whenDeserted } from './stopping/cluster-stop.js'
import { drainNode } from './stopping/drain-node.js'
import { Undraining } from './stopping/undo-drain.js'
import type { Metrics, Peer, PeerEvents, PeerNetwork } from './types.js'

/**
 * Starts a peer: it comes back from `dir`, joins by `join`, or founds a cluster. Resolves when it is usable: a leader is known and this
 * peer has a session with it.
 * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_DIR_IN_USE, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER,
 * ERR_SKEIN_PORT_IN_USE, ERR_SKEIN_BAD_JOIN_STRING, ERR_SKEIN_BAD_JOIN_SECRET, ERR_SKEIN_WIRE_VERSION, ERR_SKEIN_REMOVED,
 * ERR_SKEIN_BAD_CERTIFICATE, ERR_SKEIN_ALREADY_EXISTS, ERR_SKEIN_UNREACHABLE, ERR_SKEIN_ABORTED
 */
export async function createPeer(options: PeerOptions = {}): Promise<Peer> {
  return await createPeerOver({}, options)
}

/** As `createPeer`, over another network: tests and the demo put faults between. @throws as `createPeer` */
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
  /** While it stops: so many managers have left that nothing can be recorded. */
  readonly #deserted = new AbortController()
  readonly #ended: Deferred<unknown> = deferred<unknown>()
  readonly #handlers = new Map<string, RpcHandler>()
  readonly #relay: LinkCaller
  readonly #choice = new ManagerChoice(
    managersOf({
      self: () => this.id,
      random: systemRandom,
      pool: () => this.#thePool(),
      managers: () => this.#managerAddresses(),
    }),
  )
  readonly #api: Cluster
  /** To drain itself and take that back: the app's word on a manager is an operator's. */
  readonly #ownWord: Cluster['nodes']
  readonly #comingIn = new ComingIn()
  /** Why it stopped by itself. */
  failure: unknown
  #standing: StartupWatch | undefined
  #seeds: Seeds | undefined
  #seedKeeper: SeedKeeper | undefined
  #directory: OwnDirectory | undefined
  readonly #identity: OwnIdentity
  #keys: OwnKeys | undefined
  #keyWork: KeyWork | undefined
  #pool: LinkPool | undefined
  #roles: RoleChange | undefined
  #agent: Agent | undefined
  #gossip: PeerGossip | undefined
  #finder: SessionFinder | undefined
  #datagrams: DatagramLane | undefined
  #membership: PeerMembership | undefined
  #stopped: Promise<void> | undefined
  readonly #closing: Closing
  #onAbort: (() => void) | undefined
  #usableSinceMs: number | undefined
  #undraining: Undraining | undefined

  constructor(network: PeerNetwork, options: ResolvedPeerOptions) {
    this.#network = network
    this.#o = options
    this.#closing = new Closing(options.logger)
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
    this.#api = clusterOver(caller, this.#clock)
    this.#ownWord = clusterOver(
      inNameOf(() => this.id, caller),
      this.#clock,
    ).nodes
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
  get networks() {
    return this.#api.networks
  }
  get endpoints(): Endpoints {
    return (this.#gossip as PeerGossip).endpoints // there before `createPeer` resolves
  }
  get kv() {
    return this.#api.kv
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

  on<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    this.#events.on(event, listener as never)
    return this
  }

  off<E extends keyof PeerEvents>(event: E, listener: (...args: PeerEvents[E]) => void): this {
    this.#events.off(event, listener as never)
    return this
  }

  async start(): Promise<void> {
    const { signal } = this.#o
    signal?.throwIfAborted()
    this.#onAbort = () => void this.stop()
    signal?.addEventListener('abort', this.#onAbort, { once: true })
    this.#directory = await OwnDirectory.open(this.#o.dir, this.#clock, (error) => void this.#fail(error))
    const stored = this.#dir === undefined ? undefined : await readIdentity(this.#dir)
    const { invitation, doubtful } = await this.#plan(stored)
    this.#goOn()
    installHandlers(this.#handlers, {
      manager: () => this.#manager,
      managers: () => this.#managerAddresses(),
      pool: () => this.#thePool(),
      clock: this.#clock,
      relay: this.#relay,
      meet: (question) => this.#comingIn.asked(question, this.#ownKeys()),
      localLogs: (task, request, signal) => localLogs(this.#agent, task, request, signal),
    })
    this.#pool = await listenAgain((listen) => this.#listenOn(listen), { ...this.#o, last: stored?.address })
    this.#goOn()
    const { signal: stopping } = this.#stopping
    const managers = (): readonly ManagerAddress[] => this.#managerAddresses()
    const [runningSinceMs, isManager] = [() => this.#usableSinceMs, () => this.role === 'manager']
    const { logger } = this.#o
    const standing = new StartupWatch({
      node: this.id,
      clock: this.#clock,
      logger,
      stopping,
      runningSinceMs,
      isManager,
      managers,
    })
    standing.watch(this.#pool)
    this.#standing = standing
    void standing.over.then((error) => (this.#usableSinceMs === undefined ? undefined : this.#fail(error)))
    // A bug of ours in a handler stops the links; a peer without links is none.
    void this.#pool.ended.then((error) => {
      if (error !== undefined) void this.#fail(error)
    })
    const [{ dir }, { cluster }, seeds, { transport }] = [this.#o, this.#known(), this.#seeds, this.#network]
    const [clock, random] = [this.#clock, systemRandom]
    if (doubtful !== undefined && seeds !== undefined)
      await checkSameCluster({ dir, cluster, token: doubtful, seeds, transport, clock, random, signal: stopping })
    const others = [
      ...((await seeds?.list()) ?? []),
      ...managers().flatMap((each) => (each.node === this.id ? [] : [each.address])),
    ]
    const surroundings = { interfaces: thisMachinesAddresses(), sourceTo: thisMachinesSourceTo, others }
    const address = await advertisedAddress(this.#pool, this.#o.advertise, surroundings)
    this.#identity.now = { ...this.#known(), address }
    this.#goOn()
    if (invitation !== undefined) this.#identity.now = await this.#enter(invitation)
    this.#goOn()
    await this.#identity.save()
    this.#goOn()
    this.#keyWork = this.#startKeyWork()
    const gossip = this.#startGossip(this.#pool)
    const membership = await this.#startMembership(this.#pool)
    gossip.networks.followMembers(membership)
    const roles = this.#startRoles(gossip, membership)
    await roles.begin()
    this.#goOn()
    this.#settle(gossip)
    this.#startSeedKeeper(seeds)
    this.#followAddress()
    this.#keyWork.keepCertificate()
    // Before a leader is known: a manager without quorum already answers stale reads and says why it refuses writes.
    if (this.#manager?.store.view().cluster !== undefined) await this.#keyWork.startControlFile()
    await roles.part?.usable
    this.#goOn()
    await this.#startAgent(gossip)
    await this.#keyWork.startControlFile()
    this.#goOn()
    await this.#undrain()
    this.#goOn()
    if (stored !== undefined && stored.joining !== true)
      await applyRestartOptions(this.id, this.#o, this.#api.nodes, this.#o.logger)
    this.#goOn()
  }

  async #undrain(): Promise<void> {
    if (this.#known().draining !== true) return
    const [node, nodes] = [this.id, this.#ownWord]
    const done = async (): Promise<void> => {
      const { draining: _, ...rest } = this.#known() // as it is by now
      await this.#identity.keep(rest)
    }
    this.#undraining = new Undraining({ node, nodes, clock: this.#clock, logger: this.#o.logger, done })
    await this.#undraining.start()
  }

  /** A start that was told to stop begins nothing more. */
  #goOn(): void {
    if (this.#stopping.signal.aborted)
      throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer was stopped while it started', { what: 'createPeer' })
  }

  /** Who to be. */
  async #plan(stored: StoredIdentity | undefined): Promise<Plan> {
    const { dir, join, name, isNamed, passphrase } = this.#o
    const store = dir === undefined ? undefined : new KeyStore(dir)
    const { signal } = this.#stopping
    // What the app is asked may take its time; after a stop the directory may be another's.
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
    this.#goOn()
    // Before anybody can know of them: a crash from here on comes back as the same node with the same key.
    await this.#keys.save()
    return plan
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

  async #enter(invitation: Invitation): Promise<StoredIdentity> {
    await this.#identity.save() // the node id must outlive a crash in the middle: joining again is then the same joining
    const { expect, availability, labels, logger } = this.#o
    return await this.#comingIn.enter({
      invitation,
      expect,
      identity: this.#known(),
      availability,
      labels,
      isEphemeral: this.#dir === undefined,
      own: this.#ownKeys(),
      pool: this.#thePool(),
      lookup: systemLookup,
      standing: this.#standing as StartupWatch,
      clock: this.#clock,
      random: systemRandom,
      logger,
      signal: this.#stopping.signal,
    })
  }

  #startSeedKeeper(seeds: Seeds | undefined): void {
    const [pool, clock] = [this.#thePool(), this.#clock]
    const [manager, managers] = [() => this.#manager, () => this.#managerAddresses()]
    const heard = (news: readonly ManagerAddress[]): void => this.#identity.heardManagers(news)
    const refused = (error: SkeinError): void => this.#standing?.fail(error)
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

  #startKeyWork(): KeyWork {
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
        for (const each of [this.#membership, this.#gossip?.networks]) each?.remove(nodes)
      },
      renewed: async (keys, answer) => await this.#roles?.renewed(keys, answer),
    })
    work.start()
    return work
  }

  #startGossip(pool: LinkPool): PeerGossip {
    const { node, role, epoch, address } = this.#known()
    const managers = (): string[] => this.#managerAddresses().map((each) => each.node)
    this.#gossip = new PeerGossip({ node, role, epoch, address, pool, clock: this.#clock, random: systemRandom, managers })
    this.#gossip.start()
    return this.#gossip
  }

  async #startMembership(pool: LinkPool): Promise<PeerMembership> {
    const { node, cluster, epoch, address } = this.#known()
    const [own, { logger }] = [this.#ownKeys(), this.#o]
    if (this.#o.datagrams) {
      const sealing = { node, cluster, epoch, keyring: () => own.keyring }
      this.#datagrams = await openDatagrams({ ...sealing, address: pool.address, open: this.#network.datagrams, logger })
      this.#goOn()
    }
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
    this.#goOn()
    this.#membership = membership
    membership.start()
    membership.remove([...own.removed])
    return membership
  }

  /** Parts that come and go with this peer's role. */
  #startRoles(gossip: PeerGossip, membership: PeerMembership): RoleChange {
    const [pool, own, standing] = [this.#thePool(), this.#ownKeys(), this.#standing as StartupWatch]
    const [dir, storage, { logger }] = [this.#dir, this.#theDirectory().storage, this.#o]
    this.#roles = new RoleChange({
      own,
      pool,
      logger,
      self: () => this.#known(),
      keep: (identity) => this.#identity.keep(identity),
      managers: () => this.#managerAddresses(),
      openManager: async () => {
        // Half of all modules: who stays a worker starts without them.
        const { ManagerPart } = await import('./manager-part.js')
        return await ManagerPart.open({
          options: this.#o,
          dir,
          storage,
          pool,
          own,
          gossip,
          membership,
          standing,
          clock: this.#clock,
          self: () => this.#known(),
          tookPart: () => this.#tookPart(),
          learn: (news) => this.#keyWork?.learn(news),
          levelIs: (level) => this.#identity.levelIs(level),
          leaderChanged: (leader, term) => this.#events.tell('leader', { leader, term }),
          unheard: () => this.#keyWork?.renew(),
          localLogs: (task, request, signal) => localLogs(this.#agent, task, request, signal),
        })
      },
      settle: () => this.#settle(gossip),
      forget: () => forgetManagersData(dir, storage),
      fail: (error) => standing.fail(error),
    })
    return this.#roles
  }

  async #tookPart(): Promise<void> {
    const { founding: _, ...rest } = this.#known()
    await this.#identity.keep({ ...rest, hasLog: true })
    await this.#ownKeys().founded()
  }

  /** What follows from this peer's role besides being a manager. */
  #settle(gossip: PeerGossip): void {
    gossip.become(this.#known().role)
    this.#keyWork?.renewControlFile()
  }

  async #startAgent(gossip: PeerGossip): Promise<void> {
    const pool = this.#thePool()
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
    this.#agent = new Agent({
      node: this.id,
      description: async () => describeNode(this.#o.drivers.map(({ name }) => name)),
      address: () => this.address,
      drivers: this.#o.drivers,
      storage: shared(this.#theDirectory().storage),
      clock: this.#clock,
      random: systemRandom,
      logger: this.#o.logger,
      connect: (signal) => finder.connect(signal),
      rows: gossip.ownTasks,
      witness: gossip.ownEndpoints,
      // Told first when a session opens.
      onManagers: (managers) => {
        this.#identity.heardManagers(managers)
        finder.heardManagers()
        registered.resolve()
      },
    })
    await this.#agent.start()
    this.#goOn()
    const health = new HealthMeter({
      diskFreeBytes: async () => (this.#dir === undefined ? undefined : await freeDiskBytes(this.#dir.path)),
      syncSeconds: () => this.#manager?.raft.metrics().fsyncSeconds,
      datagrams: () => (this.#o.datagrams ? this.#membership?.hasDatagrams : undefined),
      certificate: () => this.#ownKeys().credentials.certificate,
    })
    gossip.meterLoad(this.#agent, () => health.sample())
    // Removed from the cluster, or its disk failed: before the first session this start fails with it, after it the peer ends with it.
    void this.#agent.ended.then((error) => {
      if (error === undefined) return
      registered.reject(error)
      if (this.#usableSinceMs !== undefined) void this.#fail(error)
    })
    await this.#standing?.waitFor('a session with the leader', registered.promise)
    this.#usableSinceMs = this.#clock.now()
  }

  stop({ drain = false, timeoutMs = 30_000 }: { readonly drain?: boolean; readonly timeoutMs?: number } = {}): Promise<void> {
    this.#stopped ??= this.#stop(drain, timeoutMs, undefined)
    return this.#stopped
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** After a start that failed: what it was just opening when `stop` came by is closed as well. */
  async abandon(): Promise<void> {
    await this.stop()
    await this.#closeParts()
  }

  async #fail(error: unknown): Promise<void> {
    // A manager that leaves for good is refused by the others before it has ended.
    if (this.#stopping.signal.aborted && this.#usableSinceMs !== undefined) return await this.#stopped
    this.#o.logger.error({ error: messageOf(error) }, 'the peer failed and stops')
    this.failure ??= error
    this.#stopped ??= this.#stop(false, 0, error)
    await this.#stopped
  }

  async #stop(drain: boolean, timeoutMs: number, failure: unknown): Promise<void> {
    await this.#undraining?.stop()
    const { signal: deserted } = this.#deserted
    const unfollow = this.#followDesertion()
    if (drain) {
      const [node, nodes] = [this.id, this.#ownWord]
      const draining = (): Promise<void> => this.#identity.keep({ ...this.#known(), draining: true })
      await drainNode({ node, nodes, clock: this.#clock, logger: this.#o.logger, timeoutMs, draining, deserted })
    }
    this.#agent?.announceStop()
    this.#stopping.abort()
    if (this.#onAbort !== undefined) this.#o.signal?.removeEventListener('abort', this.#onAbort)
    await this.#closeParts()
    unfollow?.()
    this.#ended.resolve(failure)
  }

  /** Undefined while it is no member yet. */
  #followDesertion(): (() => void) | undefined {
    const membership = this.#membership
    if (membership === undefined) return undefined
    const voters = (): readonly string[] | undefined => this.#usableManager?.voters()
    const managers = (): readonly string[] => this.#managerAddresses().map((each) => each.node)
    return whenDeserted({ membership, voters, managers }, () => this.#deserted.abort())
  }

  /** Each part once, in the reverse of their order. */
  async #closeParts(): Promise<void> {
    // Made only under the directory's lock: the file of a peer that runs there is not touched.
    await this.#closing.end('keys', this.#keyWork && (() => (this.#keyWork as KeyWork).stop()))
    await this.#closing.end('agent', this.#agent && (() => (this.#agent as Agent).stop({ unheard: this.#deserted.signal })))
    // Its goodbye goes round while raft ends: managers that stop together do not hand over to each other.
    void this.#membership?.leave().catch(() => undefined) // said below
    await this.#closing.end('manager', this.#roles && (() => (this.#roles as RoleChange).stop(this.#next)))
    this.#seedKeeper?.stop()
    await this.#closing.end('membership', this.#membership && (() => (this.#membership as PeerMembership).stop()))
    await this.#closing.end('datagrams', this.#datagrams && (() => (this.#datagrams as DatagramLane).close()))
    await this.#closing.end('gossip', this.#gossip && (() => (this.#gossip as PeerGossip).stop()))
    await this.#closing.end('links', this.#pool && (() => (this.#pool as LinkPool).stop()))
    await this.#identity.settled() // the next process may write where this one did
    await this.#closing.end('storage', this.#directory && (() => (this.#directory as OwnDirectory).close()))
  }

  /** What it kept in memory is gone with it: whatever is started next is another node. */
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

  /** Undefined as well while it is on the way to be one: until then this peer goes on as a worker. */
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
    if (this.#pool === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer has no links', { what: 'links' })
    return this.#pool
  }

  get #dir(): StateDir | undefined {
    return this.#directory?.dir
  }

  #theDirectory(): OwnDirectory {
    if (this.#directory === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer has no storage', { what: 'storage' })
    return this.#directory
  }
}
