import { SkeinError } from '../../base/errors.js'
import { rejectAsync, warnProcess } from '../../base/user-code.js'
import { isLastVoter, votesAlone } from './campaign.js'
import { encodeConfChange } from './conf-change.js'
import { entriesSizeBytes } from './entries.js'
import { ErrStepLocalMsg, ErrStepPeerNotFound } from './errors.js'
import type { Moment } from './lease.js'
import {
  isLocalType,
  isResponseType,
  isStorageThread,
  isTermless,
  type Message,
  type MessageFields,
  makeMessage,
} from './messages.js'
import { type RaftOptions, resolveRaftOptions } from './options.js'
import { Raft } from './raft.js'
import { type ReadWitness, witnessedIndex } from './reads.js'
import type { Ready } from './ready.js'
import { applyConfChange } from './reconfigure.js'
import {
  APPEND_THREAD,
  APPLY_THREAD,
  type ConfChange,
  type ConfState,
  type Entry,
  type HardState,
  NONE,
  type RaftId,
  type SoftState,
} from './state.js'
import { type BasicStatus, basicStatusOf, type RaftStatus, statusOf } from './status.js'

type Draft<T> = { -readonly [Key in keyof T]: T[Key] }

const nothingToStore = { entries: [] }

/**
 * One peer of a consensus group, as a function of its inputs: tick, step and propose go in; `ready` says what to do.
 *
 * Synchronous storage: persist the Ready's hard state, snapshot and entries, send its messages, apply its committed
 * entries, then `advance`, before the next `ready`. Asynchronous storage: a Ready holds messages to APPEND_THREAD and
 * APPLY_THREAD; carry out each queue in order and deliver a message's `responses` once it is durable or applied.
 *
 * @see Ongaro 2014; the shape and the message flow are those of etcd/raft
 * @example
 * import { MemoryStorage, RawNode } from 'skein/raft/core'
 *
 * const confState = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
 * const storage = new MemoryStorage({ snapshot: { index: 0, term: 0, confState, data: new Uint8Array() } })
 * const node = new RawNode({ id: 1, storage, electionTick: 10, heartbeatTick: 1 })
 * node.campaign()
 * while (node.hasReady()) {
 *   const { hardState, entries, messages, committedEntries } = node.ready()
 *   if (hardState !== undefined) storage.setHardState(hardState)
 *   storage.append(entries)
 *   console.log('to send:', messages, 'to apply:', committedEntries)
 *   node.advance()
 * }
 */
export class RawNode {
  /** The internal state, exposed only for checkInvariants and tests. */
  readonly raft: Raft
  #lastSoftState: SoftState
  #lastHardState: HardState
  /** Synchronous storage: messages to this peer itself, stepped when `advance` is called. */
  #onAdvance: Message[] = []
  /** Synchronous storage: what the caller must store before `advance`. */
  #toStore: Pick<Ready, 'snapshot' | 'entries'> = nothingToStore

  /**
   * Creates a follower from the state in `options.storage`.
   * @throws {SkeinError} ERR_SKEIN_INVALID_OPTION
   */
  constructor(options: RaftOptions) {
    rejectAsync('options', options, ['random'])
    rejectAsync('storage', options.storage, ['initialState', 'entries', 'term', 'firstIndex', 'lastIndex', 'snapshot'])
    this.raft = new Raft(resolveRaftOptions(options))
    claimStorage(options)
    this.#lastSoftState = this.raft.softState
    this.#lastHardState = this.raft.hardState
  }

