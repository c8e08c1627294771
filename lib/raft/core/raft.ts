/**
 * The centre of the Raft algorithm. It does no I/O: `tick` and `step` change its state and queue messages. Names follow
 * etcd/raft: `MsgHup` starts an election, `MsgBeat` triggers heartbeats, `MsgApp` carries entries, and `MsgStorage…Resp` reports
 * that local writing or applying has finished. "Thesis" refers to Ongaro's 2014 dissertation.
 */
import { assert } from '../../base/assert.js'
import { SkeinError } from '../../base/errors.js'
import { randomBelow } from '../../base/random.js'
import { hup, isTransferVote, successorRank } from './campaign.js'
import { stepCandidate } from './candidate.js'
import { entriesSizeBytes, payloadSizeBytes } from './entries.js'
import { stepFollower } from './follower.js'
import { advanceCommit, appendAsLeader, leaveJointIfDue, stepLeader } from './leader.js'
import { Lease } from './lease.js'
import { RaftLog } from './log.js'
import { Tracker } from './membership.js'
import { type Message, type MessageFields, type MessageType, makeMessage } from './messages.js'
import type { ResolvedRaftOptions } from './options.js'
import { ReadQueue } from './read-queue.js'
import type { Server } from './server.js'
import { StandbyWait } from './standby-wait.js'
import { type HardState, NONE, type RaftId, type RaftState, type ReadState, type SoftState } from './state.js'
import { abortTransfer } from './transfer.js'

/** The ticks of two followers can be one apart, and the second tick is for the election. */
const ticksPerTurn = 2

/**
 * The state of one peer and the rules that hold in every role: terms, votes, timeouts (thesis §3.3–§3.6).
 * What only one role does lives in follower.ts, candidate.ts and leader.ts.
 */
export class Raft implements Server {
  readonly id: RaftId
  readonly options: ResolvedRaftOptions
  readonly log: RaftLog
  /** The members, their replication progress, and the votes of the current election. */
  tracker: Tracker

  term = 0
  vote: RaftId = NONE
  lead: RaftId = NONE
  state: RaftState = 'StateFollower'

  /** Messages that may be sent immediately. */
  messages: Message[] = []
  /** Messages that may be sent only after the pending state is durable. */
  messagesAfterAppend: Message[] = []
  readStates: ReadState[] = []

  /** Ticks since the election timeout last began, or since the leader last checked its quorum. */
  electionElapsed = 0
  heartbeatElapsed = 0
  randomizedElectionTimeout = 0
  /**
   * Ticks since this peer last responded to a heartbeat, which renews its vote promise (see `isBound`). Starts at 0 because it
   * may have responded just before a restart.
   */
  ticksSincePromise = 0

  /** Leader: the target of the leadership transfer in progress. */
  leadTransferee: RaftId = NONE
  /** Leader: no configuration change may be proposed before this index is applied. */
  pendingConfIndex = 0
  /** Leader: bytes of data proposed in this term and not yet applied. */
  uncommittedBytes = 0
  /** Leader: reads not yet confirmed. */
  reads = new ReadQueue()
  /** Leader: tracks how long no other peer can be elected. */
  lease = new Lease()
  /** Leader: delays a sole voter's commits. @internal */
  standbyWait = new StandbyWait()
  /** Index of the last snapshot restored; configuration changes up to it are part of it. */
  restoredIndex = 0

  constructor(options: ResolvedRaftOptions) {
    const { storage, asyncStorageWrites, maxCommittedSizePerReady } = options
    this.id = options.id
    this.options = options
    this.log = new RaftLog(storage, { maxApplyingBytes: maxCommittedSizePerReady, applyUnstable: !asyncStorageWrites })
    this.tracker = this.newTracker()
    const { hardState, confState } = storage.initialState()
    this.tracker.adopt(confState, this.log.lastIndex())
    if (hardState !== null) this.#load(hardState)
    if (options.applied !== undefined) this.#startAfter(options.applied)
    this.becomeFollower(this.term, NONE)
  }

