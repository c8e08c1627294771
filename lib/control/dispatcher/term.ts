/**
 * Serves the workers' sessions during one leader term. It registers nodes, replies to their heartbeats, and writes their status
 * reports to the store. `./assignment-streams` sends them their tasks. A term cannot be restarted.
 */

import { SkeinError } from '../../base/errors.js'
import type { Random } from '../../base/random.js'
import { isNodeRejected } from '../../model/cluster.js'
import type { TaskObservation } from '../../model/command.js'
import { legacyNodeText } from '../../model/legacy-text/nodes.js'
import { checkNodeDescription } from '../../model/nodes/check-node.js'
import { changesHealth } from '../../model/spec/health.js'
import { canAdvance } from '../../model/tasks/task.js'
import type { CatalogService } from '../../model/traffic/catalog.js'
import type { Evidence } from '../../overlay/transport/transport.js'
import type {
  Assignments,
  BeatResponse,
  ObservationReport,
  SessionHello,
  SessionOpened,
  TaskReport,
} from '../../protocol/contract/peers/session.js'
import type { GossipTableView, TaskStatusRow } from '../../protocol/contract/peers/worker-rows.js'
import type { Op } from '../../protocol/store/command.js'
import type { Store } from '../../protocol/store/store.js'
import type { RecordChange } from '../../protocol/store/watch/changes.js'
import { AssignmentStreams, type StreamDeps } from './assignment-streams.js'
import { AwakeTime } from './awake-time.js'
import { NodeContacts } from './contacts.js'
import { DeferredDescriptions } from './deferred-descriptions.js'
import type { DialResult } from './exit-probes.js'
import { beatPeriodMs, type HeartbeatSettings } from './heartbeat.js'
import { LateBoots } from './late-boots.js'
import { LeaderConfirmation } from './leader-confirmation.js'
import { type MembershipView, NodeWatch } from './node-watch.js'
import { RegistrationLimit, type RegistrationLimitOptions } from './registration-limit.js'
import { ReportWatermarks } from './report-watermarks.js'
import { followRows } from './row-follower.js'
import { WorkerSessions } from './sessions.js'
import { StatusBatch } from './status-batch.js'
import { updatesOf } from './task-reports.js'

export interface DispatcherDeps extends StreamDeps {
  readonly store: Pick<Store, 'view' | 'onChange' | 'submit'> & Partial<Pick<Store, 'onWrite'>>
  readonly random: Random
  /** The cluster's present settings. */
  settings(): HeartbeatSettings
  /** Liveness according to SWIM. If omitted, only sessions and links provide evidence. */
  readonly membership?: MembershipView | undefined
  /** Connects to an address and disconnects. Never rejects. Without this function, broken links cannot be confirmed. */
  readonly dial?: ((address: string) => Promise<DialResult>) | undefined
  /** Resolves when a quorum has confirmed this leader after the call. If omitted, heartbeat replies carry no `ledAgoMs`. */
  readonly confirm?: (() => Promise<void>) | undefined
  /** The rate limit on worker registrations. */
  readonly admission?: RegistrationLimitOptions | undefined
  /** Task states that workers gossip. If omitted, states arrive only through sessions. */
  readonly rows?: GossipTableView<TaskStatusRow> | undefined
  /** The leader's time. Default: the wall clock. */
  readonly time?: { now(): number } | undefined
  /** Called when a node has reported up to a time that a planner has requested. */
  readonly onReported?: (() => void) | undefined
}

type NodeStatus = Extract<Op, { op: 'node.status' }>

/** The deadline of the dispatcher's proposals. A proposal that misses it counts as failed and is retried. */
const proposeMs = 5_000
/** Descriptions are large; this many fit one command. */
const nodesPerProposal = 100

