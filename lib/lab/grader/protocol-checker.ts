/**
 * Part of the grader for students' Raft implementations. It cannot read a server's state, so it infers from the messages what
 * each server has "promised": the terms, votes and log entries that it must keep, even across a crash. A later message that
 * contradicts a promise is a violation. `conducts` holds this record for each server.
 */
import { LeaderLogs, type LeaderRecord, type LogTip, showTip } from './leaders.js'
import { commandOf, isFromLeader, numberOf, type RpcFields, type StudentEntry, type StudentRpc } from './rpc.js'
import type { RunViolations } from './violations.js'
import { VoteReplies } from './vote-replies.js'

/** What one server has shown and promised in its messages. */
export interface ObservedServerState {
  readonly id: number
  /** The highest term in its messages since its start, and at least `promisedTerm`. */
  term: number
  /** The highest term in which it has led, or answered a request of that term. It must survive a crash. */
  promisedTerm: number
  /** The candidate that it has voted for, by term. A vote for itself is entered once it leads; until then a crash may undo it. */
  readonly votes: Map<number, { readonly candidate: number; readonly restarts: number }>
  /** Where its log ended at each candidacy, by term. */
  readonly candidacies: Map<number, LogTip>
  /** Its last candidacy and its last leadership since its start; 0 for none. */
  candidateTerm: number
  ledTerm: number
  ballots: VoteReplies
  /** The term of the latest leader whose requests it has received or sent. */
  leaderTerm: number
  /** It must hold the log of that leader up to this index. */
  promisedIndex: number
  /** What could have made it lose entries since that promise. */
  since: 'append' | 'snapshot' | 'restart'
  restarts: number
  /** The index of the last snapshot that it was told to take since its start. */
  compacted: number
}

/** A server's obligations at the arrival of a request. The reply is checked against them, even if it is sent later. */
export interface RequestArrival {
  readonly term: number
  readonly tip: LogTip
}

/** Entries that a leader may keep behind its snapshot, to spare a slightly slow follower the whole snapshot. */
const trailingEntriesMax = 20
const lossAdvice = {
  append: 'Delete entries only where they conflict with new ones: a request may be late, or a copy',
  snapshot: 'Ignore a snapshot that the server already covers, and keep the entries that follow a snapshot',
  restart:
    'It has restarted since. Store the log before you reply or commit, keep it in every later store, and load it at the start',
} as const

/** Checks votes, terms and logs by the requests and replies alone. `CommitChecker` checks what is committed and applied. */
export class ProtocolChecker {
  readonly leaders = new LeaderLogs()
  readonly majority: number
  readonly conducts: readonly ObservedServerState[]
  /** The highest index that has rightly been committed. */
  committed = 0
  readonly #violations: RunViolations
  readonly #hasLogs: boolean

  /** With the `depth` of `terms`, which the election stage uses, log entries are not checked. */
  constructor(size: number, depth: 'terms' | 'logs', violations: RunViolations) {
    this.majority = Math.floor(size / 2) + 1
    this.#violations = violations
    this.#hasLogs = depth === 'logs'
    this.conducts = Array.from({ length: size }, (_, at) => ({
      id: at + 1,
      term: 0,
      promisedTerm: 0,
      votes: new Map(),
      candidacies: new Map(),
      candidateTerm: 0,
      ledTerm: 0,
      ballots: new VoteReplies(0),
      leaderTerm: 0,
      promisedIndex: 0,
      since: 'append',
      restarts: 0,
      compacted: 0,
    }))
  }

  of(id: number): ObservedServerState {
    return this.conducts[id - 1] as ObservedServerState
  }

  /** The server among `ids` that leads the highest term that any of them has shown. */
  leaderAmong(ids: readonly number[]): LeaderRecord | undefined {
    const term = Math.max(...ids.map((id) => this.of(id).term))
    return ids.some((id) => this.of(id).ledTerm === term) ? this.leaders.of(term) : undefined
  }

  restarted(id: number): void {
    const server = this.of(id)
    Object.assign(server, { term: server.promisedTerm, candidateTerm: 0, ledTerm: 0, compacted: 0, since: 'restart' })
    server.restarts++
  }

