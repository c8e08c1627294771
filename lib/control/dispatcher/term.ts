/**
 * Serves the workers' sessions during one leader term. It registers nodes, replies to their heartbeats, streams their task
 * assignments, and writes their status reports to the store. The assignments also carry the catalog: the routes and reachable
 * tasks that each node's proxy needs. A term cannot be restarted.
 */

import { isDeepStrictEqual } from 'node:util'
import { type Deferred, deferred } from '../../base/async/deferred.js'
import type { Clock } from '../../base/clock.js'
import { SkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { supports } from '../../model/capabilities.js'
import { isNodeRejected } from '../../model/cluster.js'
import type { TaskObservation } from '../../model/command.js'
import { legacyNodeText } from '../../model/legacy-text/nodes.js'
import { levelOf } from '../../model/level.js'
import { checkNodeDescription, descriptionAtLevel } from '../../model/nodes/check-node.js'
import type { NodeDescription } from '../../model/nodes/node.js'
import { changesHealth, isDelayed } from '../../model/spec/health.js'
import { canAdvance, isOtherTask, type TaskState, taskId } from '../../model/tasks/task.js'
import type { CatalogService } from '../../model/traffic/catalog.js'
import type { Evidence } from '../../overlay/transport/transport.js'
import type { Endpoints } from '../../protocol/contract/networks.js'
import {
  type Assignments,
  type BeatResponse,
  type ManagerAddress,
  type ObservationReport,
  reportedStates,
  type SessionHello,
  type SessionOpened,
  type TaskReport,
} from '../../protocol/contract/peers/session.js'
import type { GossipTableView, TaskStatusRow } from '../../protocol/contract/peers/worker-rows.js'
import { storedPartOf } from '../../protocol/contract/peers/worker-rows.js'
import type { Op } from '../../protocol/store/command.js'
import type { RecordChange, Store } from '../../protocol/store/index.js'
import { AssignmentFeed, type OpenSecret } from './assignments.js'
import { AwakeTime } from './awake-time.js'
import { BudgetSource } from './budget-source.js'
import { CatalogSource } from './catalog-source.js'
import { NodeContacts } from './contacts.js'
import type { DialResult } from './exit-probes.js'
import { beatPeriodMs, type HeartbeatSettings } from './heartbeat.js'
import { LateBoots } from './late-boots.js'
import { LeaderConfirmation } from './leader-confirmation.js'
import { type MembershipView, NodeWatch } from './node-watch.js'
import { RegistrationLimit, type RegistrationLimitOptions } from './registration-limit.js'
import { hasTroubledTasks, ReportWatermarks } from './report-watermarks.js'
import { RetentionSource } from './retention-source.js'
import { ReusedIds } from './reused-ids.js'
import { followRows } from './row-follower.js'
import { WorkerSessions } from './sessions.js'
import { StatusBatch } from './status-batch.js'

export interface DispatcherDeps {
  readonly store: Pick<Store, 'view' | 'onChange' | 'submit'> & Partial<Pick<Store, 'onWrite'>>
  readonly clock: Clock
  readonly random: Random
  /** The cluster's present settings. */
  settings(): HeartbeatSettings
  /** Where managers can be reached now. */
  managers(): readonly ManagerAddress[]
  /** Liveness according to SWIM. If omitted, only sessions and links provide evidence. */
  readonly membership?: MembershipView | undefined
  /** Connects to an address and disconnects. Never rejects. Without this function, broken links cannot be confirmed. */
  readonly dial?: ((address: string) => Promise<DialResult>) | undefined
  /** Resolves when a quorum has confirmed this leader after the call. If omitted, heartbeat replies carry no `ledAgoMs`. */
  readonly confirm?: (() => Promise<void>) | undefined
  /** The rate limit on worker registrations. */
  readonly admission?: RegistrationLimitOptions | undefined
  /** Decrypts the secrets that tasks need. If omitted, no secret can be delivered. */
  readonly openSecret?: OpenSecret | undefined
  /** Task states that workers gossip. If omitted, states arrive only through sessions. */
  readonly rows?: GossipTableView<TaskStatusRow> | undefined
  /** The leader's time. Default: the wall clock. */
  readonly time?: { now(): number } | undefined
  /** Called when a node has reported up to a time that a planner has requested. */
  readonly onReported?: (() => void) | undefined
  /** Watches the ports that nodes have chosen for their tasks, which go into the catalog. */
  readonly watchEndpoints?: Endpoints['watch'] | undefined
}

type NodeStatus = Extract<Op, { op: 'node.status' }>

interface Stream {
  readonly session: string
  readonly feed: AssignmentFeed
  woken: Deferred<void>
  /** Ids of the node's tasks that changed since the last message. */
  readonly changed: Set<string>
}

/** The deadline of the dispatcher's proposals. A proposal that misses it counts as failed and is retried. */
const proposeMs = 5_000
/** Descriptions are large; this many fit one command. */
const nodesPerProposal = 100

/** Changes of the catalog within this time reach the workers in one message. Every such message goes to every node. */
const catalogBatchMs = 25

const workerStates: ReadonlySet<TaskState> = new Set(reportedStates)

export class DispatcherTerm {
  /** For each node, the time up to which all failures of its tasks are in the store. Rollouts wait for it. */
  readonly watermarks: ReportWatermarks
  readonly #deps: DispatcherDeps
  readonly #sessions: WorkerSessions
  readonly #admission: RegistrationLimit
  readonly #streams = new Map<string, Stream>()
  readonly #nodes: StatusBatch<string, NodeStatus>
  readonly #tasks: StatusBatch<number, TaskObservation>
  readonly #watch: NodeWatch
  /** A clock that leaves out the stalls of this process. */
  readonly #awake: AwakeTime
  /** The nodes whose tasks this leader has recorded at a registration. */
  readonly #reported = new Set<string>()
  /** When each node was last replied to. A node that gets no replies stops some of its tasks by itself (self-fencing). */
  readonly #contacts: NodeContacts
  readonly #confirmation: LeaderConfirmation | undefined
  /**
   * By node, full descriptions with fields that could not be stored at feature level `level`. They are recorded once the level
   * rises.
   */
  readonly #deferredDescriptions = new Map<
    string,
    { readonly session: string; readonly description: NodeDescription; readonly level: number }
  >()
  readonly #ending = new AbortController()
  readonly #catalog = new CatalogSource((id) => this.#deps.openSecret?.(id))
  /** After a reboot of the whole cluster, records missing nodes as shut down instead of merely down. */
  readonly #lateBoots = new LateBoots()
  /** Each service's `availability.minRunning`, for drivers whose tasks another system may evict. */
  readonly #budgets = new BudgetSource()
  /** The stopped containers that nodes must keep for reuse. */
  readonly #retention = new RetentionSource()
  readonly #reusedIds = new ReusedIds()
  #cancelCatalog: (() => void) | undefined
  #followsPorts = false
  #cleanups: (() => void)[] = []
  #following: Promise<void> = Promise.resolve()

  constructor(deps: DispatcherDeps) {
    this.#deps = deps
    this.watermarks = new ReportWatermarks(this.#leaderMs(), () => deps.onReported?.())
    this.#sessions = new WorkerSessions(deps.random)
    this.#admission = new RegistrationLimit(deps.random, deps.admission)
    this.#awake = new AwakeTime(deps.clock)
    this.#contacts = new NodeContacts(this.#awake)
    this.#confirmation = deps.confirm && new LeaderConfirmation({ clock: deps.clock, confirm: deps.confirm })
    this.#nodes = new StatusBatch({
      clock: deps.clock,
      itemsMax: nodesPerProposal,
      merge: (was, next) => ({ ...was, ...next }),
      propose: (ops) => this.#submit(this.#lateBoots.withShutdowns(ops)),
    })
    this.#tasks = new StatusBatch({
      clock: deps.clock,
      merge: (was, next) => (canAdvance(was.state, next.state) || changesHealth(was, next) ? next : was),
      propose: (updates) => this.#submit([{ op: 'tasks.observe', updates }]),
    })
    this.#watch = new NodeWatch({
      clock: deps.clock,
      awake: this.#awake,
      sessions: this.#sessions,
      membership: deps.membership,
      dial: deps.dial,
      settings: () => deps.settings(),
      view: () => deps.store.view(),
      record: (id, state, message) => this.#nodes.add([[id, { op: 'node.status', id, state, message }]]),
      lost: (node) => this.#wake(node),
    })
  }

  /**
   * No node has registered with this leader yet. A ready node stays ready if membership reports it alive, and otherwise becomes
   * unknown until it registers. A leader change alone marks no node down.
   */
  begin(): void {
    const { store, clock, membership } = this.#deps
    const unheard: [string, NodeStatus][] = []
    for (const { id, state } of store.view().nodes()) {
      if (state === 'down') continue
      this.#sessions.expect(id, clock.now())
      this.#lateBoots.expect(id)
      if (state === 'ready' && membership?.member(id)?.state !== 'alive')
        unheard.push([id, { op: 'node.status', id, state: 'unknown', message: legacyNodeText['new-leader'] }])
    }
    this.#nodes.add(unheard).catch(() => {
      // The nodes then stay recorded as ready, but their silence is still detected.
    })
    this.#reusedIds.begin(store.view())
    this.#catalog.begin(store.view())
    this.#retention.begin(store.view())
    for (const { id, spec } of store.view().services()) this.#budgets.set(id, spec)
    void this.#followPorts()
    this.#cleanups.push(store.onChange((changes) => this.#changed(changes)))
    this.#followNamespaces()
    this.#followRoutedNetworks()
    this.#watch.begin()
    this.#confirmation?.begin(this.#deps.settings().heartbeatMs)
    this.#following = this.#followRows()
  }

  /** Closes every session. Resolves when all work of this term has finished. */
  async end(): Promise<void> {
    this.#ending.abort()
    for (const cleanup of this.#cleanups.splice(0)) cleanup()
    this.#cancelCatalog?.()
    this.#watch.end()
    this.#awake.stop()
    this.#confirmation?.end()
    for (const node of this.#streams.keys()) this.#wake(node)
    await Promise.all([this.#nodes.close(notLeading()), this.#tasks.close(notLeading()), this.#following])
  }

  async open(node: string, { description, address, reports, isShuttingDown }: SessionHello): Promise<SessionOpened> {
    await this.#rejectUnknownNode(node)
    const checked = checkNodeDescription(description)
    const { clock } = this.#deps
    const retryAfterMs = this.#admission.tryAdmit(clock.now(), node)
    if (retryAfterMs !== undefined) {
      // A registration attempt shows that the node is alive, so waiting for admission does not count as silence.
      this.#sessions.recordContact(node, clock.now())
      const message = `too many workers register at once; ask again in ${retryAfterMs} ms`
      throw new SkeinError('ERR_SKEIN_BUSY', message, { limit: 'sessions', retryAfterMs })
    }
    // Opening a session commits an entry, which confirms this leader. The reply therefore resets the node's self-fencing timer.
    this.#contacts.recordResponse(node)
    // Record the reports before marking the node ready. Otherwise tasks that ended during its absence would appear to be running.
    await this.#tasks.add(this.#updatesOf(node, reports).updates)
    this.#reported.add(node)
    const session = this.#sessions.register(node, clock.now())
    this.#watch.registered(node)
    this.#wake(node)
    const status: NodeStatus = {
      op: 'node.status',
      id: node,
      state: 'ready',
      message: legacyNodeText.ready,
      description: this.#recordable(node, session, checked),
      address,
    }
    try {
      await this.#nodes.add([[node, status]])
      const hasBooted = !isShuttingDown && this.#deps.store.view().node(node)?.shutdownAtMs !== undefined
      this.#lateBoots.registered(node, hasBooted)
      // Only once the node is ready. Otherwise the tasks that wait for its boot would move without their data.
      if (hasBooted) await this.#submit([{ op: 'node.shutdown', id: node, isShuttingDown: false }])
    } catch (error) {
      this.#sessions.withdraw(node, session, clock.now())
      throw error
    }
    const heartbeatMs = beatPeriodMs(this.#deps.settings(), this.#deps.random)
    this.watermarks.registered(node, this.#leaderMs(), heartbeatMs)
    if (hasTroubledTasks(this.#deps.store.view(), node)) this.watermarks.recordDriverTrouble(node, this.#leaderMs())
    return { session, heartbeatMs, managers: this.#deps.managers() }
  }

  /**
   * Strips the fields that the cluster's feature level does not support yet. Older managers would drop them, and their tables
   * would diverge.
   */
  #recordable(node: string, session: string, description: NodeDescription): NodeDescription {
    const level = levelOf(this.#deps.store.view().cluster)
    const known = descriptionAtLevel(description, level)
    if (isDeepStrictEqual(known, description)) this.#deferredDescriptions.delete(node)
    else this.#deferredDescriptions.set(node, { session, description, level })
    return known
  }

  #recordDeferredDescriptions(): void {
    const now = levelOf(this.#deps.store.view().cluster)
    for (const [id, { session, description: fullDescription, level }] of this.#deferredDescriptions) {
      if (now <= level) continue
      if (!this.#sessions.holds(id, session)) {
        this.#deferredDescriptions.delete(id)
        continue
      }
      const description = this.#recordable(id, session, fullDescription)
      // After a failure the node's next registration brings the fields. Until then the node rejects what it cannot run.
      this.#nodes
        .add([[id, { op: 'node.status', id, state: 'ready', message: legacyNodeText.ready, description }]])
        .catch(() => {})
    }
  }

  beat(node: string, session: string, agoMs = 0, observation?: ObservationReport): BeatResponse {
    this.#markAlive(node, session, agoMs)
    this.#contacts.recordResponse(node)
    this.#sendWithheldTasks(node, session)
    const usualMs = beatPeriodMs(this.#deps.settings(), this.#deps.random)
    // Asks the worker to list the tasks that it could not observe. Below feature level 8 the heartbeat may pass a manager that
    // refuses the field.
    const wantsObservation = supports(this.#deps.store.view().cluster, 'unobservedTasks')
    const heartbeatMs = this.watermarks.beat(node, this.#leaderMs(), usualMs, observation)
    // `fresh` makes the worker ping its drivers now, because a rollout is waiting for its report.
    const observe = this.watermarks.isAwaited(node) ? 'fresh' : 'recent'
    const ledAgoMs = this.#confirmation?.agoMs()
    return { heartbeatMs, ...(ledAgoMs !== undefined && { ledAgoMs }), ...(wantsObservation && { observe }) }
  }

  /**
   * Sends the tasks that were withheld because the worker might have older tasks with the same ids. A heartbeat after the full
   * task list shows that the worker has received that list.
   */
  #sendWithheldTasks(node: string, session: string): void {
    const stream = this.#streams.get(node)
    if (stream?.session !== session || !this.#reusedIds.clear(node)) return
    for (const task of this.#deps.store.view().tasksOfNode(node)) stream.changed.add(taskId(task))
    this.#wake(node)
  }

  catalogEntry(service: string): CatalogService | undefined {
    return this.#catalog.service(service)
  }

  /** Milliseconds during which no leader can have replied to the node. */
  silentMs(node: string): number {
    return this.#contacts.silentMs(node)
  }

  isUnreported(node: string): boolean {
    return !this.#reported.has(node)
  }

  /** If the agent opens a second stream for the session, the first stream ends. */
  async *assignments(node: string, session: string, signal: AbortSignal): AsyncGenerator<Assignments, void, void> {
    this.#requireSession(node, session)
    const isWithheld = (task: string): boolean => this.#reusedIds.isWithheld(node, task)
    const [budgets, retention] = [() => this.#budgets.all, this.#retention.reader(this.#deps.store.view(), node)]
    const feed = new AssignmentFeed(node, this.#deps.openSecret, this.#catalog.reader(), budgets, isWithheld, retention)
    const stream: Stream = { session, feed, woken: deferred(), changed: new Set() }
    this.#wake(node)
    this.#streams.set(node, stream)
    const onAbort = (): void => stream.woken.resolve()
    signal.addEventListener('abort', onAbort)
    try {
      yield feed.complete(this.#deps.store.view(), this.#deps.managers())
      while (!signal.aborted && this.#streams.get(node) === stream) {
        this.#requireSession(node, session)
        const message = feed.difference(this.#deps.store.view(), this.#deps.managers(), stream.changed)
        stream.changed.clear()
        if (message !== undefined) yield message
        else await stream.woken.promise
        stream.woken = deferred()
      }
    } finally {
      signal.removeEventListener('abort', onAbort)
      if (this.#streams.get(node) === stream) this.#streams.delete(node)
    }
  }

  async report(node: string, session: string, reports: readonly TaskReport[]): Promise<{ readonly forget: readonly string[] }> {
    // A node that has left may still report how its tasks ended. Such a report is not a sign of life.
    if (!this.#sessions.hasLeft(node, session)) this.#markAlive(node, session)
    const { updates, forget } = this.#updatesOf(node, reports)
    const settle = this.watermarks.reporting(node)
    try {
      await this.#tasks.add(updates)
    } catch (error) {
      settle('failed')
      throw error
    }
    settle('recorded')
    return { forget }
  }

  /** Splits a worker's reports into updates to record and ids of tasks that the worker must forget. */
  #updatesOf(
    node: string,
    reports: readonly TaskReport[],
  ): { readonly updates: readonly (readonly [number, TaskObservation])[]; readonly forget: readonly string[] } {
    const view = this.#deps.store.view()
    const forget: string[] = []
    const updates: [number, TaskObservation][] = []
    for (const report of reports) {
      const { id, state } = report
      if (!workerStates.has(state)) {
        throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `report of ${id}: a worker may not report the state ${state}`, {
          path: 'reports.state',
        })
      }
      const task = view.taskById(id)
      // After recovery from older state, a task id may have been reissued to another node. This worker must then stop its copy.
      if (task === undefined || task.node !== node) {
        forget.push(id)
        continue
      }
      // The worker replaces that task when it receives the assignment.
      if (isOtherTask(task, report) || this.#reusedIds.isWithheld(node, id)) continue
      const update = { task: task.handle, ...storedPartOf(report) }
      // Older managers would skip a change of health, and their tables would diverge.
      const capability = isDelayed(task) || isDelayed(update) ? 'delayedStarts' : 'containers'
      const isHealthChange = supports(view.cluster, capability) && changesHealth(task, update)
      if (canAdvance(task.observed, state) || isHealthChange) updates.push([task.handle, update])
    }
    return { updates, forget }
  }

  async leave(node: string, session: string, tasks?: 'keep'): Promise<void> {
    this.#requireSession(node, session)
    this.#sessions.leave(node, session)
    this.#wake(node)
    try {
      await this.#nodes.add([
        [
          node,
          {
            op: 'node.status',
            id: node,
            state: 'down',
            message: legacyNodeText[tasks === 'keep' ? 'stopped-keeping-tasks' : 'stopped'],
          },
        ],
      ])
    } catch (error) {
      // The node is still recorded as up, so let the usual silence detection mark it down.
      this.#sessions.expect(node, this.#deps.clock.now())
      this.#watch.soon()
      throw error
    }
  }

  linkDown(node: string, evidence: Evidence): void {
    this.#watch.linkDown(node, evidence)
  }

  linkUp(node: string): void {
    this.#watch.linkUp(node)
  }

  async #submit(ops: readonly Op[]): Promise<void> {
    await this.#deps.store.submit(ops, { by: 'leader', deadlineMs: proposeMs, signal: this.#ending.signal })
  }

  async #followRows(): Promise<void> {
    const { rows, clock, store } = this.#deps
    if (rows === undefined) return
    const record = (updates: readonly TaskObservation[]): Promise<void> =>
      this.#tasks.add(updates.map((update) => [update.task, update] as const))
    const isDoubtful = (node: string, task: string): boolean => this.#reusedIds.isDoubtful(node, task)
    await followRows({ rows, clock, view: () => store.view(), record, isDoubtful }, this.#ending.signal)
  }

  /** Workers delete the logs of a removed namespace, and follow its `blockMetadata`. */
  #followNamespaces(): void {
    const { store } = this.#deps
    if (store.onWrite === undefined) return
    let known = [...store.view().namespaces()]
    const compare = (): void => {
      const removed = known.filter(({ id, name }) => store.view().namespace(name)?.id !== id).map(({ id }) => id)
      known = [...store.view().namespaces()]
      for (const { feed, woken } of removed.length > 0 ? this.#streams.values() : []) {
        feed.removedNamespaces.push(...removed)
        woken.resolve()
      }
      if (this.#catalog.readNamespaces(store.view())) this.#sendCatalogSoon()
    }
    this.#cleanups.push(store.onWrite(['namespace'], compare))
  }

  #followRoutedNetworks(): void {
    const { store } = this.#deps
    if (store.onWrite === undefined) return
    const isInUse = (): boolean => store.view().hasRoutedNetworks || store.view().routedNodes().length > 0
    let wasInUse = isInUse()
    const refresh = (): void => {
      if (!wasInUse && !isInUse()) return
      wasInUse = isInUse()
      for (const { feed } of this.#streams.values()) feed.isRoutedPlanStale = true
      this.#sendCatalogSoon()
    }
    this.#cleanups.push(store.onWrite(['network', 'node', 'routedNode', 'routedBlock'], refresh))
  }

  #changed(changes: readonly RecordChange[]): void {
    if (this.#deferredDescriptions.size > 0) this.#recordDeferredDescriptions()
    const touched = new Set<string>()
    for (const change of changes) {
      if (change.kind === 'task') {
        const task = change.type === 'set' ? change.object : change.was
        if (task.node === undefined) continue
        touched.add(task.node)
        this.#streams.get(task.node)?.changed.add(taskId(task))
      }
      if (change.kind === 'service' && this.#budgets.apply(change)) for (const node of this.#streams.keys()) touched.add(node)
      if (change.kind !== 'node') continue
      this.#nodeChanged(change)
      // Wake all streams only if the manager list may have changed. Doing so for each joining worker would take quadratic time.
      if (concernsManagers(change)) for (const node of this.#streams.keys()) touched.add(node)
    }
    if (this.#retention.apply(this.#deps.store.view(), changes)) this.#sendCatalogSoon()
    for (const node of touched) this.#wake(node)
    if (this.#catalog.apply(this.#deps.store.view(), changes)) this.#sendCatalogSoon()
  }

  /** Begins with the catalog's first entry, so that a cluster without ports does not pay for the watch. */
  async #followPorts(): Promise<void> {
    if (this.#followsPorts || this.#catalog.isEmpty) return
    this.#followsPorts = true
    const { signal } = this.#ending
    for await (const changes of this.#deps.watchEndpoints?.({ signal }) ?? [])
      for (const { next } of changes) if (next && !signal.aborted && this.#catalog.setPorts(next)) this.#sendCatalogSoon()
  }

  #sendCatalogSoon(): void {
    void this.#followPorts()
    this.#cancelCatalog ??= this.#deps.clock.after(catalogBatchMs, () => {
      this.#cancelCatalog = undefined
      for (const node of this.#streams.keys()) this.#wake(node)
    })
  }

  #nodeChanged(change: Extract<RecordChange, { kind: 'node' }>): void {
    if (change.type === 'removed') {
      this.#sessions.forget(change.was.id)
      this.watermarks.forget(change.was.id)
    } else if (change.was === undefined) {
      this.#sessions.expect(change.object.id, this.#deps.clock.now())
      this.#watch.soon()
    }
  }

  #leaderMs(): number {
    return this.#deps.time?.now() ?? this.#deps.clock.wallMs()
  }

  #wake(node: string): void {
    this.#streams.get(node)?.woken.resolve()
  }

  #markAlive(node: string, session: string, agoMs = 0): void {
    if (this.#ending.signal.aborted) throw notLeading()
    if (!this.#sessions.beat(node, session, this.#deps.clock.now() - agoMs)) throw sessionInvalid(node)
    this.#watch.recordContact(node)
  }

  #requireSession(node: string, session: string): void {
    if (this.#ending.signal.aborted) throw notLeading()
    if (!this.#sessions.holds(node, session)) throw sessionInvalid(node)
  }

  /** Rejects a node that has no record. The error stops the peer, so it must not rest on stale tables. */
  async #rejectUnknownNode(node: string): Promise<void> {
    if (this.#ending.signal.aborted) throw notLeading()
    const { store, confirm } = this.#deps
    if (store.view().node(node) !== undefined) return
    // A leader that was deposed without noticing lacks the records of nodes that have joined since.
    await confirm?.().catch(() => {
      throw notLeading()
    })
    const view = store.view()
    if (view.node(node) !== undefined) return
    if (view.cluster !== undefined && isNodeRejected(view.cluster, node)) {
      throw new SkeinError('ERR_SKEIN_REMOVED', `node ${node} was removed; start it with an empty directory to join again`, {
        node,
      })
    }
    const message = `node ${node}: this cluster has no record of it; start it with an empty directory and a join string`
    throw new SkeinError('ERR_SKEIN_NOT_FOUND', message, { kind: 'node', ref: node })
  }
}

function concernsManagers(change: Extract<RecordChange, { kind: 'node' }>): boolean {
  const next = change.type === 'set' ? change.object : undefined
  if (change.was?.role !== 'manager' && next?.role !== 'manager') return false
  return change.was?.role !== next?.role || change.was?.address !== next?.address
}

export function notLeading(): SkeinError<'ERR_SKEIN_NOT_LEADER'> {
  return new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is not the leader; ask the others', { leader: undefined })
}

function sessionInvalid(node: string): SkeinError<'ERR_SKEIN_SESSION_INVALID'> {
  return new SkeinError('ERR_SKEIN_SESSION_INVALID', `node ${node}: the session is unknown or has expired; register again`, {
    node,
  })
}