export class DispatcherTerm {
  /** For each node, the time up to which all failures of its tasks are in the store. Rollouts wait for it. */
  readonly watermarks: ReportWatermarks
  readonly #deps: DispatcherDeps
  readonly #sessions: WorkerSessions
  readonly #admission: RegistrationLimit
  readonly #streams: AssignmentStreams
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
  readonly #descriptions: DeferredDescriptions
  readonly #ending = new AbortController()
  /** After a reboot of the whole cluster, records missing nodes as shut down instead of merely down. */
  readonly #lateBoots = new LateBoots()
  #unsubscribe: (() => void) | undefined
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
    this.#streams = new AssignmentStreams(deps, this.#ending.signal)
    this.#descriptions = new DeferredDescriptions(deps.store, this.#sessions, (status) => this.#nodes.add([[status.id, status]]))
    this.#watch = new NodeWatch({
      clock: deps.clock,
      awake: this.#awake,
      sessions: this.#sessions,
      membership: deps.membership,
      dial: deps.dial,
      settings: () => deps.settings(),
      view: () => deps.store.view(),
      record: (id, state, message) => this.#nodes.add([[id, { op: 'node.status', id, state, message }]]),
      lost: (node) => this.#streams.wake(node),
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
    this.#streams.begin()
    this.#unsubscribe = store.onChange((changes) => this.#changed(changes))
    this.#watch.begin()
    this.#confirmation?.begin(this.#deps.settings().heartbeatMs)
    this.#following = this.#followRows()
  }

  /** Closes every session. Resolves when all work of this term has finished. */
  async end(): Promise<void> {
    this.#ending.abort()
    this.#unsubscribe?.()
    this.#streams.end()
    this.#watch.end()
    this.#awake.stop()
    this.#confirmation?.end()
    this.#streams.wakeAll()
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
    await this.#tasks.add(updatesOf(this.#deps.store.view(), node, reports).updates)
    this.#reported.add(node)
    const session = this.#sessions.register(node, clock.now())
    this.#watch.registered(node)
    this.#streams.wake(node)
    const status: NodeStatus = {
      op: 'node.status',
      id: node,
      state: 'ready',
      message: legacyNodeText.ready,
      description: this.#descriptions.recordable(node, session, checked),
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
    return { session, heartbeatMs, managers: this.#deps.managers() }
  }

  beat(node: string, session: string, agoMs = 0, observation?: ObservationReport): BeatResponse {
    this.#markAlive(node, session, agoMs)
    this.#contacts.recordResponse(node)
    const usualMs = beatPeriodMs(this.#deps.settings(), this.#deps.random)
    const heartbeatMs = this.watermarks.beat(node, this.#leaderMs(), usualMs, observation)
    // Asks the worker to list the tasks that it could not observe. `fresh` makes it ping its drivers now, because a rollout is
    // waiting for its report.
    const observe = this.watermarks.isAwaited(node) ? 'fresh' : 'recent'
    const ledAgoMs = this.#confirmation?.agoMs()
    return { heartbeatMs, ...(ledAgoMs !== undefined && { ledAgoMs }), observe }
  }

  catalogEntry(service: string): CatalogService | undefined {
    return this.#streams.catalog.service(service)
  }

  /** Milliseconds during which no leader can have replied to the node. */
  silentMs(node: string): number {
    return this.#contacts.silentMs(node)
  }

  isUnreported(node: string): boolean {
    return !this.#reported.has(node)
  }

  assignments(node: string, session: string, signal: AbortSignal): AsyncGenerator<Assignments, void, void> {
    return this.#streams.open(node, session, signal, () => this.#requireSession(node, session))
  }

  async report(node: string, session: string, reports: readonly TaskReport[]): Promise<{ readonly forget: readonly string[] }> {
    // A node that has left may still report how its tasks ended. Such a report is not a sign of life.
    if (!this.#sessions.hasLeft(node, session)) this.#markAlive(node, session)
    const { updates, forget } = updatesOf(this.#deps.store.view(), node, reports)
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

  async leave(node: string, session: string, tasks?: 'keep'): Promise<void> {
    this.#requireSession(node, session)
    this.#sessions.leave(node, session)
    this.#streams.wake(node)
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
    await followRows({ rows, clock, view: () => store.view(), record }, this.#ending.signal)
  }

  #changed(changes: readonly RecordChange[]): void {
    this.#descriptions.recordIfLevelRose()
    for (const change of changes) if (change.kind === 'node') this.#nodeChanged(change)
    this.#streams.apply(changes)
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

export function notLeading(): SkeinError<'ERR_SKEIN_NOT_LEADER'> {
  return new SkeinError('ERR_SKEIN_NOT_LEADER', 'this manager is not the leader; ask the others', { leader: undefined })
}

function sessionInvalid(node: string): SkeinError<'ERR_SKEIN_SESSION_INVALID'> {
  return new SkeinError('ERR_SKEIN_SESSION_INVALID', `node ${node}: the session is unknown or has expired; register again`, {
    node,
  })
}
