/**
 * The manager role of a node, as in Docker Swarm. Every manager holds a copy of the cluster's state, replicated by Raft, and
 * serves the API. Only the elected leader runs the controllers, which schedule tasks and assign them to workers. This class
 * connects those components, and starts and stops the controllers as leadership changes.
 */

import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import { levelOf } from '../../model/level.js'
import type { NodeRole } from '../../model/nodes/node.js'
import { isStalled } from '../../model/nodes/stalled-disk.js'
import type { ManagerAddress, SessionApi } from '../../protocol/contract/peers/session.js'
import type { Status } from '../../protocol/contract/status.js'
import { type Identity, openSecret, sealSecret } from '../../protocol/security/index.js'
import type { Store } from '../../protocol/store/store.js'
import { votersOf } from '../../raft/core/membership.js'
import type { RaftRunner } from '../../raft/runner/index.js'
import { ControlServer } from './api/control-server.js'
import { writerOf } from './api/writer.js'
import { ChangeNotifier } from './change-notifier.js'
import { type Controller, LeadershipRunner } from './controllers/leadership.js'
import { raiseToMinimumLevel } from './controllers/minimum-level.js'
import { DialSurvey } from './dials/survey.js'
import { NodeEngines } from './engines/engines.js'
import type { FeatureHooks } from './feature.js'
import type { CompleteFeatures, FeatureDeps } from './feature-list.js'
import { admitLink, isOnRecord } from './joining/admit.js'
import { foundingOps } from './joining/founding-ops.js'
import { addressesFor, joinStringFor } from './joining/invite.js'
import { JoinServer } from './joining/join-server.js'
import { KeyLinks } from './joining/key-links.js'
import { LeaderTerm } from './leader-term.js'
import { type DepartureDeps, giveUpVote, handOver, leaveForGood, mayLoseVote } from './members/departure.js'
import { knownManagers } from './members/known-managers.js'
import { OwnVote } from './members/own-vote.js'
import { checkDemotable, checkRemovable } from './members/quorum-guard.js'
import { describeQuorumLoss, QuorumLossLog } from './members/quorum-loss.js'
import { replaceLost } from './members/replace-lost.js'
import { VoteDesk } from './members/vote-desk.js'
import { Voters } from './members/voters.js'
import { ManagersMemory } from './memory/managers-memory.js'
import type { FoundingRecords, ManagerOptions } from './options.js'
import { NodeProxies } from './proxies.js'
import { FirstElection } from './replica/first-election.js'
import { ManagerMesh } from './replica/mesh.js'
import type { RaftLinks } from './replica/raft-links.js'
import { openReplica, type StoreReplica } from './replica/replica.js'
import { secretOpener } from './replica/secret-opener.js'
import { taskDiagnostics } from './task-diagnostics.js'

/** How many election timeouts a call waits for a leader. This allows for one or two split votes. */
const leaderWaitElections = 5
/** After this many election timeouts without a leader, a manager checks whether the other managers know one. */
const cutOffElections = 2
/** The delay before retrying the write of a new cluster's initial records. */
const bootstrapRetryMs = 500
/** The deadline for catching up during a join. It is shorter than the time that joining nodes and clients wait. */
const confirmMs = 2_000

type FeaturesOf<Offers extends FeatureHooks> = (deps: FeatureDeps) => CompleteFeatures<Offers>

