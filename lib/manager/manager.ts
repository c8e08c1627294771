import type { ManagerAddress, SessionApi } from '../api/session.js'
import type { Status, Why } from '../api/types.js'
import { type Deferred, deferred } from '../base/deferred.js'
import { isSkeinError, messageOf, SkeinError } from '../base/errors.js'
import { pause } from '../base/pause.js'
import { Dispatcher } from '../dispatcher/index.js'
import { type ClusterSettings, defaultClusterSettings } from '../model/cluster.js'
import { levelOf } from '../model/level.js'
import type { NodeRole } from '../model/node.js'
import { isTerminal, type Task as TaskRecord } from '../model/task.js'
import { isCurrent, Reconciler, slotEnd } from '../orchestrator/index.js'
import type { RaftRunner } from '../raft/runner/index.js'
import { describeReason, summaryOf } from '../scheduler/index.js'
import { type Identity, openSecret, sealSecret } from '../security/index.js'
import type { Store } from '../store/index.js'
import { ControlServer } from './control/control-server.js'
import type { ControlWorld } from './control/world.js'
import { EphemeralKeeper } from './duties/ephemeral-keeper.js'
import { KeyringKeeper } from './duties/keyring-keeper.js'
import { type Duty, Leadership } from './duties/leadership.js'
import { LevelKeeper } from './duties/level-keeper.js'
import { RootKeeper } from './duties/root-keeper.js'
import { admit, isOnRecord } from './joining/admit.js'
import { foundingOps } from './joining/founding-ops.js'
import { joinStringFor } from './joining/invite.js'
import { JoinServer } from './joining/join-server.js'
import { type DepartureWorld, handOver, leaveForGood } from './members/departure.js'
import { checkDemotable, checkRemovable, type QuorumView } from './members/quorum-guard.js'
import { type ReplaceWorld, replaceLost } from './members/replace-lost.js'
import { RoleKeeper } from './members/role-keeper.js'
import { VoterKeeper } from './members/voter-keeper.js'
import type { Founding, ManagerOptions } from './options.js'
import { FirstElection } from './replica/first-election.js'
import { Mesh } from './replica/mesh.js'
import type { RaftLinks } from './replica/raft-links.js'
import { openReplica, type Replica } from './replica/replica.js'
import { secretOpener } from './replica/secret-opener.js'

/** Election timeouts a call waits for a leader: an election with a split vote or two fits in. */
const leaderWaitElections = 5
/** ... after which a manager without one looks whether others know it. */
const cutOffElections = 2
/** Before the first records of a cluster are written again. */
const foundAgainMs = 500
/** A newcomer and a client wait a little longer for their answer. */
const confirmMs = 2_000

/** What a manager runs: raft and the replicated tables always, the duties only while it leads. */
export class Manager {
  readonly control: ControlServer
  readonly store: Store
  readonly raft: RaftRunner
  readonly links: RaftLinks
  readonly #o: ManagerOptions
  readonly #leadership: Leadership
  readonly #join: JoinServer
  readonly #mesh: Mesh
  readonly #firstElection: FirstElection
  #founding: Founding | undefined
  #dispatcher: Dispatcher | undefined
  #reconciler: Reconciler | undefined
  /** Ends when this manager's leadership does; what hangs on it (local sessions) then looks for the next leader. */
  #term = new AbortController()
  #changed: Deferred<void> = deferred()
  #leaderlessSinceMs: number | undefined
  readonly #leaderListeners: ((leader: string | undefined, term: number) => void)[] = []
  #isStopped = false
  /** Nodes whose process seems to have died, by what their links said last; a new term begins with it. */
  readonly #dead = new Set<string>()
  readonly #failed: Deferred<unknown> = deferred<unknown>()
  #managersKnown: { readonly version: number; readonly known: readonly ManagerAddress[] } | undefined
  #undo: (() => void)[] = []
  #stopLearning: () => void = () => undefined

