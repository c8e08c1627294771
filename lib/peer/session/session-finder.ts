/**
 * Runs on every node, and connects its agent to the leader. The agent runs the node's tasks. Its session is the registration over
 * which it receives them and sends heartbeats and task reports.
 */

import type { Clock } from '../../base/clock.js'
import { isSkeinError, SkeinError } from '../../base/errors.js'
import { pause } from '../../base/pause.js'
import type { Random } from '../../base/random.js'
import { sha256Hex } from '../../base/values/sha256.js'
import { isRejectionOf } from '../../control/client/connection/call-managers.js'
import type { Manager } from '../../control/manager/manager.js'
import type { LinkPool } from '../../overlay/transport/index.js'
import { type AssignmentPiece, joinPieces } from '../../protocol/contract/peers/assignment-pieces.js'
import type {
  Assignments,
  BeatResponse,
  ManagerAddress,
  ObservationReport,
  SessionApi,
  SessionHello,
  SessionOpened,
  TaskReport,
} from '../../protocol/contract/peers/session.js'
import { SessionRebalancer } from './rebalance.js'

type KnownManager = Pick<Manager, 'leading' | 'term' | 'sessions' | 'leaderWithin' | 'leaderNode' | 'managers' | 'raft'>

export interface SessionFinderDeps {
  readonly node: string
  readonly pool: Pick<LinkPool, 'call' | 'stream' | 'keep' | 'release' | 'link' | 'observe' | 'suspect'>
  readonly clock: Clock
  readonly random: Random
  /** Undefined on a worker, and on a manager that has not yet seen a leader. */
  manager(): KnownManager | undefined
  /** The last known managers. */
  managers(): readonly ManagerAddress[]
}

export interface FoundSession {
  readonly api: SessionApi
  /** Aborts when this route to the leader is lost. */
  readonly closed: AbortSignal
}

/** A manager that does not respond within this time is skipped. */
const callMs = 5_000
/**
 * How long a manager holds a session request while no leader is known. An election normally ends well within this time, so agents
 * need not guess when to retry.
 */
export const leaderWaitMs = 1_000
/** Workers that lost the same manager spread their reconnects over this time. */
const switchWithinMs = 100
/** Standby links are spread over this time, because handshakes are a manager's largest cost. */
const standbyWithinMs = 1_000

/** How long the old link is kept after a move, so that calls in flight can finish. */
const lingerMs = 10_000

/** A session's route to the leader. The manager may change while the session stays open. */
interface SessionRoute {
  manager: ManagerAddress
  /** True if this peer is a manager that reaches the leader only through another manager. */
  isDetour: boolean
  isOpen: boolean
  /** Aborts when the session moves to another manager. */
  moved: AbortController
  /** Aborts when the route is lost. */
  readonly closed: AbortController
}

/**
 * Finds the agent's route to the leader.
 *
 * A manager connects to the leader directly. While it knows no leader, it goes through any linked manager.
 *
 * A worker can use any manager, since all of them relay sessions; hashing the ids spreads the workers. It keeps a standby link,
 * so that it can fail over without dialling. That link goes to the leader, which thus reaches every worker, or to the next
 * manager if the session is already on the leader.
 *
 * In both cases `rebalance.ts` later restores the preferred route.
 */
export class SessionFinder {
  readonly #deps: SessionFinderDeps
  /** The cluster refused this node for good. */
  #rejection: SkeinError | undefined
  /** The manager of the current or most recent session. */
  #session: ManagerAddress | undefined
  #standby: ManagerAddress | undefined
  /** The leader, as reported when the last session opened. */
  #leader: string | undefined
  /** Managers tried since a session last opened. */
  readonly #tried = new Set<string>()
  /** Calls of the present session that wait for a response. */
  #calls = { unanswered: 0 }
  #cancelStandby: (() => void) | undefined
  #rebalancer: SessionRebalancer | undefined
  /** The current session's route. */
  #route: SessionRoute | undefined
  /** How often an open session has moved to its preferred manager. */
  moves = 0
  /** Releases the link that the session used before its last move. */
  #releaseOldLink: (() => void) | undefined

  /** Whether an open session goes through a manager other than its preferred one. A manager prefers the leader. */
  get isAway(): boolean {
    const way = this.#route
    if (way?.isDetour !== true) return this.#rebalancer?.isAway === true
    return way.isOpen && !way.closed.signal.aborted && this.#preferred()?.node !== way.manager.node
  }