export class Manager<Offers extends FeatureHooks = FeatureHooks> {
  readonly control: ControlServer
  readonly store: Store
  readonly raft: RaftRunner
  readonly links: RaftLinks
  /** The connections of clients that use access keys. */
  readonly keyLinks: KeyLinks
  /** The regular tests of which nodes can connect to each other. */
  readonly survey: DialSurvey
  /** Waits for this manager's Raft vote at a start, and gives it up at a stop. */
  readonly vote: OwnVote
  /** Serves the other managers' reports of their starts and stops. */
  readonly voteDesk: VoteDesk
  /** The objects that features, such as queues and volumes, expose to the rest of this process. */
  readonly offers: Offers
  readonly memory: ManagersMemory
  readonly #options: ManagerOptions
  readonly #leadership: LeadershipRunner
  readonly #join: JoinServer
  readonly #mesh: ManagerMesh
  readonly #voters: Voters
  readonly #quorumLoss: QuorumLossLog
  readonly #firstElection: FirstElection
  readonly #deps: FeatureDeps & DepartureDeps
  readonly #features: CompleteFeatures<Offers>
  /** A new cluster's initial records, until they have been written. */
  #founding: FoundingRecords | undefined
  /** The last term in which this manager led. */
  #leaderTerm: LeaderTerm | undefined
  /** Aborts when this manager's leadership ends. Dependants, such as local sessions, then look for the next leader. */
  #term = new AbortController()
  readonly #changes: ChangeNotifier
  #leaderlessSinceMs: number | undefined
  readonly #leaderListeners: ((leader: string | undefined, term: number) => void)[] = []
  #isStopped = false
  #hasFailed = false
  /** Nodes whose last link was refused or reset, which suggests a dead process. Passed to the dispatcher of each new term. */
  readonly #dead = new Set<string>()
  readonly #failed: PromiseWithResolvers<unknown> = Promise.withResolvers<unknown>()
  #managersCache: { readonly version: number; readonly known: readonly ManagerAddress[] } | undefined
  #unsubscribes: (() => void)[] = []
  /** Called late in `stop`. A manager that gives up its vote still needs its links, and must tell the leader that it is stopping. */
  #lateUnsubscribes: (() => void)[] = []