  get #isAsync(): boolean {
    return this.raft.options.asyncStorageWrites
  }

  /** Advances the logical clock by one tick. */
  tick(): void {
    this.raft.tick()
  }

  /** Advances it by several ticks. A leader sends at most one heartbeat for them. @internal */
  tickBy(ticks: number): void {
    this.raft.tick(ticks)
  }

  /** Starts an election at once, if this peer is eligible. */
  campaign(): void {
    this.raft.stepLocal('MsgHup')
  }

  /**
   * Whether this peer is the only voter, and so can campaign without waiting for an election timeout. Undefined while committed
   * entries are unapplied, because they may add voters.
   */
  votesAlone(): boolean | undefined {
    return votesAlone(this.raft)
  }

  /** Whether this peer is the only voter, and nothing in its log changes that. No other member can then be elected. @internal */
  isLastVoter(): boolean {
    return isLastVoter(this.raft)
  }

  /**
   * Proposes one entry. The entry may still be lost if the leader changes.
   * @throws {RaftError} ERR_PROPOSAL_DROPPED: it will never be in a log
   */
  propose(data: Uint8Array): void {
    this.proposeAll([data])
  }

  /**
   * Proposes several entries as one batch. Either all are appended or all are dropped.
   * @throws {RaftError} ERR_PROPOSAL_DROPPED
   */
  proposeAll(all: readonly Uint8Array[]): void {
    this.#stepOwn('MsgProp', { entries: all.map((data) => ({ type: 'EntryNormal', term: 0, index: 0, data })) })
  }

  /**
   * Proposes a configuration change. If another change is in progress, an empty entry is committed instead.
   * @throws {RaftError} ERR_PROPOSAL_DROPPED
   * @throws {SkeinError} ERR_SKEIN_CONF_CHANGE if the change is malformed
   */
  proposeConfChange(change: ConfChange): void {
    const { type, data } = encodeConfChange(change)
    this.#stepOwn('MsgProp', { entries: [{ type, term: 0, index: 0, data }] })
  }

  /**
   * Puts a committed change into force; call it for every one, in order, when it is applied. Returns the configuration to keep
   * with the applied state. With the entry's `index`, a change that a restored snapshot already contains is ignored.
   * @throws {RaftError} ERR_CONF_CHANGE if the change is illegal; nothing has changed then
   */
  applyConfChange(change: ConfChange, index?: number): ConfState {
    if (index !== undefined && index <= this.raft.restoredIndex) return this.raft.tracker.conf
    return applyConfChange(this.raft, change)
  }

  /**
   * Handles a message from another peer or from this peer's storage threads.
   * @throws {RaftError} ERR_STEP_LOCAL_MSG, ERR_STEP_PEER_NOT_FOUND, ERR_PROPOSAL_DROPPED
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE if it lacks a term, or proposes a configuration change that does not decode
   */
  step(m: Message): void {
    if (!isStorageThread(m.from)) {
      if (isLocalType(m.type)) throw ErrStepLocalMsg
      // The core treats term 0 as a local message, which would bypass every term check.
      if (m.term === 0 && !isTermless(m.type)) {
        throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', `${m.type} from ${m.from}: expected a term from 1, got 0`, { path: 'term' })
      }
      rejectLostBytes(m)
      if (isResponseType(m.type) && this.raft.tracker.get(m.from) === undefined) throw ErrStepPeerNotFound
    }
    this.raft.step(m)
  }

  /** Asks the leader to hand over to `id`; nothing happens if that is not possible. */
  transferLeader(id: RaftId): void {
    this.raft.step(makeMessage('MsgTransferLeader', id, NONE, 0))
  }

  /** Makes a follower forget its leader so that it can vote immediately. Use when the leader is known to be dead. */
  forgetLeader(): void {
    this.#stepOwn('MsgForgetLeader')
  }

  /** Requests a read index, which arrives as a read state with `context`. The request may be lost and can be repeated. */
  readIndex(context: Uint8Array): void {
    this.#stepOwn('MsgReadIndex', { entries: [{ type: 'EntryNormal', term: 0, index: 0, data: context }] })
  }

  /** Records the earliest send time of the heartbeats in the Readys taken so far. Needed only for `leaseIndex`. */
  heartbeatsLeave(at: Moment): void {
    this.raft.lease.leaves(at)
  }

  /**
   * The index at which a leader may read without a heartbeat round, while a quorum is bound by `votePromise`. Undefined without a
   * valid lease; use `readIndex` then. Safe as long as the clock rates of any two peers differ by at most 10%.
   * @see Ongaro 2014 §6.4.1
   */
  leaseIndex(now: Moment): number | undefined {
    const { raft } = this
    if (raft.state !== 'StateLeader' || raft.options.votePromise === 0 || !raft.committedInCurrentTerm()) return undefined
    return raft.lease.holds(raft.id, raft.tracker.voters, now) ? raft.log.committed : undefined
  }

  /** The index at which a leader may read at once, because it forms a quorum with the witness. @internal */
  witnessedIndex(witness: ReadWitness): number | undefined {
    return witnessedIndex(this.raft, witness)
  }

  /** A message to `id` could not be sent. */
  reportUnreachable(id: RaftId): void {
    this.raft.step(makeMessage('MsgUnreachable', id, NONE, 0))
  }

  /** Reports the end of a snapshot transfer. Without this call, replication to `id` stays paused until that peer responds. */
  reportSnapshot(id: RaftId, ok: boolean): void {
    this.raft.step(makeMessage('MsgSnapStatus', id, NONE, 0, { reject: !ok }))
  }

  /** The role, the indexes and the members. A leader also gives each member's progress. */
  status(): RaftStatus {
    return statusOf(this.raft)
  }

  /** As `status`, without configuration and members: cheap enough for every message. */
  basicStatus(): BasicStatus {
    return basicStatusOf(this.raft)
  }

  /** The members that are not known to have the committed entries. Empty unless this peer leads and is not handing over. */
  behindCommit(): readonly RaftId[] {
    const { state, leadTransferee, tracker, log } = this.raft
    if (state !== 'StateLeader' || leadTransferee !== NONE) return []
    return tracker.members.filter(({ match }) => match < log.committed).map(({ id }) => id)
  }

  /** Index of the last entry in the log; right after `propose`, the index the proposal got. */
  lastIndex(): number {
    return this.raft.log.lastIndex()
  }

  /** For tests: this election timeout ends after `ticks`; the next one is drawn again. */
  setRandomizedElectionTimeout(ticks: number): void {
    this.raft.randomizedElectionTimeout = ticks
  }

  /** True if `ready` has something to do. */
  hasReady(): boolean {
    const { log, messages, messagesAfterAppend, readStates } = this.raft
    return (
      messages.length > 0 ||
      messagesAfterAppend.length > 0 ||
      readStates.length > 0 ||
      log.unstable.hasNextEntries ||
      log.unstable.nextSnapshot !== null ||
      log.hasNextCommitted ||
      this.#hasNewSoftState() ||
      this.#hasNewHardState()
    )
  }

  /**
   * Returns the pending work. The caller must carry out all of it.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION if `advance` is due
   */
  ready(): Ready {
    if (this.#onAdvance.length > 0)
      throw forgottenStep('ready(): the last Ready is still open. Carry it out, and call advance() before the next ready()')
    const { raft } = this
    const { log } = raft
    const hardState = raft.hardState
    const ready: Draft<Ready> = {
      readStates: raft.readStates,
      entries: log.unstable.nextEntries(),
      committedEntries: log.nextCommitted(),
      messages: raft.messages,
      mustSync: false,
    }
    // A change of only the commit index needs no sync, because the index can be relearned (thesis §3.8).
    ready.mustSync =
      ready.entries.length > 0 || hardState.term !== this.#lastHardState.term || hardState.vote !== this.#lastHardState.vote
    if (this.#hasNewSoftState()) ready.softState = this.#lastSoftState = raft.softState
    if (this.#hasNewHardState()) ready.hardState = this.#lastHardState = hardState
    if (log.unstable.nextSnapshot !== null) ready.snapshot = log.unstable.nextSnapshot
    const afterAppend = raft.messagesAfterAppend
    raft.messages = []
    raft.messagesAfterAppend = []
    raft.readStates = []
    if (this.#isAsync) this.#addStorageMessages(ready, afterAppend)
    else this.#routeAfterAppend(ready, afterAppend)
    log.unstable.acceptInProgress()
    const lastCommitted = ready.committedEntries.at(-1)
    if (lastCommitted !== undefined) log.acceptApplying(lastCommitted.index, entriesSizeBytes(ready.committedEntries))
    return ready
  }

  /**
   * Synchronous storage only: the last Ready has been carried out.
   * @throws {SkeinError} ERR_SKEIN_PRECONDITION if the storage lacks its entries or its snapshot
   */
  advance(): void {
    if (this.#isAsync)
      throw forgottenStep("advance(): with asyncStorageWrites, step each storage message's responses instead, once it is done")
    this.#checkStored()
    const steps = this.#onAdvance
    this.#onAdvance = []
    for (const m of steps) this.raft.step(m)
  }

  /** The core is about to drop its own copies, so a missing write would fail much later, and far from its cause. */
  #checkStored(): void {
    const { storage } = this.raft.options
    const { snapshot, entries } = this.#toStore
    const last = entries.at(-1)
    if (snapshot !== undefined && storage.firstIndex() <= snapshot.index)
      throw forgottenStep(
        `advance(): the storage lacks the snapshot at ${snapshot.index}. Call storage.applySnapshot(ready.snapshot) first`,
      )
    if (
      last !== undefined &&
      (storage.lastIndex() < last.index || (storage.firstIndex() <= last.index && storage.term(last.index) !== last.term))
    )
      throw forgottenStep(`advance(): the storage lacks entry ${last.index}. Call storage.append(ready.entries) first`)
    this.#toStore = nothingToStore
  }

  /** Asynchronous storage: attaches the messages that depend on a write to that write, for delivery when it completes. */
  #addStorageMessages(ready: Draft<Ready>, afterAppend: Message[]): void {
    const { id } = this.raft
    const { entries, hardState, snapshot = null, committedEntries } = ready
    const messages = ready.messages as Message[]
    if (entries.length > 0 || hardState !== undefined || snapshot !== null || afterAppend.length > 0) {
      const written = this.#writtenMessage(ready)
      // `written` must follow the leader's self-acknowledgement, which looks up terms among the unstable entries.
      const responses = written === undefined ? afterAppend : [...afterAppend, written]
      const { term = 0, vote = NONE, commit = 0 } = hardState ?? {}
      messages.push(makeMessage('MsgStorageAppend', id, APPEND_THREAD, term, { vote, commit, entries, snapshot, responses }))
    }
    if (committedEntries.length > 0) {
      const responses = [appliedMessage(id, committedEntries)]
      messages.push(makeMessage('MsgStorageApply', id, APPLY_THREAD, 0, { entries: committedEntries, responses }))
    }
  }

  /**
   * Synchronous storage: the caller writes before it sends, so responses to other peers go into the Ready. Responses to this peer
   * wait for `advance`.
   */
  #routeAfterAppend(ready: Draft<Ready>, afterAppend: Message[]): void {
    const { id } = this.raft
    const messages = ready.messages as Message[]
    for (const m of afterAppend) (m.to === id ? this.#onAdvance : messages).push(m)
    this.#toStore = ready
    const written = this.#writtenMessage(ready)
    if (written !== undefined) this.#onAdvance.push(written)
    if (ready.committedEntries.length > 0) this.#onAdvance.push(appliedMessage(id, ready.committedEntries))
  }

  /**
   * The confirmation that all current unstable entries are durable; undefined if there is nothing to confirm.
   *
   * The message names the last unstable entry even if an earlier Ready started its write. Confirmations from an older term are
   * ignored, so the first confirmation of a new term must cover their entries.
   *
   * Ignoring them avoids an ABA problem. Suppose that entries x (term 1) are replaced by y (term 2), and then by x again (from
   * the leader of term 3). When the first write of x completes, x looks stable, but the pending write of y will overwrite it.
   */
  #writtenMessage(ready: Ready): Message | undefined {
    const { id, term, log } = this.raft
    const hasUnstable = log.unstable.length > 0
    if (!hasUnstable && ready.snapshot === undefined) return undefined
    return makeMessage('MsgStorageAppendResp', APPEND_THREAD, id, term, {
      index: hasUnstable ? log.lastIndex() : 0,
      logTerm: hasUnstable ? log.lastTerm() : 0,
      snapshot: ready.snapshot ?? null,
    })
  }

  #stepOwn(type: 'MsgProp' | 'MsgForgetLeader' | 'MsgReadIndex', fields?: MessageFields): void {
    this.raft.step(makeMessage(type, this.raft.id, NONE, 0, fields))
  }

  #hasNewSoftState(): boolean {
    return this.raft.lead !== this.#lastSoftState.lead || this.raft.state !== this.#lastSoftState.raftState
  }

  #hasNewHardState(): boolean {
    const { term, vote, log } = this.raft
    const last = this.#lastHardState
    return term !== last.term || vote !== last.vote || log.committed !== last.commit
  }
}