  constructor(deps: SessionFinderDeps) {
    this.#deps = deps
  }

  /** @throws {SkeinError} ERR_SKEIN_UNREACHABLE (no manager is known), ERR_SKEIN_NOT_LEADER, ERR_SKEIN_REMOVED */
  async connect(signal: AbortSignal): Promise<FoundSession> {
    if (this.#rejection !== undefined) throw this.#rejection
    const manager = this.#deps.manager()
    if (manager !== undefined) this.#releaseWorkerLinks()
    if (manager?.leading) return { api: localSession(manager), closed: manager.term }
    if (manager === undefined) await this.#spread(signal)
    const leader = manager && (await this.#leaderOf(manager, signal))
    const wasUnanswered = this.#calls.unanswered > 0
    const target = leader ?? this.#nextManager(manager === undefined ? this.#rankedManagers() : this.#linked())
    if (leader === undefined) this.#keepSessionLink(target)
    // The fault that cut off one manager may affect all of them, so the next link may be stuck too.
    if (wasUnanswered) this.#deps.pool.suspect(target.node)
    const isDetour = manager !== undefined && leader === undefined
    const way: SessionRoute = {
      manager: target,
      isDetour,
      isOpen: false,
      moved: new AbortController(),
      closed: new AbortController(),
    }
    this.#route = way
    return { api: this.#remoteSession(way), closed: this.#closedWith(way, signal) }
  }

  /** Adds jitter, so that workers do not all reconnect at once. */
  async #spread(signal: AbortSignal): Promise<void> {
    const { clock, random } = this.#deps
    if (this.#session !== undefined) await pause(clock, random() * switchWithinMs, signal)
  }

  /** Picks among untried managers, preferring linked ones, in rendezvous order. */
  #nextManager(candidates: readonly ManagerAddress[]): ManagerAddress {
    const { pool } = this.#deps
    // The last manager left calls unanswered although its link may be up. Try another first.
    if (this.#session !== undefined && this.#calls.unanswered > 0) this.#tried.add(this.#session.node)
    if (candidates.every(({ node }) => this.#tried.has(node))) this.#tried.clear()
    const untried = candidates.filter(({ node }) => !this.#tried.has(node))
    const next = untried.find(({ node }) => pool.link(node) !== undefined) ?? untried[0]
    if (next === undefined) throw new SkeinError('ERR_SKEIN_UNREACHABLE', 'no manager is known', { address: 'none' })
    this.#tried.add(next.node)
    return next
  }

  /**
   * All managers in this worker's order of preference. With rendezvous hashing, adding or removing a manager moves only that
   * manager's share of the workers.
   */
  #rankedManagers(): readonly ManagerAddress[] {
    const { node, managers } = this.#deps
    return managers()
      .filter((manager) => manager.node !== node) // this node is listed while it is being promoted
      .map((manager) => ({ manager, weight: sha256Hex(`${node} ${manager.node}`) }))
      .sort((a, b) => (a.weight < b.weight ? -1 : 1))
      .map(({ manager }) => manager)
  }

  /** Managers that may reach a leader that this one does not. */
  #linked(): readonly ManagerAddress[] {
    return this.#rankedManagers().filter(({ node }) => this.#deps.pool.link(node) !== undefined)
  }

  /** Undefined if no leader is known here but another manager may reach one. @throws {SkeinError} ERR_SKEIN_NOT_LEADER */
  async #leaderOf(manager: KnownManager, signal: AbortSignal): Promise<ManagerAddress | undefined> {
    const leader = await manager.leaderWithin(leaderWaitMs, signal)
    // Either this node was just elected and is not serving yet, or no other manager is linked.
    if (leader === this.#deps.node || (leader === undefined && this.#linked().length === 0)) {
      throw new SkeinError('ERR_SKEIN_NOT_LEADER', 'no leader is known yet', { leader: undefined })
    }
    return leader === undefined ? undefined : addressOf(manager, leader)
  }

  /** The preferred manager: for a worker the first in rendezvous order, for a manager the leader. */
  #preferred(): ManagerAddress | undefined {
    const manager = this.#deps.manager()
    if (manager === undefined) return this.#rankedManagers()[0]
    const leader = manager.leaderNode()
    return leader === undefined || leader === this.#deps.node ? undefined : addressOf(manager, leader)
  }

  /**
   * Keeps the session's link open. A manager's link to the leader does not need this, because managers always stay linked to each
   * other.
   */
  #keepSessionLink(next: ManagerAddress): void {
    const { pool } = this.#deps
    const before = this.#session
    this.#session = next
    // Keep before releasing: both may be the same link.
    pool.keep(next.node, next.address, 'session')
    if (before !== undefined && before.node !== next.node) pool.release(before.node, 'session')
  }

  /** Releases the links held as a worker. A manager's mesh already reaches all managers. */
  #releaseWorkerLinks(): void {
    const { pool } = this.#deps
    this.#cancelStandby?.()
    if (this.#session !== undefined) pool.release(this.#session.node, 'session')
    if (this.#standby !== undefined) pool.release(this.#standby.node, 'standby')
    this.#session = undefined
    this.#standby = undefined
  }

  /** Schedules the standby link and starts rebalancing for a newly opened session. */
  #opened(way: SessionRoute, { session, leader }: SessionOpened): void {
    this.#tried.clear()
    this.#leader = leader
    way.isOpen = true
    // If the route closed before the response arrived, nothing would cancel the timers started below.
    if (way.closed.signal.aborted || (this.#deps.manager() !== undefined && !way.isDetour)) return
    this.#planStandby()
    const { clock, random, pool } = this.#deps
    this.#rebalancer?.stop()
    this.#rebalancer = new SessionRebalancer({
      clock,
      random,
      pool,
      preferred: () => this.#preferred(),
      through: () => way.manager.node,
      isKnownAt: async (manager) => {
        try {
          await this.#beat(manager, session)
          return true
        } catch {
          // On any error the session stays on its current route.
          return false
        }
      },
      move: (to) => this.#move(way, to),
    })
    this.#rebalancer.start()
  }

  /** Call when the manager list may have changed: the standby node may no longer be a manager. */
  onManagersChanged(): void {
    if (this.#route?.isOpen && !this.#route.closed.signal.aborted) this.#planStandby()
  }

  #planStandby(): void {
    const { clock, random, manager } = this.#deps
    if (manager() !== undefined) return // a manager is already linked to all other managers
    const inLine = this.#rankedManagers().filter(({ node }) => node !== this.#session?.node)
    const next = inLine.find(({ node }) => node === this.#leader) ?? inLine[0]
    this.#cancelStandby?.()
    // The first standby link needs no jitter: workers start one by one, but lose a manager all at once.
    const delayMs = this.#standby === undefined ? 0 : random() * standbyWithinMs
    if (next?.node === this.#standby?.node && next?.address === this.#standby?.address) return
    this.#cancelStandby = clock.after(delayMs, () => {
      const { pool } = this.#deps
      const before = this.#standby
      this.#standby = next
      if (next !== undefined) pool.keep(next.node, next.address, 'standby')
      if (before !== undefined && before.node !== next?.node) pool.release(before.node, 'standby')
    })
  }

  /** Moves the open session to an already linked manager. The assignment stream restarts there. */
  #move(way: SessionRoute, to: ManagerAddress): void {
    const { clock, pool } = this.#deps
    const { manager: before, moved } = way
    this.#releaseOldLink?.()
    pool.keep(to.node, to.address, 'session')
    this.#session = to
    way.manager = to
    way.isDetour = false
    this.moves++
    way.moved = new AbortController()
    moved.abort()
    const cancel = clock.after(lingerMs, () => this.#releaseOldLink?.())
    this.#releaseOldLink = () => {
      cancel()
      this.#releaseOldLink = undefined
      if (this.#session?.node !== before.node) pool.release(before.node, 'session')
    }
    this.#planStandby()
  }

  /**
   * Returns a signal that aborts when the route ends: its link goes down, a leader change makes it outdated, or `signal` aborts.
   */
  #closedWith(way: SessionRoute, signal: AbortSignal): AbortSignal {
    const { closed } = way
    const undo: (() => void)[] = []
    const end = (): void => {
      for (const action of undo.splice(0)) action()
      this.#cancelStandby?.()
      this.#rebalancer?.stop()
      this.#releaseOldLink?.()
      signal.removeEventListener('abort', end)
      closed.abort()
    }
    undo.push(
      this.#deps.pool.observe((event) => {
        const { node } = way.manager
        // 'missed' is a failed dial. End the route, so that the agent tries another manager.
        if (event.type === 'missed' && event.node === node && isRejectionOf(this.#deps.node, event.error))
          this.#rejection = event.error
        if ((event.type === 'down' || event.type === 'missed') && event.node === node) end()
      }),
    )
    const manager = this.#deps.manager()
    if (manager !== undefined) {
      undo.push(
        manager.raft.observe(() => {
          if (isRouteOutdated(way, manager.leaderNode(), this.#deps.node)) end()
        }),
      )
    }
    signal.addEventListener('abort', end, { once: true })
    if (signal.aborted) end()
    return closed.signal
  }

  async #call(manager: string, method: string, params: unknown): Promise<unknown> {
    return await this.#deps.pool.call(manager, method, params, { deadlineMs: callMs })
  }

  /** Heartbeats use their own channel, so that large messages cannot make this node appear unresponsive. */
  async #beat(manager: string, session: string, observation?: ObservationReport): Promise<unknown> {
    const params = { session, ...(observation && { observation }) }
    return await this.#deps.pool.call(manager, 'session.beat', params, { deadlineMs: callMs, channel: 'session' })
  }