  private constructor(options: ManagerOptions, { store, raft, links }: StoreReplica, featuresOf: FeaturesOf<Offers>) {
    this.#options = options
    this.#changes = new ChangeNotifier(options.clock)
    this.store = store
    this.raft = raft
    this.links = links
    this.#founding = options.founding
    this.#voters = new Voters(options, { store, raft, links })
    this.memory = new ManagersMemory(options, store, this.#voters)
    store.memory.voters = () => this.memory.voters()
    this.#quorumLoss = new QuorumLossLog(options, this.#voters, () => this.leaderNode() !== undefined)
    this.#leadership = new LeadershipRunner(
      (term) => this.#controllers(term),
      (error) => options.logger.error({ error: messageOf(error) }, 'a controller failed'),
      (term) => this.#notifyLeader(options.node, term),
    )
    const { node, clock, pool, managers: known } = options
    this.#mesh = new ManagerMesh({
      node,
      clock,
      pool,
      links,
      view: () => store.view(),
      known,
      managers: () => this.#voters.activeManagers(),
    })
    const { tickMs } = options
    this.#firstElection = new FirstElection({ clock, tickMs, raft, reachable: () => this.#voters.reachable() })
    this.survey = new DialSurvey({
      ...options,
      store,
      leaderNode: () => this.leaderNode(),
      voters: () => this.voters(),
      responsive: () => this.#voters.nodes([...this.#voters.reachable()]),
    })
    this.#deps = this.#newDeps()
    this.voteDesk = new VoteDesk({ ...options, ...this.#deps, hasResigned: () => this.vote.hasResigned })
    this.vote = new OwnVote({ ...this.#deps, desk: this.voteDesk, isPromoted: options.isPromoted })
    this.#features = featuresOf(this.#deps)
    this.offers = this.#features.offers
    this.control = new ControlServer(this.#deps, this.#features.handlers)
    this.keyLinks = new KeyLinks({ clock, pool, control: this.control, view: () => store.view(), open: this.#deps.openSecret })
    const isLinked = (id: string): boolean => id === node || pool.link(id) !== undefined
    this.#join = new JoinServer({
      store,
      random: options.random,
      dataKey: options.dataKey,
      wallMs: () => options.clock.wallMs(),
      managers: () => this.managers(),
      confirm: () => this.confirm(confirmMs),
      raftIdTaken: (id) => this.raft.status().conf.voters.includes(id) || links.nodeOf(id) !== undefined,
      replaceLost: (request) => replaceLost({ ...this.#deps, isLinked }, request),
    })
  }

  /** @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE */
  static async open<Offers extends FeatureHooks>(
    options: ManagerOptions,
    featuresOf: FeaturesOf<Offers>,
  ): Promise<Manager<Offers>> {
    return new Manager(options, await openReplica(options), featuresOf)
  }

  /** Starts Raft and the links to the other managers. Does not wait for an election. */
  start(): void {
    this.#mesh.learn()
    for (const { raftId, id } of this.#founding?.members ?? []) this.links.learn(raftId, id)
    this.#lateUnsubscribes.push(
      this.store.onChange((changes) => {
        // No changes at all means that a snapshot replaced everything.
        if (changes.length === 0 || changes.some(({ kind }) => kind === 'node')) this.#mesh.learn()
      }),
      this.vote.start(),
      this.raft.observe(() => this.control.forwarder.leaderMayHaveChanged()),
      this.#options.pool.observe(() => this.control.forwarder.leaderMayHaveChanged()),
    )
    this.#unsubscribes.push(
      this.store.onChange((changes) => {
        for (const change of changes) if (change.kind === 'node' && change.type === 'removed') this.#dead.delete(change.was.id)
      }),
      this.raft.observe((event) => {
        if (event.type === 'role') this.#roleChanged(event.role, event.term)
        if (event.type === 'role' && event.role !== 'leader') this.#notifyLeader(this.leaderNode(), event.term)
        this.#notifyChange()
      }),
      this.#options.pool.observe((event) => {
        if (event.type === 'up') {
          this.#dead.delete(event.node)
          this.#leaderTerm?.dispatcher.linkUp(event.node)
          if (this.leading) void this.#join.seen(event.identity)
        }
        if (event.type === 'down' || event.type === 'missed') {
          if (event.evidence === 'refused' || event.evidence === 'reset') this.#dead.add(event.node)
          const raftId = this.store.view().node(event.node)?.raftId
          if (raftId !== undefined) this.raft.reportUnreachable(raftId, event.evidence === 'refused' ? 'dead' : 'lost')
          this.#leaderTerm?.dispatcher.linkDown(event.node, event.evidence)
        }
        this.#notifyChange()
      }),
    )
    for (const part of [this.raft.ended, this.store.ended]) {
      void part.then((error) => {
        if (error === undefined) return
        this.#hasFailed = true
        this.#firstElection.stop()
        void this.#endLeadership() // the other managers will elect a new leader
        this.#failed.resolve(error)
      })
    }
    for (const feature of this.#features.all) feature.start?.()
    this.survey.start()
    this.raft.start()
    this.#quorumLoss.check()
    this.#firstElection.check()
  }

  /** Calls `listener` when the leader changes or is lost. This manager is reported as leader only once its controllers run. */
  observeLeader(listener: (leader: string | undefined, term: number) => void): void {
    this.#leaderListeners.push(listener)
  }

  /**
   * Stops the controllers, transfers leadership if possible, then closes Raft and the store.
   * @param next `never` if this manager will not return, so that it also leaves the cluster.
   */
  async stop(next: 'comes back' | 'never' = 'comes back'): Promise<void> {
    for (const unsubscribe of this.#unsubscribes.splice(0)) unsubscribe()
    this.#firstElection.stop()
    this.survey.stop()
    this.memory.stop()
    this.control.audit.stop()
    await Promise.all(this.#features.all.map(async (feature) => await feature.stop?.()))
    await this.#endLeadership()
    if (next === 'never') await leaveForGood(this.#deps)
    else await (this.#hasFailed || !this.vote.hasResigned ? handOver : giveUpVote)(this.#deps)
    for (const unsubscribe of this.#lateUnsubscribes.splice(0)) unsubscribe()
    this.keyLinks.stop()
    this.#mesh.stop()
    this.#isStopped = true
    this.control.forwarder.leaderMayHaveChanged()
    this.#quorumLoss.stop()
    await this.raft.stop()
    await this.store.close()
  }

  /** Asks to stop being a voter. Returns true if this manager leads, and is about to transfer leadership as a result. */
  resign(): boolean {
    this.vote.resign()
    return this.leading && mayLoseVote(this.#deps)
  }

  /** Transfers leadership if possible, and continues as a follower. Never rejects. */
  handOver(): Promise<void> {
    return handOver(this.#deps)
  }

  /** Notifies listeners that this manager no longer leads, before another manager can take over. */
  async #endLeadership(): Promise<void> {
    const wasLeading = this.#leadership.term !== undefined
    this.#endTerm()
    const ended = this.#leadership.stop()
    if (wasLeading) this.#notifyLeader(undefined, this.raft.status().term)
    await ended
  }

  /** Releases the links to other managers. Called after `stop` on a peer that continues as a worker. */
  release(): void {
    this.#mesh.release()
  }

  /** Resolves with the error when this manager can no longer do its work: its disk failed, or a planner did. */
  get failed(): Promise<unknown> {
    return this.#failed.promise
  }

  get node(): string {
    return this.#options.node
  }

  get leading(): boolean {
    return this.#leadership.term !== undefined && this.raft.leadership().role === 'leader'
  }

  /** Aborts when this manager's present leadership ends. */
  get term(): AbortSignal {
    return this.#term.signal
  }

  /** The leader, if it is reachable. Raft reports a dead leader until the election timeout, but its link drops at once. */
  leaderNode(): string | undefined {
    if (this.#isStopped) return undefined
    const { leader } = this.raft.leadership()
    if (leader === this.#options.raftId) return this.#options.node
    const node = leader === 0 ? undefined : this.links.nodeOf(leader)
    return node !== undefined && this.#options.pool.link(node) !== undefined ? node : undefined
  }

  managers(): readonly ManagerAddress[] {
    const view = this.store.view()
    // Cached per version of the store. Every worker registration needs this list, and building it scans all nodes.
    if (this.#managersCache?.version !== view.version) {
      const known = knownManagers(this.#options.node, this.#voters.activeManagers(), this.#options.managers)
      this.#managersCache = { version: view.version, known }
    }
    return this.#managersCache.known
  }

  /** The node ids of the voters, with '' for a voter whose node is not known here. */
  voters(): readonly string[] {
    return this.#voters.nodes()
  }

  /** The dispatcher while this manager leads. @throws {SkeinError} ERR_SKEIN_NOT_LEADER with the leader's address */
  sessions(): SessionApi {
    if (this.leading && this.#leaderTerm !== undefined) return this.#leaderTerm.dispatcher
    throw this.#notLeader()
  }

  /** The join server while this manager leads. @throws {SkeinError} ERR_SKEIN_NOT_LEADER with the leader's address */
  joining(): JoinServer {
    if (this.leading) return this.#join
    throw this.#notLeader()
  }

  /** The parts of the join server that work on any manager, even without quorum. */
  get desk(): Pick<JoinServer, 'credential' | 'stopgap' | 'trust' | 'trustUpdates'> {
    return this.#join
  }

  /**
   * Resolves when the local store includes every write committed before the call.
   * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_TIMEOUT
   */
  async confirm(deadlineMs: number): Promise<void> {
    await this.raft.read({ deadlineMs })
  }

  /** True if this is the key of the node's latest certificate, or the key that requested that certificate. */
  isOnRecord(node: string, key: string): boolean {
    return isOnRecord(this.store.view(), node, key)
  }

  /** Returns the reason, if any, to refuse a link from this authenticated peer at the agreed wire version. */
  admit(identity: Identity, version: number): SkeinError | undefined {
    return admitLink(this.store.view(), identity, version)
  }

  /** Resolves when leadership, membership or links may have changed, or after `waitMs`. */
  waitForChange(waitMs: number, signal?: AbortSignal): Promise<void> {
    return this.#changes.waitForChange(waitMs, signal)
  }

  /** True if this manager reaches a majority but has had no leader for longer than most elections take. */
  get isCutOff(): boolean {
    const sinceMs = this.#leaderlessSinceMs
    const { clock, electionTicks, tickMs } = this.#options
    if (sinceMs === undefined || clock.now() - sinceMs < cutOffElections * electionTicks * tickMs) return false
    const { voters, reachable } = this.status().quorum
    return reachable > voters / 2
  }

  /** Waits for a reachable leader (it may be this manager); undefined when none came within `waitMs`. */
  async leaderWithin(waitMs: number, signal?: AbortSignal): Promise<string | undefined> {
    await this.#changes.waitUntil(() => this.leaderNode() !== undefined, waitMs, signal)
    return this.leaderNode()
  }

  /** Waits up to `waitMs` until workers can be served, either by this manager's controllers or by a reachable leader. */
  servingWithin(waitMs: number, signal?: AbortSignal): Promise<void> {
    return this.#changes.waitUntil(
      () => this.leading || ![undefined, this.#options.node].includes(this.leaderNode()),
      waitMs,
      signal,
    )
  }

  status(): Status {
    const { term, leader, commitIndex, appliedIndex, role } = this.raft.status()
    const node = this.store.view().node(this.#options.node)
    const leaderNode = this.leaderNode()
    return {
      cluster: this.#options.cluster,
      node: this.#options.node,
      name: node?.name ?? this.#options.node,
      role: 'manager',
      leading: role === 'leader' && !this.#isStopped,
      term,
      leader: leaderNode,
      leaderName: leaderNode === undefined ? undefined : (this.store.view().node(leaderNode)?.name ?? leaderNode),
      commitIndex,
      appliedIndex,
      quorum: this.survey.quorum(),
      stale: leader === 0 || this.#isStopped,
      ...(isStalled(this.#options.load(this.#options.node)) && { diskStalled: true }),
      ...(this.#voters.isOnOneDisk(leaderNode !== undefined) && { oneDisk: true }),
      level: levelOf(this.store.view().cluster),
    }
  }

  #notLeader(): SkeinError<'ERR_SKEIN_NOT_LEADER'> {
    const leader = this.leaderNode()
    const address = leader === undefined ? undefined : this.managers().find(({ node }) => node === leader)?.address
    const loss = leader === undefined && !this.#isStopped ? describeQuorumLoss(this.#voters.describe(), true) : undefined
    const message = loss?.isLost ? loss.state : `this manager is not the leader; ask ${leader ?? 'again in a moment'}`
    return new SkeinError('ERR_SKEIN_NOT_LEADER', message, { leader, ...(address !== undefined && { address }) })
  }

  #roleChanged(role: string, term: number): void {
    if (role !== 'leader') {
      this.#endTerm()
      this.#leadership.lost()
      return
    }
    void this.#beginLeadership(term, this.#term.signal)
  }

  /** Bootstraps a new cluster or opens an old one, then starts the controllers. A slow disk may need retries. Never rejects. */
  async #beginLeadership(term: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#writeInitialRecords()
        await raiseToMinimumLevel(this.#deps)
        if (!signal.aborted) this.#leadership.gained(term)
        return
      } catch (error) {
        if (signal.aborted) return // the next leader takes over
        this.#options.logger.error({ error: messageOf(error) }, 'the new leader could not prepare the cluster; trying again')
        // A retry cannot fix invalid records. Fail, so that callers do not wait for a cluster that cannot start.
        if (isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) return this.#failed.resolve(error)
        await pause(this.#options.clock, bootstrapRetryMs, signal)
      }
    }
  }

  #endTerm(): void {
    this.#term.abort()
    this.#term = new AbortController()
  }

  /** Writes the first records of a new cluster, once. */
  async #writeInitialRecords(): Promise<void> {
    if (this.#founding === undefined || this.store.view().cluster !== undefined) return
    const { cluster, clock, expect } = this.#options
    await this.store.submit(foundingOps(cluster, this.#founding, { wallMs: clock.wallMs(), expect }), {
      by: 'leader',
      requestId: `found-${cluster}`,
    })
    this.#founding = undefined
  }

  #controllers(term: number): readonly Controller[] {
    this.#leaderTerm = new LeaderTerm(
      {
        ...this.#deps,
        options: this.#options,
        join: this.#join,
        dead: this.#dead,
        knownManagers: () => this.managers(),
        confirm: () => this.#confirmLeadership(term),
        fail: this.#failed.resolve,
      },
      term,
    )
    return [
      ...this.#leaderTerm.controllers(),
      { name: 'notify', start: () => this.#notifyChange(), stop: async () => this.#notifyChange() },
    ]
  }

  /** Resolves once a majority has confirmed, after this call, that this manager still leads in `term`. */
  async #confirmLeadership(term: number): Promise<void> {
    // Renewals and heartbeats depend on this read, so an app's reads must not crowd it out.
    await this.raft.read({ isUrgent: true })
    if (this.#leadership.term !== term) throw this.#notLeader()
  }

  #notifyLeader(leader: string | undefined, term: number): void {
    for (const listener of this.#leaderListeners) listener(leader, term)
  }

  #notifyChange(): void {
    this.#leaderlessSinceMs = this.leaderNode() === undefined ? (this.#leaderlessSinceMs ?? this.#options.clock.now()) : undefined
    this.#firstElection.check()
    this.#quorumLoss.check()
    this.#changes.notify()
  }

  #newDeps(): FeatureDeps & DepartureDeps {
    const o = this.#options
    const { store, raft } = this
    return {
      ...o,
      store,
      raft,
      links: this.links,
      writer: writerOf(store),
      engines: new NodeEngines(() => store.view(), o.clock, o.sendToEngine),
      proxies: new NodeProxies(() => store.view(), o.clock, o.callProxy),
      survey: this.survey,
      memory: this.memory,
      features: () => this.#features,
      control: () => this.control,
      facts: () => this.#voters.facts(),
      managerRecords: () => this.#voters.records(),
      votes: { check: () => this.voteDesk.controller.check() },
      ownVote: () => this.vote,
      controllers: () => (this.leading ? this.#leaderTerm?.group.healths() : undefined),
      managers: () => this.managers().map((each) => each.node),
      voters: () => ({ all: votersOf(raft.status().conf), responsive: this.#voters.reachable() }),
      snapshotTransfers: () => raft.status().transfers,
      observeLeader: (listener) => this.observeLeader(listener),
      readSecret: secretOpener(store, o),
      notLeader: () => this.#notLeader(),
      leaderWaitMs: leaderWaitElections * o.electionTicks * o.tickMs,
      electionMs: o.electionTicks * o.tickMs,
      status: () => this.status(),
      quorum: () => this.raft.quorum(),
      leading: () => this.leading,
      term: () => this.term,
      isStopped: () => this.#isStopped,
      leaderNode: () => this.leaderNode(),
      leaderChange: (waitMs, signal) => this.waitForChange(waitMs, signal),
      linearizable: (deadlineMs, witness) =>
        witness !== undefined && raft.isConfirmedBy(witness) ? Promise.resolve() : raft.read({ deadlineMs }).catch(rethrowAsStop),
      invite: (role) => this.invite(role),
      managerAddresses: () => addressesFor(this.managers(), o.node),
      rotateToken: (role, request) => this.#join.rotateToken(role, request),
      authority: (o) => this.#join.describe(o),
      rotateRoot: (request) => this.#join.rotateRoot(request),
      sealSecret: (id, data) => sealSecret(id, data, o),
      openSecret: (secret) => openSecret(secret, o),
      checkRemovable: (node) => checkRemovable(node, this.#voters.guardView()),
      checkDemotable: (node) => checkDemotable(node, this.#voters.guardView()),
      ...taskDiagnostics(store, () => this.#leaderTerm?.reconciler),
      reports: () => this.#leaderTerm?.dispatcher,
      catalogEntry: (service) => this.#leaderTerm?.dispatcher.catalogEntry(service),
      agentLogs: (node, task, request, signal) =>
        node === o.node ? o.localLogs(task, request, signal) : o.remoteLogs(node, task, request, signal),
      raftRole: (raftId) => this.#voters.roleOf(raftId),
    }
  }

  /** The join string for the next machine, with every manager's address. */
  invite(role: NodeRole): string {
    return joinStringFor(role, this.store.view(), this.managers(), this.#options)
  }
}

/** A failure of its log stops this manager. Another manager can serve the read, so the caller gets an error that it retries. */
function rethrowAsStop(error: unknown): never {
  if (!isSkeinError(error, 'ERR_SKEIN_STORAGE')) throw error
  throw new SkeinError('ERR_SKEIN_STOPPED', `this manager has stopped: ${error.message}`, { what: 'peer' }, { cause: error })
}