  private constructor(options: ManagerOptions, { store, raft, links }: Replica) {
    this.#o = options
    this.store = store
    this.raft = raft
    this.links = links
    this.#founding = options.founding
    this.#leadership = new Leadership(
      (term) => this.#duties(term),
      (error) => options.logger.error({ error: messageOf(error) }, 'a duty failed'),
      (term) => this.#notifyLeader(options.node, term),
    )
    const { node, clock, pool, managers: known } = options
    this.#mesh = new Mesh({ node, clock, pool, links, view: () => store.view(), known })
    const { tickMs } = options
    this.#firstElection = new FirstElection({ clock, tickMs, raft, reachable: () => this.#reachable() })
    this.control = new ControlServer(this.#controlWorld())
    this.#join = new JoinServer({
      store,
      random: options.random,
      dataKey: options.dataKey,
      wallMs: () => options.clock.wallMs(),
      managers: () => this.managers(),
      confirm: () => this.confirm(confirmMs),
      raftIdTaken: (id) => this.raft.status().conf.voters.includes(id) || links.nodeOf(id) !== undefined,
      replaceLost: (request) => replaceLost(this.#replaceWorld(), request),
    })
  }

  /** @throws {SkeinError} ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE */
  static async open(options: ManagerOptions): Promise<Manager> {
    return new Manager(options, await openReplica(options))
  }

  /** Begins to take part. Leadership, if it comes, comes later. */
  start(): void {
    this.#mesh.learn()
    for (const { raftId, id } of this.#founding?.members ?? []) this.links.learn(raftId, id)
    this.#stopLearning = this.store.onChange((changes) => {
      // No changes at all means that a snapshot replaced everything.
      if (changes.length === 0 || changes.some(({ kind }) => kind === 'node')) this.#mesh.learn()
    })
    this.#undo.push(
      this.store.onChange((changes) => {
        for (const change of changes) if (change.kind === 'node' && change.type === 'removed') this.#dead.delete(change.was.id)
      }),
      this.raft.observe((event) => {
        if (event.type === 'role') this.#roleChanged(event.role, event.term)
        if (event.type === 'role' && event.role !== 'leader') this.#notifyLeader(this.leaderNode(), event.term)
        this.#notifyChange()
      }),
      this.#o.pool.observe((event) => {
        if (event.type === 'up') {
          this.#dead.delete(event.node)
          this.#dispatcher?.linkUp(event.node)
          if (this.leading) void this.#join.seen(event.identity)
        }
        if (event.type === 'down' || event.type === 'missed') {
          if (event.evidence === 'refused' || event.evidence === 'reset') this.#dead.add(event.node)
          const raftId = this.store.view().node(event.node)?.raftId
          if (raftId !== undefined) this.raft.reportUnreachable(raftId, event.evidence === 'refused' ? 'dead' : 'lost')
          this.#dispatcher?.linkDown(event.node, event.evidence)
        }
        this.#notifyChange()
      }),
    )
    for (const part of [this.raft.ended, this.store.ended]) {
      void part.then((error) => {
        if (error === undefined) return
        this.#firstElection.stop()
        void this.#endLeadership() // the others elect by now
        this.#failed.resolve(error)
      })
    }
    this.raft.start()
    this.#firstElection.look()
  }

  /** Calls back when another one leads, or nobody; of this manager once its duties run. */
  observeLeader(listener: (leader: string | undefined, term: number) => void): void {
    this.#leaderListeners.push(listener)
  }

  /**
   * Ends the duties, hands leadership over if there is somebody, closes raft, then the store.
   * @param next `never`: this manager keeps nothing and cannot come back, so it leaves raft as well
   */
  async stop(next: 'comes back' | 'never' = 'comes back'): Promise<void> {
    for (const undo of this.#undo.splice(0)) undo()
    this.#firstElection.stop()
    await this.#endLeadership()
    const world = this.#departureWorld()
    if (next === 'never') await leaveForGood(world)
    else await handOver(world)
    this.#stopLearning()
    this.#mesh.stop()
    this.#isStopped = true
    await this.raft.stop()
    await this.store.close()
  }

  /** Whoever was told that this manager leads is told that it does not, before another one can lead. */
  async #endLeadership(): Promise<void> {
    const wasLeading = this.#leadership.term !== undefined
    this.#endTerm()
    const ended = this.#leadership.stop()
    if (wasLeading) this.#notifyLeader(undefined, this.raft.status().term)
    await ended
  }

  /** After `stop`, on a peer that goes on as a worker. */
  release(): void {
    this.#mesh.release()
  }

  /** Resolves with the error when this manager can no longer do its work: its disk failed, or a planner did. */
  get failed(): Promise<unknown> {
    return this.#failed.promise
  }

  get node(): string {
    return this.#o.node
  }

  get leading(): boolean {
    return this.#leadership.term !== undefined && this.raft.leadership().role === 'leader'
  }

  /** Aborts when this manager's present leadership ends. */
  get term(): AbortSignal {
    return this.#term.signal
  }

  /** The leader, if it can be asked: raft still names a dead one until the election timeout, its link is gone at once. */
  leaderNode(): string | undefined {
    if (this.#isStopped) return undefined
    const { leader } = this.raft.leadership()
    if (leader === this.#o.raftId) return this.#o.node
    const node = leader === 0 ? undefined : this.links.nodeOf(leader)
    return node !== undefined && this.#o.pool.link(node) !== undefined ? node : undefined
  }

  managers(): readonly ManagerAddress[] {
    const view = this.store.view()
    // Asked for every worker that registers, over all nodes: once per state of the tables is enough.
    if (this.#managersKnown?.version !== view.version) {
      const known = [...view.nodes()].flatMap(({ id, role, address }) => (role === 'manager' ? [{ node: id, address }] : []))
      this.#managersKnown = { version: view.version, known }
    }
    const { known } = this.#managersKnown
    return known.length > 0 ? known : this.#o.managers
  }

  /** Node ids of those that vote, as far as their records are known here. */
  voters(): readonly string[] {
    return this.raft.status().conf.voters.map((id) => (id === this.#o.raftId ? this.#o.node : (this.links.nodeOf(id) ?? '')))
  }

  /** The dispatcher while this manager leads. @throws {SkeinError} ERR_SKEIN_NOT_LEADER with the leader's address */
  sessions(): SessionApi {
    if (this.leading && this.#dispatcher !== undefined) return this.#dispatcher
    throw this.#notLeader()
  }

  /** The newcomers' desk while this manager leads. @throws {SkeinError} ERR_SKEIN_NOT_LEADER with the leader's address */
  joining(): JoinServer {
    if (this.leading) return this.#join
    throw this.#notLeader()
  }

  /** The desk for clients' certificates and news of trust: any manager's, with or without a quorum. */
  get desk(): Pick<JoinServer, 'credential' | 'stopgap' | 'trust' | 'trustNews'> {
    return this.#join
  }

  /** Resolves when the tables hold all that any leader had committed. @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_TIMEOUT */
  async confirm(deadlineMs: number): Promise<void> {
    await this.raft.read({ deadlineMs })
  }

  /** Whether this is the key of the node's latest certificate, or the one it asked for that with. */
  isOnRecord(node: string, key: string): boolean {
    return isOnRecord(this.store.view(), node, key)
  }

  /** Whether somebody who proved to be this may link here, with this agreed wire version. */
  admit(identity: Identity, version: number): SkeinError | undefined {
    return admit(this.store.view(), identity, version)
  }

  /** Resolves when leadership, membership or links may have changed, or after `waitMs`. */
  async newsWithin(waitMs: number, signal?: AbortSignal): Promise<void> {
    const wait = deferred()
    const cancel = this.#o.clock.after(waitMs, () => wait.resolve())
    const onAbort = (): void => wait.resolve()
    signal?.addEventListener('abort', onAbort, { once: true })
    try {
      await Promise.race([this.#changed.promise, wait.promise])
    } finally {
      cancel()
      signal?.removeEventListener('abort', onAbort)
    }
  }

  /** It has known no leader for longer than most elections take, and reaches a majority all the same: others may know one. */
  get isCutOff(): boolean {
    const sinceMs = this.#leaderlessSinceMs
    const { clock, electionTicks, tickMs } = this.#o
    if (sinceMs === undefined || clock.now() - sinceMs < cutOffElections * electionTicks * tickMs) return false
    const { voters, reachable } = this.status().quorum
    return reachable > voters / 2
  }

  /** Waits for a leader that can be asked (it may be this manager); undefined when none came within `waitMs`. */
  async leaderWithin(waitMs: number, signal?: AbortSignal): Promise<string | undefined> {
    const { clock } = this.#o
    const endMs = clock.now() + waitMs
    while (this.leaderNode() === undefined && clock.now() < endMs && signal?.aborted !== true) {
      await this.newsWithin(endMs - clock.now(), signal)
    }
    return this.leaderNode()
  }

  /** Waits, at most so long, until somebody can answer workers: this manager with its duties begun, or a leader it has a link to. */
  async servingWithin(waitMs: number, signal?: AbortSignal): Promise<void> {
    const { clock } = this.#o
    const endMs = clock.now() + waitMs
    const isServed = (): boolean => this.leading || ![undefined, this.#o.node].includes(this.leaderNode())
    while (!isServed() && clock.now() < endMs && signal?.aborted !== true) await this.newsWithin(endMs - clock.now(), signal)
  }

  status(): Status {
    const { term, leader, commitIndex, appliedIndex, conf, role } = this.raft.status()
    const voters = conf.voters.length
    const reachable = conf.voters.filter((id) => this.#reachable().has(id)).length
    const node = this.store.view().node(this.#o.node)
    const leaderNode = this.leaderNode()
    return {
      cluster: this.#o.cluster,
      node: this.#o.node,
      name: node?.name ?? this.#o.node,
      role: 'manager',
      leading: role === 'leader' && !this.#isStopped,
      term,
      leader: leaderNode,
      leaderName: leaderNode === undefined ? undefined : (this.store.view().node(leaderNode)?.name ?? leaderNode),
      commitIndex,
      appliedIndex,
      quorum: { voters, reachable, mayLose: Math.max(0, reachable - (Math.floor(voters / 2) + 1)) },
      stale: leader === 0 || this.#isStopped,
      level: levelOf(this.store.view().cluster),
    }
  }

  #notLeader(): SkeinError<'ERR_SKEIN_NOT_LEADER'> {
    const leader = this.leaderNode()
    const address = leader === undefined ? undefined : this.managers().find(({ node }) => node === leader)?.address
    return new SkeinError('ERR_SKEIN_NOT_LEADER', `this manager does not lead; ask ${leader ?? 'again in a moment'}`, {
      leader,
      ...(address !== undefined && { address }),
    })
  }

  #quorumView(): QuorumView {
    const { node: leader, votersWanted } = this.#o
    return { leader, conf: this.raft.status().conf, reachable: this.#reachable(), votersWanted }
  }

  /** Voters that answer: on the leader those heard of late, elsewhere those with a live link. */
  #reachable(): ReadonlySet<number> {
    const { conf, quorum, role, id } = this.raft.status()
    if (role === 'leader') return new Set(quorum.answering)
    const answering = conf.voters.filter((voter) => {
      if (voter === id) return true
      const node = this.links.nodeOf(voter)
      return node !== undefined && this.#o.pool.link(node) !== undefined
    })
    return new Set(answering)
  }

  #roleChanged(role: string, term: number): void {
    if (role !== 'leader') {
      this.#endTerm()
      this.#leadership.lost()
      return
    }
    void this.#begin(term, this.#term.signal)
  }

  /** The first records are written before anything else is done; slow disks may take longer than one try. Never rejects. */
  async #begin(term: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        await this.#found()
        if (!signal.aborted) this.#leadership.gained(term)
        return
      } catch (error) {
        this.#o.logger.error({ error: messageOf(error) }, 'the first records could not be written')
        // Refused once, refused for ever: nobody may wait for a cluster that cannot begin.
        if (isSkeinError(error, 'ERR_SKEIN_INVALID_SPEC')) return this.#failed.resolve(error)
        await pause(this.#o.clock, foundAgainMs, signal)
      }
    }
  }

  #endTerm(): void {
    this.#term.abort()
    this.#term = new AbortController()
  }

  /** Writes the first records of a new cluster, once. */
  async #found(): Promise<void> {
    if (this.#founding === undefined || this.store.view().cluster !== undefined) return
    const { cluster } = this.#o
    await this.store.submit(foundingOps(cluster, this.#founding), { by: 'leader', requestId: `found-${cluster}` })
    this.#founding = undefined
  }

  #duties(term: number): readonly Duty[] {
    const { clock, random, logger, tickMs, electionTicks, votersWanted } = this.#o
    const dispatcher = new Dispatcher({
      store: this.store,
      clock,
      random,
      settings: () => this.#settings(),
      managers: () => this.managers(),
      membership: this.#o.membership,
      rows: this.#o.rows,
      openSecret: secretOpener(this.store, this.#o),
      dial: this.#o.dial,
      confirm: () => this.#confirm(term),
    })
    const reconciler = new Reconciler({
      view: () => this.store.view(),
      // A key says nothing of what is to run, and may be written a thousand times a second.
      onChange: (listener) =>
        this.store.onChange((changes) => {
          if (changes.length === 0 || changes.some(({ kind }) => kind !== 'kv')) listener()
        }),
      submit: (ops) => this.store.submit(ops, { by: 'leader' }),
      clock,
      silence: (node) => dispatcher.silentMs(node),
      caughtUp: () => this.store.barrier(),
      logger: (message) => logger.warn({}, message),
    })
    this.#dispatcher = dispatcher
    this.#reconciler = reconciler
    const roles = new RoleKeeper({
      clock,
      store: this.store,
      raft: this.raft,
      votes: votersWanted === undefined ? 'all' : 'chosen',
      log: (words, detail) => logger.debug(detail, words),
    })
    const electionMs = tickMs * electionTicks
    const voters =
      votersWanted === undefined ? [] : [new VoterKeeper({ clock, raft: this.raft, voters: votersWanted, electionMs })]
    return [
      { name: 'dispatcher', start: () => this.#startDispatcher(dispatcher), stop: () => dispatcher.stop() },
      { name: 'reconciler', start: () => this.#startReconciler(reconciler), stop: () => reconciler.stop() },
      roles,
      new LevelKeeper({ store: this.store, clock, logger }),
      new RootKeeper(this.store, this.#join, logger),
      new KeyringKeeper({ store: this.store, desk: this.#join, clock, logger }),
      new EphemeralKeeper({ store: this.store, clock, logger, silence: (node) => dispatcher.silentMs(node) }),
      ...voters,
      { name: 'notify', start: () => this.#notifyChange(), stop: async () => this.#notifyChange() },
    ]
  }

  /** Resolves when a majority has confirmed, since the call, that this manager leads in this term: a term has one leader. */
  async #confirm(term: number): Promise<void> {
    await this.raft.read()
    if (this.#leadership.term !== term) throw this.#notLeader()
  }

  #startDispatcher(dispatcher: Dispatcher): void {
    dispatcher.start()
    for (const { identity } of this.#o.pool.links) void this.#join.seen(identity)
    // Perhaps long ago: a refusal of then proves nothing now, and is looked for again.
    for (const node of this.#dead) dispatcher.linkDown(node, 'reset')
  }

  /** A planner that throws is a bug of ours: the peer stops, loudly, and another manager leads. */
  #startReconciler(reconciler: Reconciler): void {
    reconciler.start()
    void reconciler.ended.then((error) => {
      if (error !== undefined) this.#failed.resolve(error)
    })
  }

  #settings(): ClusterSettings {
    return this.store.view().cluster?.settings ?? defaultClusterSettings
  }

  #notifyLeader(leader: string | undefined, term: number): void {
    for (const listener of this.#leaderListeners) listener(leader, term)
  }

  #notifyChange(): void {
    this.#leaderlessSinceMs = this.leaderNode() === undefined ? (this.#leaderlessSinceMs ?? this.#o.clock.now()) : undefined
    this.#firstElection.look()
    this.#changed.resolve()
    this.#changed = deferred()
  }

  #departureWorld(): DepartureWorld {
    const { node, clock, random, logger, pool, membership, forward } = this.#o
    const { raft, links, store } = this
    return { node, clock, random, logger, pool, membership, forward, raft, links, store, leaderNode: () => this.leaderNode() }
  }

  #replaceWorld(): ReplaceWorld {
    const { clock, logger, pool, node: self } = this.#o
    return {
      store: this.store,
      clock,
      logger,
      term: () => this.term,
      isLinked: (node) => node === self || pool.link(node) !== undefined,
      checkRemovable: (node) => checkRemovable(node, this.#quorumView()),
    }
  }

  #controlWorld(): ControlWorld {
    const o = this.#o
    const manager = this
    return {
      clock: o.clock,
      store: this.store,
      leaderWaitMs: leaderWaitElections * o.electionTicks * o.tickMs,
      status: () => this.status(),
      leading: () => this.leading,
      term: () => this.term,
      isStopped: () => this.#isStopped,
      leaderNode: () => this.leaderNode(),
      get leader() {
        return manager.leaderNode()
      },
      leaderNews: (waitMs, signal) => this.newsWithin(waitMs, signal),
      linearizable: (deadlineMs) => this.raft.read({ deadlineMs }),
      forward: (node, verb, params, head) => o.forward(node, verb, params, head),
      forwardStream: (node, verb, params, signal) => o.forwardStream(node, verb, params, signal),
      invite: (role) => this.invite(role),
      rotateToken: (role, requestId) => this.#join.rotateToken(role, requestId),
      authority: () => this.#join.describe(),
      rotateRoot: (requestId) => this.#join.rotateRoot(requestId),
      sealSecret: (id, data) => sealSecret(id, data, o),
      openSecret: (secret) => openSecret(secret, o),
      checkRemovable: (node) => checkRemovable(node, this.#quorumView()),
      checkDemotable: (node) => checkDemotable(node, this.#quorumView()),
      placement: (task) => this.#placement(task),
      waitsFor: ({ handle }) => this.#reconciler?.waitsFor(handle),
      endpoints: (service) => o.endpoints(service),
      agentLogs: (node, task, request, signal) =>
        node === o.node ? o.localLogs(task, request, signal) : o.remoteLogs(node, task, request, signal),
      raftRole: (raftId) => {
        const { conf, leader } = this.raft.status()
        if (raftId === leader) return 'leader'
        if (conf.voters.includes(raftId)) return 'voter'
        return conf.learners.includes(raftId) ? 'learner' : undefined
      },
      load: (node) => o.load(node),
      pendingWhy: (task) => {
        const report = this.#reconciler?.why(task.handle)
        return report === undefined ? undefined : summaryOf(report)
      },
      current: isCurrent,
      slotEnd: (view, task) => {
        const end = isTerminal(task.observed) ? slotEnd(view, task.service, task.slot) : undefined
        return end?.task.handle === task.handle ? end.kind : undefined
      },
    }
  }

  #placement(task: TaskRecord): Why['placement'] {
    const report = this.#reconciler?.why(task.handle)
    if (report === undefined) return undefined
    return {
      evaluated: report.evaluated,
      reasons: report.reasons.map((reason) => ({ nodes: reason.nodes, reason: describeReason(reason) })),
    }
  }

  /** The join string for the next machine, with every manager's address. */
  invite(role: NodeRole): string {
    return joinStringFor(role, this.store.view(), this.managers(), this.#o)
  }
}