  /**
   * Checks a request that server `id` sends. `mayBeLate` means that it may have been prepared before the last request arrived, so
   * it need not reflect the server's latest promises.
   */
  requested(id: number, rpc: StudentRpc, entries: readonly StudentEntry[], timing: { readonly mayBeLate: boolean }): void {
    if (rpc.kind === 'other') return
    const server = this.of(id)
    if (rpc.kind === 'requestVote') {
      if (rpc.term <= server.candidateTerm) return
      if (!timing.mayBeLate) this.#checkTermPersisted(server, rpc)
      this.#campaigns(server, rpc)
      if (!timing.mayBeLate) this.#checkLogPersisted(server, rpc)
    } else {
      if (this.leaders.of(rpc.term)?.id !== id) this.#leads(server, rpc.term)
      if (rpc.term >= server.term) server.ledTerm = rpc.term
      if (this.#hasLogs) this.#checkAgainstOwnLog(server, rpc, entries)
    }
    server.term = Math.max(server.term, rpc.term)
  }

  arrived(id: number, rpc: StudentRpc): RequestArrival {
    const server = this.of(id)
    if (isFromLeader(rpc)) this.#follows(server, rpc.term)
    if (rpc.kind === 'installSnapshot' && server.since === 'append') server.since = 'snapshot'
    return { term: server.term, tip: this.#promisedTip(server) }
  }

  /** Checks that server `id` may refuse this request. `term` is the term in its reply. */
  rejected(id: number, from: number, rpc: StudentRpc, arrival: RequestArrival, term: number): void {
    const server = this.of(id)
    if (term < arrival.term) {
      const message = `S${id} replies to ${rpc.kind} with term ${term}, although it has been in term ${arrival.term}`
      this.#violations.brokeRule('current-term', message, termAdvice(server))
    }
    server.term = Math.max(server.term, term)
    if (term !== rpc.term) return
    server.promisedTerm = Math.max(server.promisedTerm, term)
    if (rpc.kind === 'appendEntries' && server.since === 'restart') this.#checkRejection(server, rpc, arrival.tip)
    const vote = server.votes.get(term)
    // Once the term has a leader, the voter's log may have grown. A server that has just started may wait for a leader (§6).
    if (rpc.kind === 'requestVote' && vote?.candidate === from && vote.restarts === server.restarts && server.leaderTerm < term) {
      const message = `S${id} refuses S${from} in term ${term}, after it has voted for S${from}`
      this.#violations.brokeRule(
        'repeated-vote',
        message,
        'The first reply can be lost, so accept a votedFor that is candidateId',
      )
    }
  }

  /** Checks that server `id` may grant this vote or acknowledge these entries, and records the promise. */
  accepted(id: number, from: number, rpc: StudentRpc, arrival: RequestArrival, reply: RpcFields): void {
    const server = this.of(id)
    if (rpc.term < arrival.term) {
      const message = `S${id} accepts ${rpc.kind} of term ${rpc.term}, although it has been in term ${arrival.term}`
      this.#violations.brokeRule('current-term', message, termAdvice(server))
    }
    server.term = Math.max(server.term, rpc.term)
    server.promisedTerm = Math.max(server.promisedTerm, rpc.term)
    if (rpc.kind === 'requestVote') this.#votes(server, from, rpc, arrival.tip)
    else if (this.#hasLogs) this.#acknowledges(server, rpc, reply)
  }

  /** The server must from now on hold the log of the leader of `term` up to `index`. */
  promises(server: ObservedServerState, term: number, index: number): void {
    const binding = this.leaders.agreeUpTo(term, server.leaderTerm, index)
    if (binding <= server.promisedIndex) return
    server.promisedIndex = binding
    server.since = 'append'
  }

  checkCompleteness(earlier: LeaderRecord, later: LeaderRecord): void {
    if (later.term <= earlier.term) return
    const lacking = this.leaders.agreeUpTo(earlier.term, later.term, earlier.committed) + 1
    if (lacking > earlier.committed) return
    const command = this.leaders.commandAt(earlier.term, lacking)
    const entry = `index ${lacking}${command ? ` (${commandOf(command)})` : ''}`
    const message = `S${later.id} leads term ${later.term} without ${entry}, which S${earlier.id} committed in term ${earlier.term}`
    this.#violations.end('leader-completeness', message)
  }

  #campaigns(server: ObservedServerState, { term, index, logTerm }: StudentRpc): void {
    const { id } = server
    const tip = { index, term: logTerm }
    // A leader may have appended entries, and been deposed before it sent anything.
    if (logTerm < term && this.leaders.of(logTerm) === undefined && server.candidacies.has(logTerm)) this.#leads(server, logTerm)
    if (index > 0 && (logTerm >= term || index <= (this.leaders.of(logTerm)?.base.index ?? index))) {
      const message = `S${id} says in requestVote of term ${term} that its log ${showTip(tip)}`
      this.#violations.end('log-matching', `${message}, but no earlier leader has created such an entry. The first index is 1`)
    }
    server.candidateTerm = term
    server.ballots = new VoteReplies(term)
    server.candidacies.set(term, tip)
  }

  #checkTermPersisted(server: ObservedServerState, { term }: StudentRpc): void {
    const { id } = server
    if (term <= server.promisedTerm) {
      const advice = server.restarts > 0 ? termAdvice(server) : 'Increment currentTerm first'
      const message = `S${id} starts an election for term ${term}, although it has been in term ${server.promisedTerm}`
      this.#violations.brokeRule('current-term', message, advice)
    }
  }

