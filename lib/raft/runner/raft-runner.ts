/**
 * The public API of one member of a Raft group. Raft keeps the same log of commands on several machines, which is how managers
 * agree on the cluster's state, as in Docker Swarm. This class opens the log, checks and submits the caller's requests, and
 * reports status. `raft-loop` does the writing, sending and applying.
 */

import createDebug from 'debug'
import { SkeinBug } from '../../base/assert.js'
import type { ConfChange, ConfState, RaftId, ReadWitness } from '../core/index.js'
import { RaftDisk, type Repair, type WalContents } from '../wal/index.js'
import { alignMachine, beginLog } from './disk/bootstrap.js'
import { waitForTakeover } from './elections/takeover.js'
import { metricsOf, type RaftRunnerMetrics } from './metrics.js'
import { type RaftRunnerOptions, type ResolvedRunnerOptions, resolveRunnerOptions } from './options.js'
import { RaftLoop } from './raft-loop.js'
import type { ConfirmOptions, ProposeOptions, WaitOptions } from './requests/proposals.js'
import { notAVoter, notLeader, raftStoppedError } from './requests/rejections.js'
import { checkRequestOptions } from './requests/request-options.js'
import { type RaftEvent, roleOf } from './role-events.js'
import { type QuorumStatus, type RaftRunnerStatus, runnerStatusOf } from './status.js'

const debug = createDebug('skein:raft')

/**
 * Runs one raft peer: stores its log, exchanges messages and applies committed commands.
 * @advanced Use `Raft`. Use this for a state machine that works on bytes or has its own storage.
 * @see Ongaro 2014 §3, §5, §6.4, §10.2.1 (the leader's disk write runs beside replication)
 */
export class RaftRunner implements AsyncDisposable {
  readonly #loop: RaftLoop
  /** The torn, unacknowledged write that was truncated from the log at startup, if any. */
  readonly repaired: Repair | undefined
  #stopped: Promise<void> | undefined

  private constructor(options: ResolvedRunnerOptions, disk: RaftDisk, contents: WalContents, repaired: Repair | undefined) {
    this.repaired = repaired
    this.#loop = new RaftLoop(options, disk, contents)
  }

  /**
   * Opens log and snapshots and brings the state machine in line with them. Nothing is sent or ticks before `start`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
   */
  static async open(options: RaftRunnerOptions): Promise<RaftRunner> {
    return await RaftRunner.openResolved(resolveRunnerOptions(options))
  }

  /** @internal */
  static async openResolved(resolved: ResolvedRunnerOptions): Promise<RaftRunner> {
    const { id, clusterId, dir, files, segmentBytes, bootstrap, stateMachine, clock } = resolved
    const { disk, contents: found, repaired } = await RaftDisk.open({ dir, clusterId, nodeId: id, files, segmentBytes })
    try {
      const contents = await beginLog(disk, found, bootstrap)
      await alignMachine(stateMachine, { dir, contents, disk }, clock)
      if (repaired !== undefined) debug('%d: repaired %o', id, repaired)
      return new RaftRunner(resolved, disk, contents, repaired)
    } catch (error) {
      await disk.close()
      throw error
    }
  }

  /** Never rejects. Resolves to undefined after stop(), to the error if the runner failed by itself. */
  get ended(): Promise<unknown> {
    return this.#loop.ended
  }

  /** Starts ticking, handling messages and applying committed entries. */
  start(): void {
    this.#loop.start()
  }

  /** Waits for the current write, rejects pending proposals with an unknown outcome and closes the log. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#loop.shutDown()
    return this.#stopped
  }

  /** Calls `stop`, so that `await using` closes the runner. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /**
   * Proposes a command; resolves with what the state machine's `apply` returned on this peer.
   * @param data At least one byte; not to be changed afterwards.
   * @throws {SkeinError} definitely not proposed: ERR_SKEIN_NOT_LEADER (`detail.leader`: raft id to ask, in digits), ERR_SKEIN_BUSY,
   *   ERR_SKEIN_TOO_LARGE, ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED, ERR_SKEIN_STORAGE; may have happened: ERR_SKEIN_OUTCOME_UNKNOWN
   * @see Ongaro 2014 §6.3: why a retry with the same `requestId` is safe, if the state machine remembers it
   */
  propose<R>(data: Uint8Array, o: ProposeOptions = {}): Promise<R> {
    checkRequestOptions('RaftRunner.propose', o, ['requestId'])
    return this.#propose(() => this.#loop.proposer.command(data, o)) as Promise<R>
  }

