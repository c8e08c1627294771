import { setMaxListeners } from 'node:events'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import { systemClock } from '../../base/system.js'
import type { SeedResolver } from '../../control/client/connection/seeds.js'
import type { BlobStore } from '../../features/blobs/blob-store.js'
import { OwnMachines } from '../../features/machines/index.js'
import type { FullManager } from '../../features/manager-list.js'
import { RecentLog } from '../../features/problems/report/recent-log.js'
import { DuplicatePeers } from '../../model/nodes/duplicates.js'
import type { DatagramLane } from '../../overlay/datagram/index.js'
import { type TcpTriage, tcpTriage } from '../../overlay/swim/index.js'
import type { LinkPool, RpcHandler } from '../../overlay/transport/index.js'
import type { ManagerAddress } from '../../protocol/contract/peers/session.js'
import type { JoinToken } from '../../protocol/security/index.js'
import type { Agent } from '../../runtime/agent/index.js'
import type { NodeMeter } from '../../runtime/agent/usage/node-meter.js'
import type { Ingress } from '../../runtime/ingress/index.js'
import type { RoutedNetworks } from '../../runtime/routed/index.js'
import { ForeignLoopback } from '../address/foreign-loopback.js'
import type { OwnDirectory } from '../directory/data-directory.js'
import { OwnIdentity } from '../directory/identity-file.js'
import type { StateDir, StoredIdentity } from '../directory/state-dir.js'
import type { EventSources } from '../event-sources.js'
import { choreClock } from '../host/chore-clock.js'
import { hostAddresses, hostId } from '../host/system-info.js'
import { ClusterJoin } from '../joining/enter-cluster.js'
import type { ManagerRediscovery } from '../joining/rediscover-managers.js'
import type { StartupPlan } from '../joining/startup-plan.js'
import type { StartupWatch } from '../joining/startup-watch.js'
import type { KeyMaintenance } from '../keys/key-maintenance.js'
import type { OwnKeys } from '../keys/own-keys.js'
import type { PeerGossip } from '../membership/peer-gossip.js'
import type { PeerMembership } from '../membership/peer-membership.js'
import type { ResolvedPeerOptions } from '../options.js'
import type { RoleChange } from '../role-change.js'
import { PeerBulk } from '../rpc/bulk.js'
import type { SessionFinder } from '../session/session-finder.js'
import type { PeerNetwork } from '../types.js'

/** What the parts of one peer share. A part is undefined until its start-up step has run; `running-peer` lists the order. */
export class PeerState {
  readonly network: PeerNetwork
  readonly options: ResolvedPeerOptions
  readonly clock: Clock
  /** For the parts whose periodic checks may share a timer. */
  readonly chores: Clock
  readonly recentLog: RecentLog
  /** Tests with a plain TCP connection whether an address accepts connections. */
  readonly triage: TcpTriage
  readonly loopback = new ForeignLoopback({
    interfaces: hostAddresses,
    given: () => [this.known().address, ...(this.seeds?.known ?? [])],
    advertisers: (address) => [
      ...this.managerAddresses().filter((each) => each.address === address),
      ...(this.membership?.at(address) ?? []).map(({ node, host }) => ({ node, isOnThisHost: host === hostId() })),
    ],
  })
  /** True for a loopback address of another host, which this peer never dials. */
  readonly isForeign = (address: string): boolean => this.loopback.isForeign(address)
  readonly stopping = new AbortController()
  /** Aborts once the start has opened the manager, if this peer is one. */
  readonly rolesBegun = new AbortController()
  readonly identity: OwnIdentity
  /** The app's own replicated state machines. */
  readonly machines: OwnMachines
  readonly handlers = new Map<string, RpcHandler>()
  /** Transfers large data between nodes. */
  readonly bulk: PeerBulk
  readonly clusterJoin = new ClusterJoin()
  /** Second clusters, and clones of this manager, that were found at the join addresses. */
  readonly duplicates = new DuplicatePeers()
  startupWatch: StartupWatch | undefined
  /** The identity found in the directory; undefined at the first start. */
  stored: StoredIdentity | undefined
  /**
   * `invitation` is the join string of a peer that has yet to join. `doubtful` is a join token whose root CA the directory does
   * not know.
   */
  plan: Pick<StartupPlan, 'invitation' | 'doubtful'> | undefined
  token: JoinToken | undefined
  /** Resolves the addresses in the join string. */
  seeds: SeedResolver | undefined
  /** The previously advertised address, if this host did not have it at startup. */
  awaitedAddress: string | undefined
  rediscovery: ManagerRediscovery | undefined
  directory: OwnDirectory | undefined
  blobStore: BlobStore | undefined
  keys: OwnKeys | undefined
  keyWork: KeyMaintenance | undefined
  /** The connections to other peers. */
  pool: LinkPool | undefined
  roles: RoleChange | undefined
  ingress: Ingress | undefined
  routed: RoutedNetworks | undefined
  /** Runs this node's tasks. */
  agent: Agent | undefined
  meter: NodeMeter | undefined
  gossip: PeerGossip | undefined
  /** Connects the agent to the leader. */
  finder: SessionFinder | undefined
  datagrams: DatagramLane | undefined
  membership: PeerMembership | undefined
  /** When the leader first registered this node. Undefined until then. */
  usableSinceMs: number | undefined
  /** True once the start has reached its wait for the vote. A manager that opens later does not wait. */
  isVoteAwaited = false
  eventSources: EventSources | undefined