function appliedMessage(id: RaftId, entries: readonly Entry[]): Message {
  return makeMessage('MsgStorageApplyResp', APPLY_THREAD, id, 0, { entries })
}

/** The node that each storage has served last. */
const storageUsers = new WeakMap<object, number>()

/** A node has no `stop`, so a storage that is shared cannot be told from one that is handed on, and is not refused. */
function claimStorage({ id, storage }: RaftOptions): void {
  const user = storageUsers.get(storage) ?? id
  if (user !== id)
    warnProcess(
      `RawNode: storage: node ${user} uses it, and would overwrite the log and the vote of node ${id}; give each its own`,
    )
  storageUsers.set(storage, id)
}

function forgottenStep(message: string): SkeinError {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `RawNode.${message}`, { what: 'RawNode', reason: 'not-applicable' })
}

/** A trip through JSON spoils all bytes of a message, so one entry tells. */
function rejectLostBytes({ type, from, entries, context, snapshot }: Message): void {
  const bytes = entries[0]?.data ?? snapshot?.data ?? context
  if (typeof bytes !== 'object' || bytes === null || ArrayBuffer.isView(bytes)) return
  const message = `${type} from ${from}: its data is no Uint8Array. To send messages as text, use encodeMessage and decodeMessage`
  throw new SkeinError('ERR_SKEIN_BAD_MESSAGE', message, { path: 'data' })
}
