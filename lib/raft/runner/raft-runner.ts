import createDebug from 'debug'
import { assert, SkeinBug } from '../../base/assert.js'
import { deferred } from '../../base/async/deferred.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import {
  APPEND_THREAD,
  APPLY_THREAD,
  type BasicStatus,
  type ConfChange,
  type ConfState,
  decodeConfChange,
  type Entry,
  type MemoryStorage,
  type Message,
  RaftError,
  type RaftId,
  type RawNode,
  type Ready,
  type Snapshot,
} from '../core/index.js'
import { RaftDisk, type Repair, type WalContents } from '../wal/index.js'
import { CycleScheduler } from './cycle-scheduler.js'
import { Appender } from './disk/appender.js'
import { alignMachine, beginLog, loadStorage } from './disk/bootstrap.js'
import { StuckDisk } from './disk/stuck-disk.js'
import { EarlyElection } from './elections/early-elections.js'
import { IdlePace } from './elections/idle-pace.js'
import { provesLeadership, StallGrace } from './elections/stall-grace.js'
import { SuccessionTimer } from './elections/succession.js'
import { waitForTakeover } from './elections/takeover.js'
import { Ticker } from './elections/ticker.js'
import { makeCore } from './make-core.js'
import { metricsOf, type RaftRunnerMetrics, RunnerCounts } from './metrics.js'
import { type RaftRunnerOptions, type ResolvedRunnerOptions, resolveRunnerOptions } from './options.js'
import { Applier } from './requests/applier.js'
import { type ConfirmOptions, Proposals, type ProposeOptions, type WaitOptions } from './requests/proposals.js'
import { Proposer } from './requests/proposer.js'
import { ReadCoordinator } from './requests/reader.js'
import { confChangeRejected, notAVoter, notLeader, raftStoppedError } from './requests/rejections.js'
import { copyConf, type RaftEvent, RaftEvents, roleOf } from './role-events.js'
import { IncomingSnapshots } from './snapshots/incoming-snapshots.js'
import { isTooOldFor, OutgoingSnapshots } from './snapshots/outgoing-snapshots.js'
import { Snapshotter } from './snapshots/snapshotter.js'
import { LastContacts, type QuorumStatus, type RaftRunnerStatus, runnerStatusOf } from './status.js'
import { copyFrame, hasSnapshot, Inbox } from './wire/inbox.js'
import { RaftOutbox } from './wire/outbox.js'
import { encodeFrame, frameHead } from './wire/raft-codec.js'
import { HeartbeatRoundTrips } from './wire/round-trips.js'
import { Stragglers } from './wire/stragglers.js'

const debug = createDebug('skein:raft')
/** Applying yields after this long, so that heartbeats are not late. */
const sliceMs = 8
/** How long a peer may stay silent while installing a snapshot before the leader stops retaining the log for it. */
const silentInstallMs = 60_000

type Phase = 'opened' | 'running' | 'stopping' | 'stopped' | 'failed'

/**
 * Runs one raft peer: steps the core and carries out its effects in the order that the thesis requires.
 * @see Ongaro 2014 §3, §5, §6.4, §10.2.1 (the leader's disk write runs beside replication)
 */
export class RaftRunner implements AsyncDisposable {
  readonly #options: ResolvedRunnerOptions
  readonly #disk: RaftDisk
  readonly #storage: MemoryStorage
  readonly #node: RawNode
  readonly #applier: Applier
  readonly #appender: Appender
  readonly #snapshotter: Snapshotter
  readonly #outbox: RaftOutbox
  readonly #stragglers: Stragglers
  readonly #incoming: IncomingSnapshots
  readonly #outgoing: OutgoingSnapshots
  readonly #succession: SuccessionTimer
  readonly #earlyElection: EarlyElection
  readonly #stuckDisk: StuckDisk
  readonly #ticker: Ticker
  readonly #pace: IdlePace
  readonly #grace: StallGrace
  readonly #inbox: Inbox
  readonly #proposals: Proposals
  readonly #proposer: Proposer
  readonly #reader: ReadCoordinator
  readonly #events: RaftEvents
  readonly #contacts = new LastContacts()
  readonly #roundTrips = new HeartbeatRoundTrips()
  readonly #ended = deferred<unknown>()
  /** The torn, unacknowledged write that was truncated from the log at startup, if any. */
  readonly repaired: Repair | undefined
  #phase: Phase = 'opened'
  #failure: unknown
  #stopped: Promise<void> | undefined
  readonly #cycles = new CycleScheduler(() => this.#runCycle())
  #knowsVoters = false
  readonly #counts = new RunnerCounts()