  constructor(network: PeerNetwork, inputOptions: ResolvedPeerOptions) {
    this.network = network
    this.clock = network.clock ?? systemClock
    this.recentLog = new RecentLog(inputOptions.logger, this.clock)
    const options = { ...inputOptions, logger: this.recentLog.logger }
    this.options = options
    this.identity = new OwnIdentity(
      () => this.dir,
      () => this.theDirectory().check(),
      options.logger,
    )
    // Each address of the join string is probed at once, and each probe listens to this signal.
    setMaxListeners(0, this.stopping.signal)
    this.chores = choreClock(this.clock)
    const triage = network.triage ?? tcpTriage(this.clock)
    this.triage = (address, timeoutMs) => (this.isForeign(address) ? Promise.resolve('silent') : triage(address, timeoutMs))
    this.bulk = new PeerBulk({
      clock: this.clock,
      self: () => ({ node: this.id, address: this.known().address }),
      pool: () => this.thePool(),
      managers: () => this.managerAddresses(),
      manager: () => this.usableManager,
    })
    this.machines = new OwnMachines({
      clock: this.clock,
      logger: options.logger,
      isManager: () => this.known().role === 'manager',
    })
    for (const [name, machine] of options.machines) this.machines.add(name, machine)
  }

  get id(): string {
    return this.known().node
  }

  /** A node's name, if it is this peer's own or in this manager's tables. */
  nameOf(node: string): string | undefined {
    return node === this.id ? this.known().name : this.manager?.store.view().node(node)?.name
  }

  managerAddresses(): readonly ManagerAddress[] {
    return this.manager?.managers() ?? this.known().managers
  }

  /** Undefined on a worker. */
  get manager(): FullManager | undefined {
    return this.roles?.part?.manager
  }

  /** Also undefined until a new manager knows a leader. Until then the peer acts as a worker. */
  get usableManager(): FullManager | undefined {
    return this.roles?.part?.isUsable === true ? this.manager : undefined
  }

  get isDiskStalled(): boolean {
    return this.directory?.disk.isStalled === true
  }

  /** This peer's current identity: its node id, name, role, address and cluster. */
  known(): StoredIdentity {
    return this.identity.now
  }

  ownKeys(): OwnKeys {
    if (this.keys === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', 'the peer is not started', { what: 'peer' })
    return this.keys
  }

  thePool(): LinkPool {
    return requireStarted(this.pool, 'links')
  }

  theBlobStore(): BlobStore {
    return requireStarted(this.blobStore, 'blobs')
  }

  theGossip(): PeerGossip {
    return requireStarted(this.gossip, 'gossip')
  }

  get dir(): StateDir | undefined {
    return this.directory?.dir
  }

  theDirectory(): OwnDirectory {
    return requireStarted(this.directory, 'storage')
  }
}

export function requireStarted<T>(part: T | undefined, what: string): T {
  if (part === undefined) throw new SkeinError('ERR_SKEIN_STOPPED', `the peer has no ${what}`, { what })
  return part
}