  /** Like `propose`. The small entries of `more` enter the log together with `data`, and the result is that of the last. @internal */
  proposeRun<R>(data: Uint8Array, more: readonly Uint8Array[], o: ProposeOptions): Promise<R> {
    return this.#propose(() => this.#loop.proposer.command(data, o, more), 1 + more.length) as Promise<R>
  }

  /**
   * Changes the members; resolves with the configuration in force once the change is applied here. A change of several
   * members passes through a joint configuration, which the leader leaves by itself.
   * @throws {SkeinError} as `propose`, and ERR_SKEIN_CONF_CHANGE: the change is illegal or another one is under way
   */
  async changeConf(change: ConfChange, o: WaitOptions = {}): Promise<ConfState> {
    checkRequestOptions('RaftRunner.changeConf', o)
    return (await this.#propose(() => this.#loop.proposer.put(() => this.#loop.node.proposeConfChange(change), o))) as ConfState
  }

  /**
   * Resolves once everything that was committed before the call, by whichever leader, is applied on this peer: what it
   * reads from its state machine then is linearizable. Any member may ask.
   * @param deadlineMs Milliseconds from now. Default: three election timeouts.
   * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_BUSY, ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED, ERR_SKEIN_STORAGE
   * @see Ongaro 2014 §6.4
   */
  async read(o: ConfirmOptions = {}): Promise<void> {
    checkRequestOptions('RaftRunner.read', o, ['isUrgent'])
    this.#loop.requireRunning()
    await this.#loop.reader.confirmed(o)
  }

  /**
   * Calls `look` in the same turn in which the leader's lease is verified. Without a valid lease, calls `look` after `read`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (without `leaseReads`), those of `read`, or what `look` throws
   * @see Ongaro 2014 §6.4.1
   */
  async readByLease<T>(look: () => T, o: WaitOptions = {}): Promise<T> {
    checkRequestOptions('RaftRunner.readByLease', o)
    this.#loop.requireRunning()
    return await this.#loop.reader.readByLease(look, o)
  }

  /** Like `read`, for a follower that can ask the leader instead. False if it is behind, or the read fails. @internal */
  async readUnlessBehind(deadlineMs: number): Promise<boolean> {
    try {
      this.#loop.requireRunning()
      await this.#loop.reader.confirmedSoon(deadlineMs)
      return true
    } catch {
      return false
    }
  }

  /** What this member adds to a read that it passes to the leader. Call it after the read has begun. @internal */
  witness(): ReadWitness {
    return { id: this.#loop.options.id, term: this.#loop.node.basicStatus().term }
  }

  /** True if a read that came with this witness is linearizable now, without `read`. @internal */
  isConfirmedBy(witness: ReadWitness): boolean {
    return this.#loop.isRunning && this.#loop.reader.isConfirmedBy(witness)
  }

  /** An alias of `read`. */
  barrier(o?: WaitOptions): Promise<void> {
    checkRequestOptions('RaftRunner.barrier', o)
    return this.read({ deadlineMs: o?.deadlineMs, signal: o?.signal })
  }

  /** Starts an election at once, if this peer is eligible. */
  campaign(): void {
    this.#loop.requireRunning()
    this.#loop.guard(() => this.#loop.node.campaign())
    this.#loop.wake()
  }

  /**
   * Hands leadership over; resolves once `to` is known to lead. Proposals are refused meanwhile.
   * @throws {SkeinError} ERR_SKEIN_NOT_LEADER, ERR_SKEIN_PRECONDITION (`to` is not a voter), ERR_SKEIN_TIMEOUT (after two election timeouts)
   */
  async transferLeadership(to: RaftId): Promise<void> {
    this.#loop.requireRunning()
    const status = this.#loop.node.basicStatus()
    if (status.raftState !== 'StateLeader') throw notLeader(status)
    if (to === status.id) return
    if (!this.#loop.applier.conf.voters.includes(to)) throw notAVoter(to)
    const done = waitForTakeover({
      to,
      timeoutMs: this.#loop.electionMs * 2,
      clock: this.#loop.options.clock,
      observe: (listener) => this.observe(listener),
      over: this.ended.then((cause) => Promise.reject(raftStoppedError(cause))),
    })
    // An idle member sleeps through ticks, so return to the normal rate first.
    this.#loop.idlePace.busy()
    this.#loop.guard(() => this.#loop.node.transferLeader(to))
    this.#loop.wake()
    return done
  }

  /**
   * Takes a snapshot of what is applied now; resolves with its index once it is durable and the log refers to it.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION (nothing is applied yet), ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED, or what the machine throws
   */
  async snapshot(): Promise<number> {
    this.#loop.requireRunning()
    const taken = this.#loop.snapshotter.request()
    this.#loop.wake()
    return taken
  }

  /** Takes a copy of a frame from another peer. Malformed or foreign ones are dropped and counted. */
  receive(from: RaftId, frame: Uint8Array): void {
    this.receiveWithoutCopy(from, this.#loop.inbox.copy(from, frame))
  }

  /** Like `receive`, for a caller that will not modify the frame. @internal */
  receiveWithoutCopy(from: RaftId, frame: Uint8Array): void {
    this.#loop.receive(from, frame)
  }

  /**
   * Receives a chunk of a snapshot from the leader; resolves with the response, which the transport takes back to the sender.
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION, ERR_SKEIN_BUSY, ERR_SKEIN_STOPPED
   */
  async receiveSnapshotPiece(from: RaftId, piece: Uint8Array): Promise<Uint8Array> {
    this.#loop.requireRunning()
    this.#loop.contacts.recordContact(from, this.#loop.options.clock.now())
    return await this.#loop.incoming.receive(from, piece)
  }

  /** Reports a lost peer. Pass `dead` if it refuses connections: if it was the leader, an election then begins at once. */
  reportUnreachable(id: RaftId, evidence: 'lost' | 'dead' = 'lost'): void {
    this.#loop.reportUnreachable(id, evidence)
  }

  /** Whether this member sent a message within the last election timeout, counted in ticks. Always true for this peer. */
  hears(id: RaftId): boolean {
    return id === this.#loop.options.id || this.#loop.contacts.isHeard(id, this.#loop.options.electionTicks)
  }

  /** When this member's last message arrived, on this peer's clock; undefined if none has. */
  heardAtMs(id: RaftId): number | undefined {
    return this.#loop.contacts.heardAtMs(id)
  }

  /** The role and leader from `status`. Cheap enough to call for every message. */
  leadership(): Pick<RaftRunnerStatus, 'role' | 'leader'> {
    const status = this.#loop.node.basicStatus()
    return { role: roleOf(status), leader: status.lead }
  }

  /** The `quorum` of `status`, without the cost of the rest. */
  quorum(): QuorumStatus {
    return this.#loop.quorum()
  }

  /** When the log's unfinished write began. Undefined while there is none. @internal */
  get writingSinceMs(): number | undefined {
    return this.#loop.appender.writingSinceMs
  }

  /** This peer's role, term, indexes and members. */
  status(): RaftRunnerStatus {
    const transfers = [...this.#loop.outgoing.transfers, ...this.#loop.incoming.transfers]
    const { failure } = this.#loop.snapshotter
    return {
      ...runnerStatusOf(this.#loop.node, this.#loop.applier, this.quorum(), transfers),
      ...(failure !== undefined && { snapshotFailure: failure }),
    }
  }

  /**
   * Reports leadership and membership events in order, and returns an unsubscribe function. This peer is reported as leader only
   * after applying an entry of its own term. A listener that throws stops the runner.
   */
  observe(listener: (event: RaftEvent) => void): () => void {
    return this.#loop.events.observe(listener)
  }

  /** The counters and summaries that docs/reference/metrics.md describes. */
  metrics(): RaftRunnerMetrics {
    return metricsOf({
      node: this.#loop.node,
      nowMs: this.#loop.options.clock.now(),
      isStopped: this.#stopped !== undefined,
      applier: this.#loop.applier,
      appender: this.#loop.appender,
      contacts: this.#loop.contacts,
      roundTrips: this.#loop.roundTrips,
      disk: this.#loop.disk,
      ticker: this.#loop.ticker,
      proposals: this.#loop.proposals,
      reader: this.#loop.reader,
      outbox: this.#loop.outbox,
      outgoing: this.#loop.outgoing,
      inbox: this.#loop.inbox,
      snapshotter: this.#loop.snapshotter,
      counts: this.#loop.counts,
      events: this.#loop.events,
    })
  }

  #propose(submit: () => Promise<unknown>, entryCount = 1): Promise<unknown> {
    this.#loop.counts.proposals += entryCount
    try {
      this.#loop.requireRunning()
      const outcome = submit()
      this.#loop.wake()
      return outcome
    } catch (error) {
      if (error instanceof SkeinBug) this.#loop.fail(error)
      this.#loop.proposals.rejected += entryCount
      return Promise.reject(error as Error)
    }
  }
}
