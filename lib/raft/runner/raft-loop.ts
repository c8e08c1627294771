/**
 * The event loop behind `RaftRunner`. The Raft core does no I/O: it takes messages and clock ticks, and returns what to write,
 * send and apply. This class connects it to the disk, the network and the state machine, and does that work in an order that
 * survives a crash. Start reading at `#runCycle`.
 */
import createDebug from 'debug'
import { assert } from '../../base/assert.js'
import { isSkeinError, messageOf, SkeinError } from '../../base/errors.js'
import { notifySafely } from '../../base/user-code.js'
import {
  APPEND_THREAD,
  APPLY_THREAD,
  type BasicStatus,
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
import type { RaftDisk, WalContents } from '../wal/index.js'
import { CycleScheduler } from './cycle-scheduler.js'
import { Appender } from './disk/appender.js'
import { loadStorage, rejectSecondAddition } from './disk/bootstrap.js'
import { StuckDisk } from './disk/stuck-disk.js'
import { ElectionBackoff } from './elections/backoff.js'
import { EarlyElection } from './elections/early-elections.js'
import { IdlePace } from './elections/idle-pace.js'
import { provesLeadership, StallGrace } from './elections/stall-grace.js'
import { SuccessionTimer } from './elections/succession.js'
import { Ticker } from './elections/ticker.js'
import { makeCore } from './make-core.js'
import { RunnerCounts } from './metrics.js'
import type { ResolvedRunnerOptions } from './options.js'
import { Applier } from './requests/applier.js'
import { Proposals } from './requests/proposals.js'
import { Proposer } from './requests/proposer.js'
import { ReadCoordinator } from './requests/reader.js'
import { confChangeRejected, raftStoppedError } from './requests/rejections.js'
import { copyConf, RaftEvents } from './role-events.js'
import { IncomingSnapshots } from './snapshots/incoming-snapshots.js'
import { isTooOldFor, OutgoingSnapshots } from './snapshots/outgoing-snapshots.js'
import { Snapshotter } from './snapshots/snapshotter.js'
import { LastContacts, type QuorumStatus } from './status.js'
import { hasSnapshot, Inbox } from './wire/inbox.js'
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

export class RaftLoop {
  readonly options: ResolvedRunnerOptions
  readonly disk: RaftDisk
  readonly #storage: MemoryStorage
  readonly node: RawNode
  readonly applier: Applier
  readonly appender: Appender
  readonly snapshotter: Snapshotter
  readonly outbox: RaftOutbox
  /** The followers that the last commit did not wait for. Their appends may be delayed and batched. */
  readonly #stragglers: Stragglers
  readonly incoming: IncomingSnapshots
  readonly outgoing: OutgoingSnapshots
  /** Campaigns without waiting for a timeout when the leader's process is known to be dead. */
  readonly #succession: SuccessionTimer
  /** Retries an undecided election before the next timeout. */
  readonly #earlyElection: EarlyElection
  readonly #backoff: ElectionBackoff
  /** Hands leadership over when this peer's disk hangs. */
  readonly #stuckDisk: StuckDisk
  readonly ticker: Ticker
  /** Sleeps through ticks while the group is idle. */
  readonly idlePace: IdlePace
  /** Extends the election timeout for a leader that has recently stalled and recovered. */
  readonly #stallGrace: StallGrace
  readonly inbox: Inbox
  readonly proposals: Proposals
  readonly proposer: Proposer
  readonly reader: ReadCoordinator
  readonly events: RaftEvents
  readonly contacts = new LastContacts()
  readonly roundTrips = new HeartbeatRoundTrips()
  readonly #ended = Promise.withResolvers<unknown>()
  #phase: Phase = 'opened'
  #failure: unknown
  readonly #cycles = new CycleScheduler(() => this.#runCycle())
  #knowsVoters = false
  readonly counts = new RunnerCounts()

  constructor(options: ResolvedRunnerOptions, disk: RaftDisk, contents: WalContents) {
    this.options = options
    this.disk = disk
    this.#storage = loadStorage(contents)
    this.node = makeCore(options, this.#storage)
    this.events = new RaftEvents(options.id)
    this.inbox = new Inbox(options, this.node)
    this.proposals = new Proposals(options.clock, options)
    this.proposer = new Proposer(this.node, options, this.proposals)
    const { clock, random, stateMachine, transport } = options
    const { index, term, confState } = this.#storage.snapshot()
    this.applier = new Applier(
      stateMachine,
      clock,
      { index, term, conf: confState },
      {
        command: (entry, result) => this.proposals.resolve(entry.index, entry.term, result),
        // The core replaces a membership change that it refuses with an empty entry.
        empty: (entry) => this.proposals.reject(entry.index, confChangeRejected('in-progress', 'another change is under way')),
        conf: (entry) => this.#applyConfChange(entry),
        respond: (responses) => this.#deliver(responses),
      },
    )
    this.appender = new Appender(disk, this.#storage, contents.hardState ?? { term: 0, vote: 0, commit: 0 }, clock, {
      respond: (responses) => this.#deliver(responses),
      restore: (snapshot) => this.#restore(snapshot),
      marked: (meta, outcome) => this.snapshotter.marked(meta, outcome),
      runCycle: () => this.#runCycle(),
      wake: () => this.wake(),
      failed: (error) => this.fail(error),
    })
    this.snapshotter = new Snapshotter({
      disk,
      storage: this.#storage,
      machine: stateMachine,
      applier: this.applier,
      clock,
      random,
      everyEntries: options.snapshotEveryEntries,
      earlyEntries: options.snapshotEarlyEntries,
      everyBytes: options.snapshotEveryBytes,
      trailingEntries: options.trailingEntries,
      sendingIndex: () => this.outgoing.oldestIndex,
      mark: (meta) => this.appender.mark(meta),
      wake: () => this.wake(),
      warn: options.onSnapshotFailed,
      failed: (error) => this.fail(error),
    })
    this.#stragglers = new Stragglers(this.node)
    this.outbox = new RaftOutbox(options, {
      isStraggler: (to) => this.#stragglers.has(to),
      wake: () => this.wake(),
      unreachable: (to) => this.node.reportUnreachable(to),
    })
    this.outgoing = new OutgoingSnapshots({
      disk,
      clock,
      random,
      bytesPerSecond: options.snapshotBytesPerSecond,
      frame: (message) => encodeFrame(frameHead(options.clusterId), [message]),
      carry: async (to, piece, signal) => await transport.sendSnapshotPiece(to, piece, signal),
      matchOf: (to) => {
        const isWaitedFor = this.options.clock.now() - (this.contacts.heardAtMs(to) ?? Number.NEGATIVE_INFINITY) < silentInstallMs
        return isWaitedFor ? this.node.status().progress.get(to)?.match : undefined
      },
      sent: (to, error) => this.#snapshotSent(to, error),
      warn: (to, reason) => notifySafely('onSnapshotFailed', () => options.onSnapshotFailed(reason, to)),
      damaged: () => this.snapshotter.spoiled(),
    })
    this.incoming = new IncomingSnapshots({
      disk,
      open: (from, frame) => this.inbox.openSnapshot(from, frame),
      position: () => this.node.basicStatus(),
      stored: (message) => this.#snapshotStored(message),
    })
    this.reader = new ReadCoordinator(this.node, options, this.applier, () => this.wake())
    this.#succession = new SuccessionTimer(this.node, clock, (campaign) => {
      this.guard(campaign)
      this.wake()
    })
    this.#earlyElection = new EarlyElection({
      electionTicks: options.electionTicks,
      random,
      status: () => this.node.basicStatus(),
      campaign: () => this.node.campaign(),
    })
    this.#backoff = new ElectionBackoff({
      electionTicks: options.electionTicks,
      random,
      status: () => this.node.basicStatus(),
      isWriting: () => this.appender.writingSinceMs !== undefined,
    })
    this.#stuckDisk = new StuckDisk({
      writeTimeoutMs: 5 * this.electionMs,
      writingSinceMs: () => this.appender.writingSinceMs,
      heirs: () => this.quorum().answering.filter((id) => id !== options.id),
      node: this.node,
    })
    this.ticker = new Ticker(clock, options.tickMs, (ticks) => this.#tick(ticks))
    const quorumWithin = (ticks: number) => this.contacts.quorum(options.id, this.applier.conf, ticks)
    this.idlePace = new IdlePace(options, { node: this.node, ticker: this.ticker, quorumWithin })
    this.#stallGrace = new StallGrace(options.electionTicks)
  }

  get ended(): Promise<unknown> {
    return this.#ended.promise
  }

  start(): void {
    assert(this.#phase === 'opened', 'a runner starts once')
    this.#phase = 'running'
    this.ticker.start()
    this.#runCycle()
  }

  receive(from: RaftId, frame: Uint8Array): void {
    if (this.#phase !== 'running') return
    const messages = this.inbox.open(from, frame)
    if (messages === undefined) return
    const nowMs = this.options.clock.now()
    this.contacts.recordContact(from, nowMs)
    this.roundTrips.arrived(from, messages, nowMs)
    this.guard(() => {
      this.inbox.take(from, messages)
      if (!messages.some(provesLeadership) || from !== this.node.basicStatus().lead) return
      // An idle follower has slept through the ticks since the leader's last message. Catch up on them.
      const sleptTicks = this.idlePace.onLeaderMessage()
      this.#stallGrace.onLeaderMessage(sleptTicks)
      this.#advanceTimeouts(sleptTicks)
    })
    this.#stragglers.check()
    this.wake()
  }

  reportUnreachable(id: RaftId, evidence: 'lost' | 'dead' = 'lost'): void {
    if (this.#phase !== 'running') return
    this.guard(() => this.node.reportUnreachable(id))
    if (evidence === 'dead' && !this.#backoff.isWaiting()) this.guard(() => this.#succession.dead(id))
    this.wake()
  }

  quorum(): QuorumStatus {
    return this.contacts.quorum(this.options.id, this.applier.conf, this.options.electionTicks)
  }

  // --- the loop

  /** Schedules a cycle. Call it after anything that may have given the core work. */
  wake(): void {
    if (this.#phase === 'running') this.#cycles.afterPoll()
  }

  /** Carries out the core's pending work: sends messages, starts writes and applies committed entries. */
  #runCycle(): void {
    if (this.#phase !== 'running') return
    const untilMs = this.options.clock.now() + sliceMs
    this.guard(() => {
      let hasMore = false
      do {
        this.proposer.flush()
        this.reader.startRound()
        while (this.node.hasReady()) this.#route(this.node.ready())
        this.#stragglers.check()
        // Send to the followers first. Their writes are on the critical path, and ours runs in parallel (thesis §10.2.1).
        this.outbox.flush()
        this.appender.kick()
        hasMore = this.applier.run(untilMs)
        this.reader.applied()
        this.#campaignIfAlone()
        this.events.check(this.node.basicStatus(), this.applier.appliedTerm)
        this.snapshotter.startIfDue()
      } while (this.node.hasReady() && !hasMore && this.options.clock.now() < untilMs)
      if (hasMore || this.node.hasReady()) this.wake()
    })
  }

  /** Lets a sole voter campaign without waiting for an election timeout. Checked once, when the configuration becomes known. */
  #campaignIfAlone(): void {
    if (this.#knowsVoters) return
    const isAlone = this.node.votesAlone()
    this.#knowsVoters = isAlone !== undefined
    if (isAlone) this.node.campaign()
  }

  /**
   * Dispatches one batch of the core's output. Votes and acknowledgements must be persisted before they are sent, so the core
   * attaches them to the write for `APPEND_THREAD`. The appender passes them to `#deliver` once that write is durable.
   */
  #route(ready: Ready): void {
    this.counts.readyBatches++
    if (ready.entries.length > 0) this.counts.readyWith(ready.entries)
    if (ready.entries.length > 0 || ready.softState !== undefined) this.idlePace.busy()
    // Record the send time of this batch's heartbeats, from which the read lease counts.
    this.reader.leaves()
    if (ready.softState !== undefined) this.#softStateChanged(ready.softState.raftState)
    if (ready.snapshot !== undefined) this.applier.restoring(ready.snapshot.index)
    this.reader.onReadStates(ready.readStates)
    for (const message of ready.messages) {
      if (message.to === APPEND_THREAD) this.appender.push(message)
      else if (message.to === APPLY_THREAD) this.applier.push(message)
      else if (isTooOldFor(message)) this.#replaceOutdatedSnapshot(message.to)
      else if (hasSnapshot(message)) this.outgoing.send(message)
      else {
        if (message.type === 'MsgHeartbeat') this.roundTrips.leaves(message, this.options.clock.now())
        this.outbox.push(message)
      }
    }
  }

  /** Sends the responses that waited for a write or for entries to be applied. */
  #deliver(responses: readonly Message[]): void {
    for (const message of responses) {
      if (message.to === this.options.id) this.inbox.step(message)
      else this.outbox.push(message)
    }
  }

  /** The snapshot was taken before the receiver became a member, so it would be ignored. Take a new one, and let the core retry. */
  #replaceOutdatedSnapshot(to: RaftId): void {
    this.snapshotter.spoiled()
    this.node.reportSnapshot(to, false)
  }

  /** Fails pending proposals on loss of leadership, before the new leader's entries can be applied at their indexes. */
  #softStateChanged(raftState: BasicStatus['raftState']): void {
    this.counts.nowIs(raftState)
    this.#stallGrace.reset()
    this.#backoff.update()
    if (raftState !== 'StateLeader') {
      this.proposals.failAll('this peer lost its leadership')
      this.outgoing.end()
    }
    this.reader.retry()
  }

  /** Stops this peer if `action` throws, because an unhandled error from the core means a bug or corruption. */
  guard(action: () => void): void {
    try {
      action()
    } catch (error) {
      this.fail(error)
    }
  }

  #tick(ticks: number): void {
    if (this.#phase !== 'running') return
    this.guard(() => {
      if (!this.#backoff.excuses(ticks)) {
        if (!this.#stallGrace.excuses(ticks)) this.node.tickBy(ticks)
        this.#earlyElection.tick()
      }
      this.#advanceTimeouts(ticks)
      this.idlePace.ticked()
    })
    this.#runCycle()
  }

  /** Advances everything that counts ticks, apart from the election timers. */
  #advanceTimeouts(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) {
      const nowMs = this.options.clock.now()
      this.contacts.tick()
      this.#stuckDisk.check(nowMs)
      this.proposals.expire(nowMs)
      this.reader.tick(nowMs, () => this.quorum())
    }
  }

  // --- membership changes and snapshots

  #applyConfChange(entry: Entry): ConfState {
    let conf: ConfState
    try {
      const change = decodeConfChange(entry)
      if (this.options.marksNewMembers) rejectSecondAddition(this.options.id, change, this.applier.conf)
      conf = this.node.applyConfChange(change, entry.index)
    } catch (error) {
      // Every peer rejects the same illegal change, so all configurations stay equal.
      if (!(error instanceof RaftError) && !isSkeinError(error, 'ERR_SKEIN_BAD_MESSAGE')) throw error
      this.proposals.reject(entry.index, confChangeRejected('invalid', messageOf(error)))
      return this.applier.conf
    }
    this.counts.reconfigured(this.applier.conf, conf)
    const notify = (): void => this.proposals.resolve(entry.index, entry.term, copyConf(conf))
    // A remaining voter replies once the commit index is durable. A former voter does not need that index, and must reply now
    // because stepping down in this cycle fails its pending proposals.
    if (conf.voters.includes(this.options.id)) void this.appender.committed().then(notify)
    else notify()
    this.outgoing.keepTo(conf)
    this.events.notify({ type: 'conf', conf })
    return conf
  }

  async #restore({ index, term, confState }: Snapshot): Promise<void> {
    const { clock, stateMachine } = this.options
    const beganMs = clock.now()
    if (this.applier.isPaused) await this.snapshotter.captured()
    const read = () => this.disk.readSnapshot({ index, term })
    await (stateMachine.install?.(read, { index, term }) ?? stateMachine.restore(read(), { index, term }))
    this.applier.restored(index, term, confState)
    this.snapshotter.installed(index)
    this.counts.snapshotsInstalled++
    this.counts.installSeconds.add((clock.now() - beganMs) / 1_000)
    if (this.#phase === 'running') this.events.notify({ type: 'conf', conf: confState })
  }

  #snapshotStored(message: Message): void {
    if (this.#phase !== 'running') return
    this.guard(() => this.inbox.step(message))
    this.wake()
  }

  #snapshotSent(to: RaftId, error: string | undefined): void {
    if (this.#phase !== 'running') return
    debug('%d: snapshot to %d: %s', this.options.id, to, error ?? 'sent')
    this.guard(() => this.node.reportSnapshot(to, error === undefined))
    this.wake()
  }

  // --- preconditions

  get electionMs(): number {
    return this.options.electionTicks * this.options.tickMs
  }

  get isRunning(): boolean {
    return this.#phase === 'running'
  }

  requireRunning(): void {
    if (this.#phase === 'opened')
      throw new SkeinError('ERR_SKEIN_STOPPED', 'this peer has not started; call start() first', { what: 'raft' })
    if (this.#phase !== 'running') throw raftStoppedError(this.#failure)
  }

  // --- shutdown

  /** Handles a disk error or a bug. The peer stops sending, so it neither acknowledges unsafe state nor campaigns. */
  fail(error: unknown = new Error('a callback threw undefined')): void {
    if (this.#phase === 'stopped' || this.#phase === 'failed') return
    debug('%d: failed: %s', this.options.id, messageOf(error))
    this.#phase = 'failed'
    this.#failure = error
    this.#cancelPendingWork(error)
    void this.disk.close()
    this.#ended.resolve(error)
  }

  async shutDown(): Promise<void> {
    if (this.#phase !== 'failed') this.#phase = 'stopping'
    this.#cancelPendingWork(undefined)
    try {
      await this.appender.stop()
    } catch (error) {
      this.fail(error)
    }
    await this.incoming.end(raftStoppedError(this.#failure))
    await this.snapshotter.ended
    await this.disk.close()
    if (this.#phase === 'stopping') this.#phase = 'stopped'
    this.#ended.resolve(undefined)
  }

  #cancelPendingWork(cause: unknown): void {
    this.ticker.stop()
    this.#succession.stop()
    this.#cycles.cancel()
    this.snapshotter.stop(raftStoppedError(cause))
    this.guard(() => this.outbox.close(cause === undefined && this.#phase !== 'failed' ? 'sent' : 'dropped'))
    this.outgoing.end()
    void this.incoming.end(raftStoppedError(cause))
    this.proposer.rejectQueued(raftStoppedError(cause))
    this.proposals.failAll('this peer stopped', cause)
    this.reader.failAll(() => raftStoppedError(cause))
  }
}
