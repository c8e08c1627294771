/**
 * The high-level API of the standalone Raft library. It wraps `RaftRunner`, which replicates plain bytes, and adds typed
 * commands, exactly-once retries, checked membership changes, and an optional autopilot that promotes learners and removes dead
 * voters.
 */

import { types } from 'node:util'
import type { Clock } from '../base/clock.js'
import { SkeinError, unexpectedOption } from '../base/errors.js'
import type { AnySnapshot } from '../base/machines/snapshot-chunks.js'
import type { Random } from '../base/random.js'
import { systemClock, systemRandom } from '../base/system.js'
import { AppCode } from './app-code.js'
import {
  Autopilot,
  type AutopilotOptions,
  type AutopilotPlan,
  type AutopilotStep,
  resolveAutopilotOptions,
} from './autopilot/index.js'
import type { ConfState, RaftId } from './core/index.js'
import { isRaftId, type MemberAction, planMember } from './members.js'
import {
  type ProposeOptions,
  type RaftEvent,
  RaftRunner,
  type RaftRunnerMetrics,
  type RaftRunnerOptions,
  type RaftRunnerStatus,
  type WaitOptions,
} from './runner/index.js'
import { resolveRunnerOptions } from './runner/options.js'
import { notLeader } from './runner/requests/rejections.js'
import { checkRequestOptions } from './runner/requests/request-options.js'
import { encodeRequest, type StateMachine, TypedMachine } from './typed-machine.js'

/** The options that `Raft.open` passes to its runner unchanged. */
type Inherited = Omit<RaftRunnerOptions, 'bootstrap' | 'stateMachine' | 'clock' | 'random'>

/** What `Raft.open` needs: an identity, a transport and a state machine. */
export interface RaftPeerOptions<C, R> extends Inherited {
  /** Receives the committed commands. It must be empty, and serve no other member. */
  readonly stateMachine: StateMachine<C, R, AnySnapshot>
  /**
   * Raft ids of the initial voters, including this peer. Give each of them the same list. Ignored once a log exists. A peer
   * without this option waits to be added.
   */
  readonly bootstrap?: readonly RaftId[] | undefined
  /** Maintains the desired number of live voters while this peer leads. Use the same value on every peer. Default: off. */
  readonly autopilot?: AutopilotOptions | undefined
  /** The source of time and timers, for tests. Default: the process's clock. */
  readonly clock?: Clock | undefined
  /** The source of randomness for election timeouts, for tests. Default: the process's own. */
  readonly random?: Random | undefined
}

/** The runner's status, and what the autopilot will do next. */
export interface RaftPeerStatus extends RaftRunnerStatus {
  /** What the autopilot would do next and what it waits for; undefined when it is off, or on a peer that does not lead. */
  readonly autopilot: AutopilotPlan | undefined
}

/** How long `Raft.apply` waits, and the id that makes it safe to repeat. */
export type ApplyOptions = ProposeOptions

/** How fresh the state must be for a read, and how long to wait for that. */
export interface ReadOptions extends WaitOptions {
  /**
   * `linearizable` (default) reflects every write acknowledged before the call.
   *
   * `lease` gives the same guarantee without a heartbeat round on a leader that holds a lease (option `leaseReads`). It assumes
   * that clock rates differ by at most 10%, and that at least one clock keeps running while a machine sleeps.
   *
   * `stale` reads this peer's current state immediately.
   */
  readonly consistency?: 'linearizable' | 'lease' | 'stale' | undefined
}

/**
 * A replicated state machine: one peer of a raft group, with the caller's commands, machine and transport.
 *
 * When `apply` resolves, the command is durable on a majority and applied here. On other peers, leader-only methods reject with
 * ERR_SKEIN_NOT_LEADER. Its `detail.leader` is the leader's raft id as a decimal string.
 * @see Ongaro 2014 §4 (members), §6 (clients)
 */
export class Raft<C, R> implements AsyncDisposable {
  readonly #id: RaftId
  readonly #runner: RaftRunner
  readonly #app: AppCode<C, R>
  readonly #clock: Clock
  /** The election timeout. A peer that is unresponsive for this long counts as unreachable. */
  readonly #electionMs: number
  readonly #autopilot: Autopilot | undefined
  #members: ReadonlySet<RaftId>
  /** Every id ever removed from the group. Stored in snapshots. */
  readonly #removedIds: Set<RaftId>