  #checkLogPersisted(server: ObservedServerState, { index, logTerm }: StudentRpc): void {
    const { id } = server
    const tip = { index, term: logTerm }
    const promised = this.#promisedTip(server)
    if (index < promised.index || this.leaders.termAt(logTerm, promised.index) !== promised.term) {
      const message = `S${id} has vouched for a log that ${showTip(promised)}, but its requestVote says that its log ${showTip(tip)}`
      this.#violations.brokeRule(
        'acknowledged-entries',
        message,
        index < promised.index || server.since === 'restart' ? logAdvice(server, lossAdvice.append) : undefined,
      )
    }
  }

  /** With a pre-vote, a server that has lost entries never campaigns. Only its rejection of the next entries shows the loss. */
  #checkRejection({ id }: ObservedServerState, { index }: StudentRpc, promised: LogTip): void {
    // A follower may refuse a request that begins among committed entries.
    if (index === 0 || index !== promised.index || index < this.committed) return
    const message = `S${id} has vouched for a log that ${showTip(promised)}, but refuses appendEntries that begins there`
    this.#violations.brokeRule('acknowledged-entries', message, lossAdvice.restart)
  }

  #votes(server: ObservedServerState, candidate: number, { term, index, logTerm }: StudentRpc, own: LogTip): void {
    const ownVote = server.candidateTerm === term ? { candidate: server.id, restarts: server.restarts } : undefined
    const earlier = server.votes.get(term) ?? ownVote
    if (earlier !== undefined && earlier.candidate !== candidate) {
      const advice =
        earlier.restarts < server.restarts
          ? 'It has restarted in between. Store votedFor before you reply or lead, keep it in every later store, and load it at the start'
          : undefined
      const message = `S${server.id} votes for S${candidate} in term ${term}, after it has voted for S${earlier.candidate}`
      this.#violations.brokeRule('one-vote', message, advice)
    }
    server.votes.set(term, { candidate, restarts: server.restarts })
    // A repeated vote promises nothing new, although the voter's log may have grown since.
    if (earlier?.candidate === candidate) return
    if (logTerm > own.term || (logTerm === own.term && index >= own.index)) return
    const theirs = showTip({ index, term: logTerm })
    const message = `S${server.id} votes for S${candidate}, whose log ${theirs}, although it has vouched for a log that ${showTip(own)}`
    const advice = logAdvice(server, 'Compare the last terms first, and then the lengths')
    this.#violations.brokeRule('election-restriction', message, advice)
  }

  #leads(server: ObservedServerState, term: number): void {
    const { id } = server
    if (!server.votes.has(term)) server.votes.set(term, { candidate: id, restarts: server.restarts })
    const voters = this.conducts.filter(({ votes }) => votes.get(term)?.candidate === id).map((voter) => `S${voter.id}`)
    if (voters.length < this.majority) {
      const message = `S${id} acts as the leader of term ${term} with the votes of ${voters.join(' and ') || 'no server'} only`
      this.#violations.brokeRule('majority-vote', message, server.ballots.advice(term, this.majority, server.ledTerm > 0))
    }
    const rival = this.leaders.of(term)
    if (rival !== undefined) this.#violations.end('election-safety', `S${rival.id} and S${id} both lead term ${term}`)
    const base = server.candidacies.get(term)
    if (base === undefined) this.#violations.end('majority-vote', `S${id} acts as the leader of term ${term} without an election`)
    const leadership = this.leaders.add(id, term, base)
    server.promisedTerm = Math.max(server.promisedTerm, term)
    this.#follows(server, term)
    for (const earlier of this.leaders.all()) this.checkCompleteness(earlier, leadership)
  }

  /** Entries that a later leader lacks were not committed, so the server may drop them at any time. */
  #follows(server: ObservedServerState, term: number): void {
    if (term <= server.leaderTerm) return
    server.promisedIndex = this.leaders.agreeUpTo(server.leaderTerm, term, server.promisedIndex)
    server.leaderTerm = term
  }

  #acknowledges(server: ObservedServerState, { kind, term, index, lastIndex }: StudentRpc, reply: RpcFields): void {
    const acknowledged = this.leaders.of(term)?.acknowledged
    acknowledged?.set(server.id, Math.max(acknowledged.get(server.id) ?? 0, lastIndex))
    // A follower may skip a request that begins among committed entries, and say in a field of its own how far its log goes.
    const maySkip = kind === 'appendEntries' && index < this.committed && Object.keys(reply).length > 2
    this.promises(server, term, maySkip ? index : lastIndex)
  }

  #checkAgainstOwnLog(
    { id, compacted }: ObservedServerState,
    { kind, term, index, logTerm }: StudentRpc,
    entries: readonly StudentEntry[],
  ): void {
    const expect = (at: number, sentTerm: number): void => {
      const ownTerm = this.leaders.termAt(term, at)
      if (sentTerm === ownTerm) return
      const message = `S${id} sends ${kind} that gives index ${at} the term ${sentTerm}`
      const base = showTip((this.leaders.of(term) as LeaderRecord).base)
      this.#violations.end('log-matching', `${message}. Expected term ${ownTerm}, because the log that won the election ${base}`)
    }
    expect(index, logTerm)
    for (const [offset, entry] of entries.entries()) {
      const at = index + 1 + offset
      expect(at, entry.term)
      const { commands } = this.leaders.of(entry.term) as LeaderRecord
      const [known, sent] = [commands.get(at), numberOf(entry.command)]
      if (known === undefined) commands.set(at, sent)
      else if (known !== sent) {
        const [before, now] = [known, sent].map((number) => (number === 0 ? 'a no-op' : commandOf(number)))
        this.#violations.end(
          'log-matching',
          `S${id} sends ${now} at index ${at} of term ${entry.term}, but that entry was ${before}`,
        )
      }
    }
    if (entries.length > 0 && index < compacted - trailingEntriesMax) {
      const message = `S${id} sends the entry at index ${index + 1}, although it has a snapshot through index ${compacted}`
      this.#violations.end('compaction', message, 'Discard the entries that a snapshot covers, and send installSnapshot instead')
    }
  }

  #promisedTip({ leaderTerm, promisedIndex }: ObservedServerState): LogTip {
    return { index: promisedIndex, term: this.leaders.termAt(leaderTerm, promisedIndex) }
  }
}

/** @param otherwise Fits unless a restart or a snapshot may be the cause. */
function logAdvice({ since, compacted }: ObservedServerState, otherwise: string): string | undefined {
  if (since !== 'append') return lossAdvice[since]
  return compacted === 0 ? otherwise : undefined
}

function termAdvice({ restarts }: ObservedServerState): string {
  return restarts > 0
    ? 'It has restarted. Store currentTerm before you reply, keep it in every later store, and load it at the start'
    : 'Refuse an older term, and reply with currentTerm'
}
