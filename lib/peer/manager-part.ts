/**
 * The manager side of a peer. It opens the Raft log and the tables (the replicated cluster state), connects them to the peer's
 * keys, gossip and connections, and waits for a leader. It starts and stops with the peer, or on a role change while tasks keep
 * running.
 */

import type { Clock } from '../base/clock.js'
import { SkeinError } from '../base/errors.js'
import type { Storage } from '../base/storage/storage.js'
import { systemRandom } from '../base/system.js'
import { Manager } from '../control/manager/manager.js'
import type { ManagerOptions } from '../control/manager/options.js'
import type { OwnMachines } from '../features/machines/index.js'
import { type FullManager, managerFeatures } from '../features/manager-list.js'
import type { UsageSources } from '../features/usage/usage-watch.js'
import { levelOf } from '../model/level.js'
import type { TcpTriage } from '../overlay/swim/index.js'
import type { LinkPool } from '../overlay/transport/index.js'
import type { PeerReportFetcher } from '../protocol/contract/insight/bug-report.js'
import type { LogRequest, NodeLine } from '../protocol/contract/insight/logs.js'
import type { BlobStoreCaller } from '../protocol/contract/peers/blob-store.js'
import type { BulkTransport } from '../protocol/contract/peers/bulk.js'
import type { DialRequester } from '../protocol/contract/peers/dials.js'
import type { TrustUpdate } from '../protocol/contract/peers/join.js'
import type { TaskCaller } from '../protocol/contract/peers/task-access.js'
import { keyFile, noRecords } from '../protocol/security/index.js'
import type { Ingress } from '../runtime/ingress/index.js'
import { sharedStorage } from './directory/shared-storage.js'
import { rejectLostLog, type StateDir, type StoredIdentity } from './directory/state-dir.js'
import { describeCatchUp } from './joining/catch-up.js'
import { ownRecordGone } from './joining/check-own-record.js'
import { foundingRecordsOf } from './joining/enter-cluster.js'
import type { StartupWatch } from './joining/startup-watch.js'
import type { OwnKeys } from './keys/own-keys.js'
import type { PeerGossip } from './membership/peer-gossip.js'
import type { PeerMembership } from './membership/peer-membership.js'
import type { ResolvedPeerOptions } from './options.js'
import { engineSender, managerCalls, proxyCaller } from './rpc/manager-calls.js'

/** A live host answers a connection attempt within this time. */
const dialMs = 1_000

export interface ManagerPartDeps {
  readonly options: ResolvedPeerOptions
  readonly dir: StateDir | undefined
  readonly storage: Storage
  readonly pool: LinkPool
  readonly own: OwnKeys
  readonly gossip: PeerGossip
  readonly membership: PeerMembership
  /** Logs slow waits, and receives the fatal errors that stop the peer. */
  readonly startupWatch: StartupWatch
  readonly clock: Clock
  readonly heap: ManagerOptions['heap']
  /** Tests with a plain TCP connection whether an address accepts connections. */
  readonly triage: TcpTriage
  /** The app's own replicated state machines. */
  readonly machines: OwnMachines
  self(): StoredIdentity
  readonly isPromoted: boolean
  /** Records that this manager has taken part in Raft. From then on a missing log is an error. */
  tookPart(): Promise<void>
  /** Receives the cluster's trusted roots and removed nodes whenever the cluster record changes. */
  learn(update: TrustUpdate): void
  /**
   * Receives the cluster's feature level, at startup and on changes. It is recorded so that older releases refuse the directory.
   */
  levelIs(level: number): void
  /** Called when the tables list another node, so that the directory is no longer marked `standalone`. */
  hasCompany(): void
  /** Second clusters, and clones of this manager, that were found at the join addresses. */
  readonly duplicates: NonNullable<ManagerOptions['duplicates']>
  leaderChanged(leader: string | undefined, term: number): void
  tablesChanged(): void
  /** Called if the leader knows this node although this manager sees no leader. */
  onLeaderUnseen(): void
  readonly requestDial: DialRequester
  readonly callTask: TaskCaller
  readonly bulk: BulkTransport
  readonly callBlobStore: BlobStoreCaller
  readonly fetchPeerReport: PeerReportFetcher
  readonly usage: UsageSources
  ingress(): Ingress
  localLogs(task: string, request: LogRequest, signal: AbortSignal): AsyncIterable<NodeLine>
}