  private constructor(
    runner: RaftRunner,
    machine: TypedMachine<R>,
    app: AppCode<C, R>,
    options: RaftPeerOptions<C, R>,
    clock: Clock,
  ) {
    this.#id = options.id
    this.#runner = runner
    this.#removedIds = machine.removed
    this.#app = app
    this.#clock = clock
    this.#electionMs = electionMsOf(options)
    this.#autopilot = options.autopilot && this.#makeAutopilot(options.autopilot)
    this.#members = membersOf(runner.status().conf)
    runner.observe((event) => event.type === 'conf' && this.#recordRemoved(event.conf))
    void runner.ended.then((error) => app.reportEnd(error))
  }

  /**
   * Opens the log and snapshots, and restores the state machine from the newest snapshot. Nothing is sent before `start`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_IN_USE,
   *   ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
   * @example
   * import { Raft, type RaftTransport, type StateMachine } from 'skein/raft'
   *
   * declare const transport: RaftTransport // sends frames to the other peers, which pass them to `raft.receive`
   * declare const stateMachine: StateMachine<string, number>
   *
   * const raft = await Raft.open({ id: 1, clusterId: 'mine', bootstrap: [1, 2, 3], dir: 'raft-1', transport, stateMachine })
   * raft.start()
   * raft.observe((event) => event.type === 'role' && console.log(`the leader is ${event.leader}`))
   */
  static async open<C, R>(options: RaftPeerOptions<C, R>): Promise<Raft<C, R>> {
    const { id, stateMachine, bootstrap, autopilot, clock = systemClock, random = systemRandom } = options
    if (!isRaftId(id)) throw unexpectedOption('id', id, 'a whole number from 1 to 281474976710655')
    const app = new AppCode(stateMachine, { id, clusterId: options.clusterId, dir: options.dir, clock })
    if (autopilot !== undefined) resolveAutopilotOptions(autopilot, electionMsOf(options)) // validate before opening files
    const machine = new TypedMachine(app)
    const runnerOptions = {
      ...options,
      stateMachine: machine,
      deduplicates: true,
      marksNewMembers: true,
      transport: app.transport(options.transport),
      bootstrap: bootstrap === undefined ? undefined : firstVoters(id, bootstrap),
      clock,
      random,
    }
    const runner = await RaftRunner.openResolved(resolveRunnerOptions(runnerOptions, 'Raft.open', ['autopilot']))
    return new Raft(runner, machine, app, options, clock)
  }

  /** This peer's raft id. */
  get id(): RaftId {
    return this.#id
  }

  /** Never rejects. Resolves to undefined after stop(), to the error if this peer failed by itself. */
  get ended(): Promise<unknown> {
    return this.#runner.ended
  }

  /** Starts participating in the group. After a restart the machine is up to date once `barrier` resolves. */
  start(): void {
    this.#runner.start()
    this.#autopilot?.start()
  }

  /** Finishes the current write and closes the log. Pending proposals reject with an unknown outcome. Idempotent. */
  async stop(): Promise<void> {
    await Promise.all([this.#autopilot?.stop(), this.#app.awaitStop(this.#runner.stop())])
  }

  /** Calls `stop`, so that `await using` closes the peer. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** Delivers a frame from another peer. Your transport calls this for each frame that it receives, and may then reuse the buffer. */
  receive(from: RaftId, frame: Uint8Array): void {
    this.#runner.receive(from, frame)
  }

  /**
   * For the transport: a piece of a snapshot from another peer; resolves with the response that goes back to it.
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION, ERR_SKEIN_BUSY, ERR_SKEIN_STOPPED
   */
  receiveSnapshotPiece(from: RaftId, piece: Uint8Array): Promise<Uint8Array> {
    return this.#runner.receiveSnapshotPiece(from, types.isUint8Array(piece) ? Buffer.from(piece) : piece)
  }

  /**
   * Reports that your transport cannot reach a peer. Pass `dead` if connections are refused, which means that its process has
   * exited.
   */
  reportUnreachable(id: RaftId, evidence: 'lost' | 'dead' = 'lost'): void {
    this.#runner.reportUnreachable(id, evidence)
  }

  /**
   * Proposes a command; resolves with what the machine's `apply` returned here.
   * @param o.requestId Makes retries exactly-once, on any peer, while the last 10,000 of them are remembered; the result must then be plain data.
   * @param o.deadlineMs Milliseconds from now, default five election timeouts. Past it the outcome is unknown, not failed.
   * @throws {SkeinError} definitely not proposed: ERR_SKEIN_NOT_LEADER, ERR_SKEIN_BUSY, ERR_SKEIN_TOO_LARGE, ERR_SKEIN_ABORTED,
   *   ERR_SKEIN_STOPPED, ERR_SKEIN_STORAGE, ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_MACHINE_FAILED (the codec);
   *   may have happened: ERR_SKEIN_OUTCOME_UNKNOWN; or what `codec.encode` throws
   * @see Ongaro 2014 §6.3
   * @example
   * import type { Raft } from 'skein/raft'
   *
   * declare const raft: Raft<string, number>
   *
   * const result = await raft.apply('increment', { requestId: 'order-7', deadlineMs: 5_000 })
   */
  async apply(command: C, o: ApplyOptions = {}): Promise<R> {
    checkRequestOptions('Raft.apply', o, ['requestId'], { requestId: 'a retry applies the command again' })
    const { requestId, deadlineMs, signal } = o
    if (requestId !== undefined && typeof requestId !== 'string') throw unexpectedOption('requestId', requestId, 'a text')
    try {
      return await this.#runner.propose<R>(encodeRequest(this.#app.encode(command), requestId), { requestId, deadlineMs, signal })
    } catch (error) {
      throw this.#app.explain(error)
    }
  }

  /**
   * Reads from the state machine. Works on any peer.
   * @param look Called once, synchronously, when the machine may be read.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_NO_QUORUM, ERR_SKEIN_BUSY, ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED,
   * ERR_SKEIN_STORAGE, ERR_SKEIN_REMOVED (this member was removed), or what `look` throws
   * @see Ongaro 2014 §6.4, §6.4.1
   * @example
   * import type { Raft } from 'skein/raft'
   *
   * declare const raft: Raft<string, number>
   *
   * declare const state: { total: number } // what your state machine's apply changes
   *
   * console.log(await raft.read(() => state.total))
   */
  async read<T>(look: () => T, o: ReadOptions = {}): Promise<T> {
    const wait = waitOf('read', o, ['consistency'])
    const { consistency = 'linearizable' } = o
    if (consistency !== 'linearizable' && consistency !== 'lease' && consistency !== 'stale') {
      throw unexpectedOption('consistency', consistency, 'linearizable, lease or stale')
    }
    if (consistency === 'lease') return await this.#asMember(() => this.#runner.readByLease(look, wait))
    if (consistency === 'linearizable') await this.#asMember(() => this.#runner.read(wait))
    return look()
  }

  /**
   * Resolves once everything committed before the call is applied here.
   * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_BUSY, ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED, ERR_SKEIN_STORAGE,
   * ERR_SKEIN_REMOVED
   */
  barrier(o?: WaitOptions): Promise<void> {
    const wait = waitOf('barrier', o)
    return this.#asMember(() => this.#runner.read(wait))
  }

  /**
   * Resolves if this peer leads and a majority has confirmed so since the call.
   * @throws {SkeinError} ERR_SKEIN_NOT_LEADER, and those of `barrier`
   */
  async verifyLeader(o?: WaitOptions): Promise<void> {
    const wait = waitOf('verifyLeader', o)
    const term = this.#leadingTerm()
    await this.#runner.read(wait)
    // A leader that steps down never leads again in that term, so an unchanged term proves continuous leadership.
    if (this.#leadingTerm() !== term) {
      const { id, leader } = this.#runner.status()
      throw notLeader({ id, lead: leader })
    }
  }

  /**
   * Adds a voter, or promotes a learner, and resolves with the new configuration. A new voter counts towards the quorum before it
   * has the log, so prefer `addLearner` followed by `promote`.
   * @throws {SkeinError} ERR_SKEIN_CONF_CHANGE (another change is in progress, the learner has not caught up, or the reachable
   * voters would lose their majority), ERR_SKEIN_REMOVED (the id is a former member, which may have forgotten its votes),
   * ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_NO_QUORUM, and those of `apply`
   */
  addVoter(id: RaftId, o?: WaitOptions): Promise<ConfState> {
    return this.#change('addVoter', id, o)
  }

  /**
   * Adds a learner: a member that replicates the log but does not vote. Resolves with the new configuration.
   * @throws {SkeinError} ERR_SKEIN_NOT_LEADER, ERR_SKEIN_CONF_CHANGE (such as another change in progress), ERR_SKEIN_REMOVED (the
   *   id is a former member), ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_NO_QUORUM, ERR_SKEIN_OUTCOME_UNKNOWN, ERR_SKEIN_BUSY,
   *   ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED, ERR_SKEIN_STORAGE
   * @example
   * import type { Raft } from 'skein/raft'
   *
   * declare const raft: Raft<string, number>
   *
   * const { learners } = await raft.addLearner(4)
   * // Later, once member 4 has caught up:
   * await raft.promote(4)
   */
  addLearner(id: RaftId, o?: WaitOptions): Promise<ConfState> {
    return this.#change('addLearner', id, o)
  }

  /**
   * Makes a learner a voter, if it is reachable and has caught up.
   * @throws {SkeinError} those of `addVoter`, ERR_SKEIN_NOT_FOUND
   */
  promote(id: RaftId, o?: WaitOptions): Promise<ConfState> {
    return this.#change('promote', id, o)
  }

  /**
   * Makes a voter a learner, if a majority of the other voters is reachable.
   * @throws {SkeinError} those of `addVoter`, ERR_SKEIN_NOT_FOUND
   */
  demote(id: RaftId, o?: WaitOptions): Promise<ConfState> {
    return this.#change('demote', id, o)
  }

  /**
   * Removes a member permanently, if a majority of the other voters is reachable. Does nothing for a former member.
   * @throws {SkeinError} those of `addVoter`, ERR_SKEIN_NOT_FOUND (it never was a member)
   */
  remove(id: RaftId, o?: WaitOptions): Promise<ConfState> {
    return this.#change('remove', id, o)
  }

  /**
   * Transfers leadership to `to`, by default the most up-to-date voter. Resolves once that voter is known to lead.
   * @throws {SkeinError} ERR_SKEIN_NOT_LEADER, ERR_SKEIN_PRECONDITION (no such voter), ERR_SKEIN_TIMEOUT (after two election
   * timeouts)
   * @see Ongaro 2014 §3.10
   */
  async transferLeadership(to?: RaftId): Promise<void> {
    this.#leadingTerm()
    await this.#runner.transferLeadership(to ?? this.#successor())
  }

  /**
   * Snapshots the applied state. Resolves with the snapshot's index once it is durable and the log can be compacted.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION (nothing is applied yet), ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED, or what the
   * machine throws
   */
  snapshot(): Promise<number> {
    return this.#runner.snapshot()
  }

  /** This peer's role, term, indexes and members. */
  status(): RaftPeerStatus {
    return { ...this.#runner.status(), autopilot: this.#autopilot && structuredClone(this.#autopilot.plan) }
  }

  /** The counters and summaries that docs/reference/metrics.md describes. */
  metrics(): RaftRunnerMetrics {
    return this.#runner.metrics()
  }

  /**
   * Reports leadership and membership events in order. Returns an unsubscribe function. A listener that throws stops this peer.
   */
  observe(listener: (event: RaftEvent) => void): () => void {
    return this.#runner.observe((event) => this.#app.orStop('a listener of observe', () => listener(event)))
  }

  async #change(action: MemberAction, id: RaftId, o: WaitOptions | undefined): Promise<ConfState> {
    const wait = waitOf(action, o)
    if (!isRaftId(id)) throw unexpectedOption('id', id, 'a raft id from 1 to 2^48 - 1')
    // Ensure that a majority is reachable and that this peer's view of current and former members is up to date.
    await this.verifyLeader(wait)
    if (action.startsWith('add') && this.#removedIds.has(id)) throw removedMemberError(id)
    const { conf, progress } = this.#runner.status()
    if (action === 'remove' && this.#removedIds.has(id)) return conf
    const change = planMember(action, id, { self: this.id, conf, progress, reachable: (voters) => this.#reachable(voters) })
    if (change === undefined) return conf
    // See `marksNewMembers`.
    return await this.#runner.changeConf({ v1: !membersOf(conf).has(id), changes: [change] }, wait)
  }

  /** No leader responds to a removed member, so its read would wait for the deadline, and then blame the quorum. */
  async #asMember<T>(read: () => Promise<T>): Promise<T> {
    if (this.#removedIds.has(this.#id)) throw removedMemberError(this.#id)
    return await read()
  }

  #makeAutopilot(options: AutopilotOptions): Autopilot {
    return new Autopilot({
      clock: this.#clock,
      options: resolveAutopilotOptions(options, this.#electionMs),
      observeAsLeader: () => {
        const { id: self, role, term, conf, commitIndex, progress } = this.#runner.status()
        const heardAtMs = (id: RaftId): number | undefined => this.#runner.heardAtMs(id)
        return role === 'leader' ? { self, term, conf, commitIndex, progress, heardAtMs } : undefined
      },
      carryOut: async ({ act, id }: AutopilotStep) => void (await this.#change(act, id, undefined)),
    })
  }

  #recordRemoved(conf: ConfState): void {
    const members = membersOf(conf)
    for (const id of this.#members) if (!members.has(id)) this.#removedIds.add(id)
    this.#members = members
  }

  #reachable(voters: readonly RaftId[]): number {
    return voters.filter((id) => this.#runner.hears(id)).length
  }

  /** The other voter with the most of the log. Those that have responded recently come first. */
  #successor(): RaftId {
    const { conf, progress } = this.#runner.status()
    const others = conf.voters.filter((id) => id !== this.id)
    const matchOf = (id: RaftId) => (this.#runner.hears(id) ? (progress.get(id)?.match ?? 0) : -1)
    const [first, ...rest] = others
    if (first === undefined) {
      throw new SkeinError('ERR_SKEIN_PRECONDITION', 'there is no other voter to hand leadership to; add one first', {
        what: 'transferLeadership',
        reason: 'not-applicable',
      })
    }
    return rest.reduce((best, id) => (matchOf(id) > matchOf(best) ? id : best), first)
  }

  #leadingTerm(): number {
    const status = this.#runner.status()
    if (status.role !== 'leader') throw notLeader({ id: status.id, lead: status.leader })
    return status.term
  }
}

/** Checks a method's options, and returns only those that the runner takes, which would otherwise warn under its own name. */
function waitOf(method: string, o: ReadOptions | undefined, own: readonly (keyof ReadOptions)[] = []): WaitOptions {
  checkRequestOptions(`Raft.${method}`, o, own)
  return { deadlineMs: o?.deadlineMs, signal: o?.signal }
}

function electionMsOf({ tickMs = 100, electionTicks = 10 }: Pick<RaftRunnerOptions, 'tickMs' | 'electionTicks'>): number {
  return tickMs * electionTicks
}

function membersOf({ voters, votersOutgoing, learners, learnersNext }: ConfState): ReadonlySet<RaftId> {
  return new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext])
}

function removedMemberError(id: RaftId): SkeinError<'ERR_SKEIN_REMOVED'> {
  const message = `raft id ${id} was removed: a peer that comes back may have forgotten its votes; start it with an empty directory and a new id`
  return new SkeinError('ERR_SKEIN_REMOVED', message, { node: String(id) })
}

function firstVoters(id: RaftId, ids: readonly RaftId[]): ConfState {
  const isList = Array.isArray(ids) && ids.every(isRaftId) && new Set(ids).size === ids.length
  if (!isList || !ids.includes(id))
    throw unexpectedOption('bootstrap', ids, `a list of raft ids, each once, with this peer's id ${id} in it`)
  return { voters: [...ids], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
}