  newTracker(): Tracker {
    return new Tracker({ maxMessages: this.options.maxInflightMsgs, maxBytes: this.options.maxInflightBytes })
  }

  #load({ term, vote, commit }: HardState): void {
    this.term = term
    this.vote = vote
    this.log.commitTo(commit)
  }

  #startAfter(applied: number): void {
    const [before, last] = [this.log.firstIndex() - 1, this.log.lastIndex()]
    if (applied < before || applied > last) {
      throw new SkeinError(
        'ERR_SKEIN_INVALID_OPTION',
        `applied: expected ${before} to ${last}, which this log can continue, got ${applied}: restore a matching snapshot`,
        { option: 'applied', got: applied },
      )
    }
    // An applied entry is committed, even if the commit index on disk lags behind (thesis §3.8).
    this.log.commitTo(applied)
    this.log.appliedTo(applied, 0)
  }

  get softState(): SoftState {
    return { lead: this.lead, raftState: this.state }
  }

  get hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed }
  }

  // --- time

  tick(ticks = 1): void {
    this.ticksSincePromise += ticks
    this.electionElapsed += ticks
    if (this.state === 'StateLeader') this.#tickLeader(ticks)
    else this.#tickElection()
  }

  #tickElection(): void {
    if (!this.promotable || this.electionElapsed < this.#electionTimeout()) return
    this.electionElapsed = 0
    this.stepLocal('MsgHup')
  }

  /**
   * The followers of a silent leader began their timeouts together, so they can take turns without a random wait. The first waits
   * one tick longer than the others refuse to vote. If an election fails, the leader is unknown, and the waits are random.
   */
  #electionTimeout(): number {
    const { ranksTimeouts, electionTick } = this.options
    const rank = ranksTimeouts && this.lead !== NONE ? successorRank(this.tracker.conf.voters, this.lead, this.id) : undefined
    return rank === undefined ? this.randomizedElectionTimeout : electionTick + 1 + ticksPerTurn * rank
  }

  #tickLeader(ticks: number): void {
    if (this.standbyWait.tick(this, ticks)) advanceCommit(this)
    this.heartbeatElapsed += ticks
    if (this.electionElapsed >= this.options.electionTick) {
      this.electionElapsed = 0
      if (this.options.checkQuorum) this.stepLocal('MsgCheckQuorum')
      // Abort a transfer that did not complete within an election timeout.
      abortTransfer(this)
      // A transfer may have blocked leaving the joint configuration. Retry now instead of waiting for the next write.
      leaveJointIfDue(this)
    }
    if (this.state !== 'StateLeader' || this.heartbeatElapsed < this.options.heartbeatTick) return
    this.heartbeatElapsed = 0
    this.stepLocal('MsgBeat')
  }

  /** Steps a local message. */
  stepLocal(type: MessageType): void {
    this.step(makeMessage(type, this.id, this.id, 0))
  }

  // --- messages in

  /**
   * @throws {RaftError} ERR_PROPOSAL_DROPPED
   * @throws {SkeinError} ERR_SKEIN_BAD_MESSAGE if it proposes a configuration change that does not decode
   */
  step(m: Message): void {
    // Term 0 marks local messages, and requests on their way to a leader of any term.
    if (m.term !== 0 && m.term !== this.term) {
      if (m.term < this.term) {
        this.#respondToStale(m)
        return
      }
      if (this.#shouldIgnore(m)) return
      this.#handleHigherTerm(m)
    }
    switch (m.type) {
      case 'MsgHup':
        hup(this, this.options.preVote ? 'pre-election' : 'election')
        return
      case 'MsgStorageAppendResp':
        if (m.index !== 0) this.log.unstable.stableTo(m.index, m.logTerm)
        if (m.snapshot !== null) this.#appliedSnapshot(m.snapshot.index)
        return
      case 'MsgStorageApplyResp':
        if (m.entries.length > 0) this.#appliedEntries(m)
        return
      case 'MsgVote':
      case 'MsgPreVote':
        if (!this.isBound || isTransferVote(m)) this.#handleVoteRequest(m)
        return
      default:
        this.#stepRole(m)
    }
  }

  #stepRole(m: Message): void {
    switch (this.state) {
      case 'StateFollower':
        stepFollower(this, m)
        return
      case 'StatePreCandidate':
      case 'StateCandidate':
        stepCandidate(this, m)
        return
      case 'StateLeader':
        stepLeader(this, m)
    }
  }

  /** Thesis §4.2.3: a peer with an active leader ignores vote requests, except those of a leadership transfer. */
  #shouldIgnore(m: Message): boolean {
    if (m.type !== 'MsgVote' && m.type !== 'MsgPreVote') return false
    const hasActiveLeader =
      this.isBound || (this.options.checkQuorum && this.lead !== NONE && this.electionElapsed < this.options.electionTick)
    return hasActiveLeader && !isTransferVote(m)
  }

  /**
   * True while this peer is bound by a promise not to vote or campaign (`votePromise`), possibly made before a restart. The
   * promise survives a term change, because a message from a term without a leader must not release it.
   */
  get isBound(): boolean {
    return this.options.votePromise > 0 && this.ticksSincePromise < this.options.electionTick
  }

  #handleHigherTerm(m: Message): void {
    // Pre-vote requests and grants carry a future term that no peer has entered yet.
    if (m.type === 'MsgPreVote' || (m.type === 'MsgPreVoteResp' && !m.reject)) return
    const fromLeader = m.type === 'MsgApp' || m.type === 'MsgHeartbeat' || m.type === 'MsgSnap'
    this.becomeFollower(m.term, fromLeader ? m.from : NONE)
  }

  #respondToStale(m: Message): void {
    const { checkQuorum, preVote } = this.options
    if ((checkQuorum || preVote) && (m.type === 'MsgHeartbeat' || m.type === 'MsgApp')) {
      // This peer raised its term while partitioned, and the leader's followers will not vote for it. Replying with the higher
      // term makes the leader step down, and the next election reunites the group.
      this.send('MsgAppResp', m.from)
    } else if (m.type === 'MsgPreVote') {
      // Without a rejection, a candidate with an older term and log could retry forever if pre-vote was enabled late.
      this.send('MsgPreVoteResp', m.from, { reject: true })
    } else if (m.type === 'MsgStorageAppendResp' && m.snapshot !== null) {
      // The entries of that write may have been replaced since. Its snapshot is committed, and so is valid in any term.
      this.#appliedSnapshot(m.snapshot.index)
    }
  }

  #handleVoteRequest(m: Message): void {
    const mayVote =
      this.vote === m.from ||
      (this.vote === NONE && this.lead === NONE) ||
      // Granting a pre-vote changes no state.
      (m.type === 'MsgPreVote' && m.term > this.term)
    const responseType = m.type === 'MsgVote' ? 'MsgVoteResp' : 'MsgPreVoteResp'
    // Learners vote too: the candidate may know of their promotion before they do.
    if (!mayVote || !this.log.isUpToDate(m.index, m.logTerm)) {
      this.send(responseType, m.from, { reject: true, ...(this.options.electionsAsInEtcd ? {} : this.#lastCommitted()) })
      return
    }
    // Reply with the request's term, because a pre-vote is granted for a future term.
    this.queue(makeMessage(responseType, this.id, m.from, m.term))
    if (m.type === 'MsgPreVote') return
    this.electionElapsed = 0
    this.vote = m.from
  }

  /** Sent with a rejected vote, so that the candidate can learn of a committed membership change. */
  #lastCommitted(): MessageFields {
    const { committed } = this.log
    return { commit: committed, logTerm: this.log.term(committed) ?? 0 }
  }

  // --- messages out

  /** Sends a message at the present term. */
  send(type: MessageType, to: RaftId, fields?: MessageFields): void {
    this.queue(makeMessage(type, this.id, to, this.term, fields))
  }

  /** Forwards a request to the leader. Proposals and reads carry no term, because a leader of any term may serve them. */
  forward(m: Message, to: RaftId): void {
    const term = m.type === 'MsgProp' || m.type === 'MsgReadIndex' ? 0 : this.term
    this.queue(makeMessage(m.type, m.from === NONE ? this.id : m.from, to, term, m))
  }

  queue(m: Message): void {
    const isRequest = m.type === 'MsgVote' && !this.options.electionsAsInEtcd
    if (isRequest || m.type === 'MsgAppResp' || m.type === 'MsgVoteResp' || m.type === 'MsgPreVoteResp') {
      // These messages are sent only after the write. They guarantee that entries are on disk, that no other candidate gets the
      // vote, or that this peer never campaigns again in this term.
      this.messagesAfterAppend.push(m)
      return
    }
    assert(m.to !== this.id, 'only promises are sent to oneself')
    this.messages.push(m)
  }

  // --- roles

  becomeFollower(term: number, lead: RaftId): void {
    this.#reset(term)
    this.lead = lead
    this.state = 'StateFollower'
  }

  /** Starts a pre-vote round without changing term or vote. */
  becomePreCandidate(): void {
    assert(this.state !== 'StateLeader', 'a leader does not campaign')
    this.tracker.resetVotes()
    this.lead = NONE
    this.state = 'StatePreCandidate'
  }

  becomeCandidate(): void {
    assert(this.state !== 'StateLeader', 'a leader does not campaign')
    this.#reset(this.term + 1)
    this.vote = this.id
    this.state = 'StateCandidate'
  }

  becomeLeader(): void {
    assert(this.state === 'StateCandidate', 'only a candidate wins')
    this.#reset(this.term)
    this.lead = this.id
    this.state = 'StateLeader'
    const self = this.tracker.get(this.id)
    assert(self !== undefined, 'a winner is a member')
    self.becomeReplicate()
    self.recentActive = true
    // There may be a configuration change among the entries not applied yet; looking for it would cost more than waiting.
    this.pendingConfIndex = this.log.lastIndex()
    // Thesis §3.6.2, §6.4: an entry of the new term, so that what came before it can be committed.
    const dropped = appendAsLeader(this, [{ type: 'EntryNormal', term: 0, index: 0, data: NO_DATA }])
    assert(dropped === undefined, 'an empty entry always fits')
  }

  #reset(term: number): void {
    // Keep the vote within the same term, because a peer votes only once per term (thesis §3.4).
    if (this.term !== term) {
      this.term = term
      this.vote = NONE
    }
    this.lead = NONE
    this.electionElapsed = 0
    this.heartbeatElapsed = 0
    const { electionTick, random } = this.options
    this.randomizedElectionTimeout = electionTick + randomBelow(random, electionTick)
    abortTransfer(this)
    this.tracker.resetVotes()
    const lastIndex = this.log.lastIndex()
    for (const peer of this.tracker.members) peer.reset(peer.id === this.id ? lastIndex : 0, lastIndex + 1)
    this.pendingConfIndex = 0
    this.uncommittedBytes = 0
    this.reads = new ReadQueue()
    this.lease = new Lease()
    this.standbyWait = new StandbyWait()
  }

  /** Whether this peer may campaign: it is a voter and has no snapshot waiting to be installed. */
  get promotable(): boolean {
    const self = this.tracker.get(this.id)
    return self !== undefined && !self.isLearner && !this.log.hasSnapshotPending
  }

  /** The leader's commit index is sure to be the newest one once an entry of its own term is committed. */
  committedInCurrentTerm(): boolean {
    return this.log.matches(this.log.committed, this.term)
  }

  // --- progress of applying

  #appliedEntries(m: Message): void {
    this.#appliedTo(m.entries.at(-1)!.index, entriesSizeBytes(m.entries))
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payloadSizeBytes(m.entries))
  }

  #appliedSnapshot(index: number): void {
    this.log.unstable.stableSnapshotTo(index)
    this.#appliedTo(index, 0)
  }

  #appliedTo(index: number, sizeBytes: number): void {
    // Applying may have been overtaken by a snapshot meanwhile.
    this.log.appliedTo(Math.max(index, this.log.applied), sizeBytes)
    leaveJointIfDue(this)
  }
}

const NO_DATA = new Uint8Array(0)