export class ManagerPart {
  readonly manager: FullManager
  readonly #deps: ManagerPartDeps
  readonly #stopping = new AbortController()
  #unfollow: () => void = () => undefined
  #detachMachines: () => void = () => undefined
  #usable: Promise<void> = Promise.resolve()
  #isUsable = false

  private constructor(deps: ManagerPartDeps, manager: FullManager) {
    this.#deps = deps
    this.manager = manager
  }

  /**
   * Opens the log and tables for this peer's identity. Sends nothing before `start`.
   * @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
   */
  static async open(deps: ManagerPartDeps): Promise<ManagerPart> {
    const { options, dir, storage, pool, own, gossip, membership, clock, self, localLogs } = deps
    const { node, cluster, raftId, managers } = self()
    const { dataKey, certificate } = own
    const { tickMs, electionTicks, votingRule, expect, logger } = options
    if (dataKey === undefined) {
      const message = `${options.dir}: keys.json holds no data key, and without it this manager's log and tables do not open; put back the keys.json that belongs to them, or remove the directory and join again as a new node`
      throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: keyFile })
    }
    if (raftId === undefined || certificate === undefined) {
      const message = `the identity in ${options.dir} lacks what a manager needs; remove the directory and join again`
      throw new SkeinError('ERR_SKEIN_CORRUPT', message, { file: 'identity.json' })
    }
    if (dir !== undefined) await rejectLostLog(dir, self())
    const core: ManagerOptions = {
      node,
      cluster,
      raftId,
      dataKey,
      founding: foundingRecordsOf(own, self(), { ...options, isEphemeral: dir === undefined }),
      raftDir: dir?.raft,
      storage: sharedStorage(storage),
      pool,
      managers,
      clock,
      heap: deps.heap,
      random: systemRandom,
      tickMs,
      electionTicks,
      votingRule,
      isPromoted: deps.isPromoted,
      expect,
      logger,
      membership,
      rows: gossip.tasks,
      load: (id) => gossip.loadOf(id),
      diskError: (id) => gossip.diskErrorOf(id),
      onLoad: (listener) => gossip.onLoad(listener),
      endpoints: (service) => gossip.endpoints.listAmong({ service, seesAll: true }),
      watchEndpoints: (filter) => gossip.endpoints.watchAmong({ seesAll: true, withPorts: true }, filter?.signal),
      localLogs,
      duplicates: deps.duplicates,
      requestDial: deps.requestDial,
      callTask: deps.callTask,
      ...managerCalls(pool, clock),
      dial: (address) => deps.triage(address, dialMs),
      callProxy: proxyCaller(pool, clock, node, deps.ingress),
      sendToEngine: engineSender(pool, clock, node, options.drivers),
    }
    const { callBlobStore, fetchPeerReport, bulk, machines, usage: usageSources } = deps
    const supplies = { acme: options.acme, callBlobStore, fetchPeerReport, bulk, machines, usageSources }
    return new ManagerPart(deps, await Manager.open(core, (manager) => managerFeatures(manager, supplies)))
  }

  /** Starts taking part in Raft. `usable` resolves once a leader is known. */
  start(): void {
    const { gossip, startupWatch, own, learn, levelIs, leaderChanged, tablesChanged } = this.#deps
    const { manager } = this
    this.#detachMachines = this.#deps.machines.attach({
      store: manager.store,
      confirm: ({ deadlineMs, signal }) => manager.raft.read({ deadlineMs, signal }),
      refresh: (name) => manager.offers.machineHub.refresh(name),
    })
    // While this peer is a manager, its connections check node keys and access keys against the tables.
    own.credentials.isOnRecord = (node, key) => manager.isOnRecord(node, key)
    own.credentials.keyDesk = manager.keyLinks
    this.#unfollow = gossip.followStore(manager.store, () => manager.leading)
    manager.observeLeader(leaderChanged)
    manager.store.onChange(tablesChanged)
    // A failed manager stops the whole peer. The others can elect a leader, and the operator sees the error.
    void manager.failed.then((error) => startupWatch.fail(error))
    manager.store.onChange((changes) => {
      // An empty list means that a snapshot replaced all tables.
      if (changes.length > 0 && !changes.some(({ kind }) => kind === 'cluster')) return
      learn(manager.desk.trust('member'))
      levelIs(levelOf(manager.store.view().cluster))
    })
    levelIs(levelOf(manager.store.view().cluster))
    if (this.#deps.self().standalone === true) {
      const check = (): void => {
        if (manager.store.view().nodeCount() > 1) this.#deps.hasCompany()
      }
      manager.store.onChange(check)
      check()
    }
    manager.start()
    this.#usable = this.#waitUntilUsable()
    this.#usable.catch(() => undefined) // `StartupWatch` reports the same error to the peer
  }

  /** Resolves once a leader is known, or this part was stopped before. @throws {SkeinError} why this peer cannot go on */
  get usable(): Promise<void> {
    return this.#usable
  }

  /** True once this manager has seen a leader. */
  get isUsable(): boolean {
    return this.#isUsable
  }

  /**
   * Idempotent.
   * @param next Whether this manager is expected to return.
   */
  async stop(next: 'comes back' | 'never' = 'comes back'): Promise<void> {
    this.#stopping.abort()
    this.#unfollow()
    this.#deps.own.credentials.isOnRecord = noRecords
    this.#deps.own.credentials.keyDesk = undefined
    await this.manager.stop(next).finally(this.#detachMachines)
    await this.#usable.catch(() => undefined) // already reported through `usable`
  }

  async #waitUntilUsable(): Promise<void> {
    const { pool, startupWatch, clock, self, tookPart, onLeaderUnseen } = this.#deps
    const { node } = self()
    const waiting = new AbortController()
    void ownRecordGone({
      node,
      clock,
      random: systemRandom,
      signal: AbortSignal.any([waiting.signal, this.#stopping.signal]),
      pool,
      forward: managerCalls(pool, clock).forward,
      known: onLeaderUnseen,
    }).then((error) => error && startupWatch.fail(error))
    try {
      await startupWatch.waitFor('a leader is known', this.#leaderKnown(), () =>
        describeCatchUp(this.manager.raft.status().transfers, this.manager.store.isRestoring),
      )
    } finally {
      waiting.abort()
    }
    if (this.#stopping.signal.aborted) return
    this.#isUsable = true
    this.#adoptStoredKeyring()
    const { founding, hasLog } = self()
    if (founding !== true && hasLog === true) return
    try {
      await tookPart()
    } catch (error) {
      startupWatch.fail(error)
      throw error
    }
  }

  /** Replaying the log reports no change, and a sole manager has no other manager that would send it the datagram keys. */
  #adoptStoredKeyring(): void {
    const { store, desk } = this.manager
    if (store.view().cluster !== undefined) this.#deps.own.keyring ??= desk.trust('member').keyring
  }

  /** Resolves when this manager leads, or knows a leader and has its own node record, or is stopped. */
  async #leaderKnown(): Promise<void> {
    const { signal } = this.#stopping
    const { manager } = this
    const isLeaderKnown = (): boolean =>
      manager.leading || (manager.leaderNode() !== undefined && manager.store.view().node(manager.node) !== undefined)
    while (!isLeaderKnown() && !signal.aborted) await manager.waitForChange(50, signal)
  }
}