  private constructor(options: ResolvedRunnerOptions, disk: RaftDisk, contents: WalContents, repaired: Repair | undefined) {
    this.#options = options
    this.#disk = disk
    this.repaired = repaired
    this.#storage = loadStorage(contents)
    this.#node = makeCore(options, this.#storage)
    this.#events = new RaftEvents(options.id)
    this.#inbox = new Inbox(options, this.#node)
    this.#proposals = new Proposals(options.clock)
    this.#proposer = new Proposer(this.#node, options, this.#proposals)
    const { clock, random, stateMachine, transport } = options
    const { index, term, confState } = this.#storage.snapshot()
    this.#applier = new Applier(
      stateMachine,
      clock,
      { index, term, conf: confState },
      {
        command: (entry, result) => this.#proposals.resolve(entry.index, entry.term, result),
        empty: (entry) => this.#proposals.reject(entry.index, confChangeRejected('in-progress', 'another change is under way')),
        conf: (entry) => this.#applyConfChange(entry),
        respond: (responses) => this.#deliver(responses),
      },
    )
    this.#appender = new Appender(disk, this.#storage, contents.hardState ?? { term: 0, vote: 0, commit: 0 }, clock, {
      respond: (responses) => this.#deliver(responses),
      restore: (snapshot) => this.#restore(snapshot),
      marked: (meta, outcome) => this.#snapshotter.marked(meta, outcome),
      runCycle: () => this.#runCycle(),
      wake: () => this.#wake(),
      failed: (error) => this.#fail(error),
    })
    this.#snapshotter = new Snapshotter({
      disk,
      storage: this.#storage,
      machine: stateMachine,
      applier: this.#applier,
      clock,
      random,
      everyEntries: options.snapshotEveryEntries,
      earlyEntries: options.snapshotEarlyEntries,
      everyBytes: options.snapshotEveryBytes,
      trailingEntries: options.trailingEntries,
      sendingIndex: () => this.#outgoing.oldestIndex,
      mark: (meta) => this.#appender.mark(meta),
      wake: () => this.#wake(),
      warn: options.onSnapshotFailed,
      failed: (error) => this.#fail(error),
    })
    this.#stragglers = new Stragglers(this.#node)
    this.#outbox = new RaftOutbox(options, {
      isStraggler: (to) => this.#stragglers.has(to),
      wake: () => this.#wake(),
      unreachable: (to) => this.#node.reportUnreachable(to),
    })
    this.#outgoing = new OutgoingSnapshots({
      disk,
      clock,
      random,
      bytesPerSecond: options.snapshotBytesPerSecond,
      frame: (message) => encodeFrame(frameHead(options.clusterId), [message]),
      carry: async (to, piece, signal) => await transport.sendSnapshotPiece(to, piece, signal),
      matchOf: (to) => {
        const isWaitedFor = this.#options.clock.now() - (this.heardAtMs(to) ?? Number.NEGATIVE_INFINITY) < silentInstallMs
        return isWaitedFor ? this.#node.status().progress.get(to)?.match : undefined
      },
      sent: (to, error) => this.#snapshotSent(to, error),
      damaged: () => this.#snapshotter.spoiled(),
    })
    this.#incoming = new IncomingSnapshots({
      disk,
      open: (from, frame) => this.#inbox.openSnapshot(from, frame),
      position: () => this.#node.basicStatus(),
      stored: (message) => this.#snapshotStored(message),
    })
    this.#reader = new ReadCoordinator(this.#node, options, this.#applier, () => this.#wake())
    this.#succession = new SuccessionTimer(this.#node, clock, (campaign) => {
      this.#guard(campaign)
      this.#wake()
    })
    this.#earlyElection = new EarlyElection({
      electionTicks: options.electionTicks,
      random,
      status: () => this.#node.basicStatus(),
      campaign: () => this.#node.campaign(),
    })
    this.#stuckDisk = new StuckDisk({
      writeTimeoutMs: 5 * this.#electionMs,
      writingSinceMs: () => this.#appender.writingSinceMs,
      heirs: () => this.quorum().answering.filter((id) => id !== options.id),
      node: this.#node,
    })
    this.#ticker = new Ticker(clock, options.tickMs, (ticks) => this.#tick(ticks))
    const quorumWithin = (ticks: number) => this.#contacts.quorum(options.id, this.#applier.conf, ticks)
    this.#pace = new IdlePace(options, { node: this.#node, ticker: this.#ticker, quorumWithin })
    this.#grace = new StallGrace(options.electionTicks)
  }

  /**
   * Opens log and snapshots and brings the state machine in line with them. Nothing is sent or ticks before `start`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION, ERR_SKEIN_CORRUPT, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_DIR_UNUSABLE, ERR_SKEIN_STORAGE
   */
  static async open(options: RaftRunnerOptions): Promise<RaftRunner> {
    const resolved = resolveRunnerOptions(options)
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
    return this.#ended.promise
  }

  /** Starts ticking, handling messages and applying committed entries. */
  start(): void {
    assert(this.#phase === 'opened', 'a runner starts once')
    this.#phase = 'running'
    this.#ticker.start()
    this.#runCycle()
  }

  /** Waits for the current write, rejects pending proposals with an unknown outcome and closes the log. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#shutDown()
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
    return this.#propose(() => this.#proposer.command(data, o)) as Promise<R>
  }

  /** Like `propose`. The small entries of `more` enter the log together with `data`, and the result is that of the last. @internal */
  proposeRun<R>(data: Uint8Array, more: readonly Uint8Array[], o: ProposeOptions): Promise<R> {
    return this.#propose(() => this.#proposer.command(data, o, more), 1 + more.length) as Promise<R>
  }

  /**
   * Changes the members; resolves with the configuration in force once the change is applied here. A change of several
   * members passes through a joint configuration, which the leader leaves by itself.
   * @throws {SkeinError} as `propose`, and ERR_SKEIN_CONF_CHANGE: the change is illegal or another one is under way
   */
  async changeConf(change: ConfChange, o: WaitOptions = {}): Promise<ConfState> {
    return (await this.#propose(() => this.#proposer.put(() => this.#node.proposeConfChange(change), o))) as ConfState
  }

  /**
   * Resolves once everything that was committed before the call, by whichever leader, is applied on this peer: what it
   * reads from its state machine then is linearizable. Any member may ask.
   * @param deadlineMs Milliseconds from now. Default: three election timeouts.
   * @throws {SkeinError} ERR_SKEIN_NO_QUORUM, ERR_SKEIN_BUSY, ERR_SKEIN_ABORTED, ERR_SKEIN_STOPPED, ERR_SKEIN_STORAGE
   * @see Ongaro 2014 §6.4
   */
  async read(o: ConfirmOptions = {}): Promise<void> {
    this.#requireRunning()
    await this.#reader.confirmed(o)
  }

  /**
   * Calls `look` in the same turn in which the leader's lease is verified. Without a valid lease, calls `look` after `read`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION (without `leaseReads`), those of `read`, or what `look` throws
   * @see Ongaro 2014 §6.4.1
   */
  async readByLease<T>(look: () => T, o: WaitOptions = {}): Promise<T> {
    this.#requireRunning()
    return await this.#reader.readByLease(look, o)
  }

  /** An alias of `read`. */
  barrier(o?: WaitOptions): Promise<void> {
    return this.read(o)
  }

  /** Starts an election at once, if this peer is eligible. */
  campaign(): void {
    this.#requireRunning()
    this.#guard(() => this.#node.campaign())
    this.#wake()
  }

  /**
   * Hands leadership over; resolves once `to` is known to lead. Proposals are refused meanwhile.
   * @throws {SkeinError} ERR_SKEIN_NOT_LEADER, ERR_SKEIN_PRECONDITION (`to` is not a voter), ERR_SKEIN_TIMEOUT (after two election timeouts)
   */
  async transferLeadership(to: RaftId): Promise<void> {
    this.#requireRunning()
    const status = this.#node.basicStatus()
    if (status.raftState !== 'StateLeader') throw notLeader(status)
    if (to === status.id) return
    if (!this.#applier.conf.voters.includes(to)) throw notAVoter(to)
    const done = waitForTakeover({
      to,
      timeoutMs: this.#electionMs * 2,
      clock: this.#options.clock,
      observe: (listener) => this.observe(listener),
      over: this.ended.then((cause) => Promise.reject(raftStoppedError(cause))),
    })
    this.#pace.busy()
    this.#guard(() => this.#node.transferLeader(to))
    this.#wake()
    return done
  }

  /**
   * Takes a snapshot of what is applied now; resolves with its index once it is durable and the log refers to it.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION (nothing is applied yet), ERR_SKEIN_STORAGE, ERR_SKEIN_STOPPED, or what the machine throws
   */
  async snapshot(): Promise<number> {
    this.#requireRunning()
    const taken = this.#snapshotter.request()
    this.#wake()
    return taken
  }

  /** Takes a copy of a frame from another peer. Malformed or foreign ones are dropped and counted. */
  receive(from: RaftId, frame: Uint8Array): void {
    this.receiveWithoutCopy(from, copyFrame(from, frame))
  }

  /** For a frame whose bytes never change. @internal */
  receiveWithoutCopy(from: RaftId, frame: Uint8Array): void {
    if (this.#phase !== 'running') return
    const messages = this.#inbox.open(from, frame)
    if (messages === undefined) return
    const nowMs = this.#options.clock.now()
    this.#contacts.recordContact(from, nowMs)
    this.#roundTrips.arrived(from, messages, nowMs)
    this.#guard(() => {
      this.#inbox.take(from, messages)
      if (!messages.some(provesLeadership) || from !== this.#node.basicStatus().lead) return
      const sleptTicks = this.#pace.onLeaderMessage()
      this.#grace.onLeaderMessage(sleptTicks)
      this.#age(sleptTicks)
    })
    this.#stragglers.check()
    this.#wake()
  }

  /**
   * A piece of a snapshot from the leader; resolves with the response, which the transport takes back to the sender.
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE, ERR_SKEIN_OTHER_CLUSTER, ERR_SKEIN_WIRE_VERSION, ERR_SKEIN_BUSY, ERR_SKEIN_STOPPED
   */
  async receiveSnapshotPiece(from: RaftId, piece: Uint8Array): Promise<Uint8Array> {
    this.#requireRunning()
    this.#contacts.recordContact(from, this.#options.clock.now())
    return await this.#incoming.receive(from, piece)
  }

  /** The transport lost a peer. `dead`: connections are refused, the process is gone; if it led, an election begins at once. */
  reportUnreachable(id: RaftId, evidence: 'lost' | 'dead' = 'lost'): void {
    if (this.#phase !== 'running') return
    this.#guard(() => this.#node.reportUnreachable(id))
    if (evidence === 'dead') this.#guard(() => this.#succession.dead(id))
    this.#wake()
  }

  /** Whether this member sent a message within the last election timeout, counted in ticks. Always true for this peer. */
  hears(id: RaftId): boolean {
    return id === this.#options.id || this.#contacts.isHeard(id, this.#options.electionTicks)
  }

  /** When this member's last message arrived, on this peer's clock; undefined if none has. */
  heardAtMs(id: RaftId): number | undefined {
    return this.#contacts.heardAtMs(id)
  }

  /** The role and leader from `status`. Cheap enough to call for every message. */
  leadership(): Pick<RaftRunnerStatus, 'role' | 'leader'> {
    const status = this.#node.basicStatus()
    return { role: roleOf(status), leader: status.lead }
  }

  /** The `quorum` of `status`, without the cost of the rest. */
  quorum(): QuorumStatus {
    return this.#contacts.quorum(this.#options.id, this.#applier.conf, this.#options.electionTicks)
  }

  /** When the log's unfinished write began. Undefined while there is none. @internal */
  get writingSinceMs(): number | undefined {
    return this.#appender.writingSinceMs
  }

  /** This peer's role, term, indexes and members. */
  status(): RaftRunnerStatus {
    const transfers = [...this.#outgoing.transfers, ...this.#incoming.transfers]
    const { failure } = this.#snapshotter
    return {
      ...runnerStatusOf(this.#node, this.#applier, this.quorum(), transfers),
      ...(failure !== undefined && { snapshotFailure: failure }),
    }
  }

  /**
   * Reports leadership and membership events in order, and returns an unsubscribe function. This peer is reported as leader only
   * after applying an entry of its own term. A listener that throws stops the runner.
   */
  observe(listener: (event: RaftEvent) => void): () => void {
    return this.#events.observe(listener)
  }

  /** The counters and summaries that docs/reference/metrics.md describes. */
  metrics(): RaftRunnerMetrics {
    return metricsOf({
      node: this.#node,
      nowMs: this.#options.clock.now(),
      isStopped: this.#stopped !== undefined,
      applier: this.#applier,
      appender: this.#appender,
      contacts: this.#contacts,
      roundTrips: this.#roundTrips,
      disk: this.#disk,
      ticker: this.#ticker,
      proposals: this.#proposals,
      reader: this.#reader,
      outbox: this.#outbox,
      outgoing: this.#outgoing,
      inbox: this.#inbox,
      snapshotter: this.#snapshotter,
      counts: this.#counts,
      events: this.#events,
    })
  }

  // --- the loop

  #wake(): void {
    if (this.#phase === 'running') this.#cycles.afterPoll()
  }

  /** Carries out the core's pending work: sends messages, starts writes and applies committed entries. */
  #runCycle(): void {
    if (this.#phase !== 'running') return
    const untilMs = this.#options.clock.now() + sliceMs
    this.#guard(() => {
      let hasMore = false
      do {
        this.#proposer.flush()
        this.#reader.startRound()
        while (this.#node.hasReady()) this.#route(this.#node.ready())
        this.#stragglers.check()
        // Send to the followers first. Their writes are on the critical path, and ours runs in parallel (thesis §10.2.1).
        this.#outbox.flush()
        this.#appender.kick()
        hasMore = this.#applier.run(untilMs)
        this.#reader.applied()
        this.#campaignIfAlone()
        this.#events.check(this.#node.basicStatus(), this.#applier.appliedTerm)
        this.#snapshotter.startIfDue()
      } while (this.#node.hasReady() && !hasMore && this.#options.clock.now() < untilMs)
      if (hasMore || this.#node.hasReady()) this.#wake()
    })
  }

  /** Lets a sole voter campaign without waiting for an election timeout. Checked once, when the configuration becomes known. */
  #campaignIfAlone(): void {
    if (this.#knowsVoters) return
    const isAlone = this.#node.votesAlone()
    this.#knowsVoters = isAlone !== undefined
    if (isAlone) this.#node.campaign()
  }

  #route(ready: Ready): void {
    this.#counts.readyBatches++
    if (ready.entries.length > 0) this.#counts.readyWith(ready.entries)
    if (ready.entries.length > 0 || ready.softState !== undefined) this.#pace.busy()
    this.#reader.leaves()
    if (ready.softState !== undefined) this.#softStateChanged(ready.softState.raftState)
    if (ready.snapshot !== undefined) this.#applier.restoring(ready.snapshot.index)
    this.#reader.onReadStates(ready.readStates)
    for (const message of ready.messages) {
      if (message.to === APPEND_THREAD) this.#appender.push(message)
      else if (message.to === APPLY_THREAD) this.#applier.push(message)
      else if (isTooOldFor(message)) this.#renewSnapshot(message.to)
      else if (hasSnapshot(message)) this.#outgoing.send(message)
      else {
        if (message.type === 'MsgHeartbeat') this.#roundTrips.leaves(message, this.#options.clock.now())
        this.#outbox.push(message)
      }
    }
  }

  #renewSnapshot(to: RaftId): void {
    this.#snapshotter.spoiled()
    this.#node.reportSnapshot(to, false)
  }

  /** Fails pending proposals on loss of leadership, before the new leader's entries can be applied at their indexes. */
  #softStateChanged(raftState: BasicStatus['raftState']): void {
    this.#counts.nowIs(raftState)
    this.#grace.reset()
    if (raftState !== 'StateLeader') {
      this.#proposals.failAll('this peer lost its leadership')
      this.#outgoing.end()
    }
    this.#reader.retry()
  }

  #deliver(responses: readonly Message[]): void {
    for (const message of responses) {
      if (message.to === this.#options.id) this.#inbox.step(message)
      else this.#outbox.push(message)
    }
  }

  /** Stops this peer if `action` throws, because an unhandled error from the core means a bug or corruption. */
  #guard(action: () => void): void {
    try {
      action()
    } catch (error) {
      this.#fail(error)
    }
  }

  #tick(ticks: number): void {
    if (this.#phase !== 'running') return
    this.#guard(() => {
      if (!this.#grace.excuses(ticks)) this.#node.tickBy(ticks)
      this.#earlyElection.tick()
      this.#age(ticks)
      this.#pace.ticked()
    })
    this.#runCycle()
  }

  /** Advances everything that counts ticks, apart from the election timers. */
  #age(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      const nowMs = this.#options.clock.now()
      this.#contacts.tick()
      this.#stuckDisk.check(nowMs)
      this.#proposals.expire(nowMs)
      this.#reader.tick(nowMs, () => this.quorum())
    }
  }

  // --- what applying and installing do

  #applyConfChange(entry: Entry): ConfState {
    let conf: ConfState
    try {
      conf = this.#node.applyConfChange(decodeConfChange(entry), entry.index)
    } catch (error) {
      // Every peer rejects the same illegal change, so all configurations stay equal.
      if (!(error instanceof RaftError) && !isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      this.#proposals.reject(entry.index, confChangeRejected('invalid', messageOf(error)))
      return this.#applier.conf
    }
    this.#counts.reconfigured(this.#applier.conf, conf)
    const notify = (): void => this.#proposals.resolve(entry.index, entry.term, copyConf(conf))
    // A remaining voter replies once the commit index is durable. A former voter does not need that index, and must reply now
    // because stepping down in this cycle fails its pending proposals.
    if (conf.voters.includes(this.#options.id)) void this.#appender.committed().then(notify)
    else notify()
    this.#outgoing.keepTo(conf)
    this.#events.notify({ type: 'conf', conf })
    return conf
  }

  async #restore({ index, term, confState }: Snapshot): Promise<void> {
    const { clock, stateMachine } = this.#options
    const beganMs = clock.now()
    if (this.#applier.isPaused) await this.#snapshotter.captured()
    await stateMachine.restore(this.#disk.readSnapshot({ index, term }), { index, term })
    this.#applier.restored(index, term, confState)
    this.#snapshotter.installed(index)
    this.#counts.snapshotsInstalled++
    this.#counts.installSeconds.add((clock.now() - beganMs) / 1_000)
    if (this.#phase === 'running') this.#events.notify({ type: 'conf', conf: confState })
  }

  #snapshotStored(message: Message): void {
    if (this.#phase !== 'running') return
    this.#guard(() => this.#inbox.step(message))
    this.#wake()
  }

  #snapshotSent(to: RaftId, error: string | undefined): void {
    if (this.#phase !== 'running') return
    debug('%d: snapshot to %d: %s', this.#options.id, to, error ?? 'sent')
    this.#guard(() => this.#node.reportSnapshot(to, error === undefined))
    this.#wake()
  }

  // --- proposals

  #propose(put: () => Promise<unknown>, entryCount = 1): Promise<unknown> {
    this.#counts.proposals += entryCount
    try {
      this.#requireRunning()
      const outcome = put()
      this.#wake()
      return outcome
    } catch (error) {
      if (error instanceof SkeinBug) this.#fail(error)
      this.#proposals.rejected += entryCount
      return Promise.reject(error as Error)
    }
  }

  // --- quorum and preconditions

  get #electionMs(): number {
    return this.#options.electionTicks * this.#options.tickMs
  }

  #requireRunning(): void {
    if (this.#phase === 'opened')
      throw new SkeinError('ERR_SKEIN_STOPPED', 'this peer has not started; call start() first', { what: 'raft' })
    if (this.#phase !== 'running') throw raftStoppedError(this.#failure)
  }

  // --- shutdown

  /** Handles a disk error or a bug. The peer stops sending, so it neither acknowledges unsafe state nor campaigns. */
  #fail(error: unknown = new Error('a callback threw undefined')): void {
    if (this.#phase === 'stopped' || this.#phase === 'failed') return
    debug('%d: failed: %s', this.#options.id, messageOf(error))
    this.#phase = 'failed'
    this.#failure = error
    this.#silence(error)
    void this.#disk.close()
    this.#ended.resolve(error)
  }

  async #shutDown(): Promise<void> {
    if (this.#phase !== 'failed') this.#phase = 'stopping'
    this.#silence(undefined)
    try {
      await this.#appender.stop()
    } catch (error) {
      this.#fail(error)
    }
    await this.#incoming.end(raftStoppedError(this.#failure))
    await this.#snapshotter.ended
    await this.#disk.close()
    if (this.#phase === 'stopping') this.#phase = 'stopped'
    this.#ended.resolve(undefined)
  }

  #silence(cause: unknown): void {
    this.#ticker.stop()
    this.#succession.stop()
    this.#cycles.cancel()
    this.#snapshotter.stop(raftStoppedError(cause))
    this.#guard(() => this.#outbox.close(cause === undefined && this.#phase !== 'failed' ? 'sent' : 'dropped'))
    this.#outgoing.end()
    void this.#incoming.end(raftStoppedError(cause))
    this.#proposer.rejectQueued(raftStoppedError(cause))
    this.#proposals.failAll('this peer stopped', cause)
    this.#reader.failAll(() => raftStoppedError(cause))
  }
}