  #remoteSession(way: SessionRoute): SessionApi {
    const calls = { unanswered: 0 }
    this.#calls = calls
    const counted = async (work: Promise<unknown>): Promise<unknown> => {
      calls.unanswered++
      try {
        return await work
      } finally {
        calls.unanswered--
      }
    }
    const call = (method: string, params: unknown): Promise<unknown> => counted(this.#call(way.manager.node, method, params))
    return {
      open: async (_node: string, hello: SessionHello) => {
        try {
          const opened = (await call('session.open', hello)) as SessionOpened
          this.#opened(way, opened)
          return opened
        } catch (error) {
          // Retry the same manager if its link was just replaced, or if the leader is limiting registrations. Another manager
          // would need a new link and would ask the same leader.
          const isBack = isSkeinError(error, 'ERR_SKEIN_LINK_LOST') && this.#deps.pool.link(way.manager.node) !== undefined
          if (isBack || isSkeinError(error, 'ERR_SKEIN_BUSY')) this.#tried.delete(way.manager.node)
          throw error
        }
      },
      beat: async (_node, session, _agoMs, observation) =>
        (await counted(this.#beat(way.manager.node, session, observation))) as BeatResponse,
      assignments: (_node, session, signal) => this.#assignments(way, session, signal),
      report: async (_node, session, reports: readonly TaskReport[]) =>
        (await call('session.report', { session, reports })) as { forget: readonly string[] },
      leave: async (_node, session, tasks) => void (await call('session.leave', { session, ...(tasks && { tasks }) })),
    }
  }

  /** Continues the stream across moves. Each new route begins with the complete assignment. */
  async *#assignments(way: SessionRoute, session: string, signal: AbortSignal): AsyncGenerator<Assignments, void, void> {
    for (;;) {
      const { manager, moved } = way
      const leg = AbortSignal.any([signal, moved.signal])
      try {
        // Without `takesPieces`, a manager of 0.10.0 sends each assignment as one message.
        const params = { session, takesPieces: true }
        const pieces = this.#deps.pool.stream(manager.node, 'session.assignments', params, { signal: leg })
        yield* joinPieces(pieces as AsyncIterable<AssignmentPiece>)
        if (way.moved === moved) return
      } catch (error) {
        if (way.moved === moved) throw error
      }
    }
  }
}

/**
 * Whether a leader change ends the route of a manager's session. An open detour survives a flapping leader; `SessionRebalancer` moves it
 * once the link to the leader is stable.
 */
function isRouteOutdated({ manager, isDetour, isOpen }: SessionRoute, leader: string | undefined, self: string): boolean {
  if (!isDetour) return leader !== manager.node
  return leader === self || (!isOpen && leader !== undefined && leader !== manager.node)
}

function addressOf(manager: KnownManager, node: string): ManagerAddress {
  return manager.managers().find((each) => each.node === node) ?? { node, address: '' }
}

/** The leader's own agent calls the current term's dispatcher directly. */
function localSession(manager: Pick<Manager, 'sessions'>): SessionApi {
  return {
    open: async (node, hello) => await manager.sessions().open(node, hello),
    beat: async (...args) => await manager.sessions().beat(...args),
    assignments: (node, session, signal) => manager.sessions().assignments(node, session, signal),
    report: async (node, session, reports) => await manager.sessions().report(node, session, reports),
    leave: async (node, session, tasks) => await manager.sessions().leave(node, session, tasks),
  }
}
