/**
 * Writes the Raft lab's explanations for students, by comparing a server's state before and after one input to the Raft core. The
 * outcome always comes from the core; the explanation only names the rule behind it.
 */
import type { Message } from '../../raft/core/index.js'
import type { RaftRule } from './rules.js'
import { commonLength, type ServerView } from './server.js'
import type { ThesisDeviation } from './thesis-deviations.js'

export interface ExplanationFlags {
  /** The presenting mode pauses here, unless a lesson has captions of its own. */
  readonly isKey?: boolean
  /** Raft forbids this decision. It was possible because the rule is off, or because a disk was erased. */
  readonly breach?: RaftRule | 'disk'
  /** Set if skein's Raft core deviates here from the published algorithm. */
  readonly departure?: ThesisDeviation
}

/** A sentence, and its section in the extended Raft paper, such as `§5.2`. What the paper lacks is cited as `thesis §9.6`. */
export type Explanation = readonly [text: string, section: string, marks?: ExplanationFlags]

export interface CoreDecision {
  readonly was: ServerView
  readonly now: ServerView
  readonly received: Message | undefined
  readonly reply: Message | undefined
  /** The rules of Raft that the student has switched off. */
  readonly off: readonly RaftRule[]
}

const keyMoment: ExplanationFlags = { isKey: true }

export function* explainDecision(decision: CoreDecision): Generator<Explanation> {
  yield* explainRole(decision)
  if (decision.received !== undefined) yield* explainReply(decision, decision.received)
  yield* explainLog(decision)
  yield* explainCommit(decision)
  yield* explainRead(decision)
}

export function namesOf(ids: readonly number[]): string {
  return ids.map((id) => `S${id}`).join(', ')
}

function* explainRole({ was, now, received, reply }: CoreDecision): Generator<Explanation> {
  const who = `S${now.id}`
  if (reply?.type === 'MsgPreVoteResp' && reply.to === now.id)
    yield [`${who} times out and asks whether it could win, without raising its term.`, 'thesis §9.6']
  if (now.role === 'pre-candidate' || (now.role === was.role && now.term === was.term)) return
  if (now.role === 'leader') yield [`${who} leads term ${now.term}: ${majorityOf(now)} voted for it.`, '§5.2', keyMoment]
  else if (now.role === 'candidate') {
    const campaigns = `starts term ${now.term}, votes for itself and asks for votes.`
    if (received?.type === 'MsgTimeoutNow') yield [`At the leader's request, ${who} ${campaigns}`, 'thesis §3.10']
    else if (was.role === 'pre-candidate') yield [`${who} wins the pre-vote, ${campaigns}`, 'thesis §9.6']
    else yield [`${who} times out, ${campaigns}`, '§5.2', keyMoment]
  } else if (now.term > was.term) {
    if (was.role === 'leader' || was.role === 'candidate')
      yield [`${who} sees the newer term ${now.term} and steps down.`, '§5.1', keyMoment]
    else if (received?.type !== 'MsgVote') yield [`${who} adopts the newer term ${now.term}.`, '§5.1']
  } else if (was.role === 'leader') {
    if (now.role === 'joining') yield [`${who} steps down: its own removal is committed.`, 'thesis §4.2.2']
    else yield [`${who} steps down: no majority replied within an election timeout.`, 'thesis §6.2', keyMoment]
  } else if (was.role.endsWith('candidate') && received !== undefined) {
    if (received.type.endsWith('Resp'))
      yield [`${who} ends its campaign: it can no longer win.`, '§5.2', { departure: 'givingUp' }]
    else yield [`${who} ends its campaign: S${received.from} leads this term.`, '§5.2']
  }
}

function* explainReply(decision: CoreDecision, { type, from, term, index, logTerm }: Message): Generator<Explanation> {
  const { was, now, reply, off } = decision
  const who = `S${now.id}`
  if (from === now.id || type === 'MsgStorageAppendResp') return
  if (term > 0 && term < was.term) {
    const older = `term ${term} is older than its own term ${was.term}.`
    const isObeyed = off.includes('term-check') && was.role !== 'leader' && (type === 'MsgApp' || type === 'MsgHeartbeat')
    const hasNoResponse = reply === undefined && !type.endsWith('Resp')
    if (isObeyed) yield [`${who} obeys S${from}, although ${older}`, '§5.1', { breach: 'term-check' }]
    else yield [`${who} disregards S${from}: ${older}`, '§5.1', hasNoResponse ? { departure: 'staleTerm' } : {}]
  } else if (type === 'MsgVote' || type === 'MsgPreVote') yield explainVote(decision, decision.received!)
  else if (type === 'MsgApp' && reply?.reject)
    yield [`${who} rejects the append: it has no entry ${index} of term ${logTerm}. S${from} must try an earlier index.`, '§5.3']
}

function explainVote({ was, now, reply, off }: CoreDecision, { type, from, term, index, logTerm }: Message): Explanation {
  const [who, vote] = [`S${now.id}`, type === 'MsgVote' ? 'vote' : 'pre-vote']
  if (reply === undefined) return [`${who} ignores the request of S${from}: the leader is still active.`, 'thesis §4.2.3']
  const ahead = howLogIsAhead(now, index, logTerm)
  if (reply.reject) {
    const rejects = `${who} refuses S${from} its ${vote}`
    if (ahead !== undefined && !off.includes('up-to-date')) return [`${rejects}: ${ahead}.`, '§5.4.1', keyMoment]
    if (now.vote === 0)
      return [`${rejects}: it already follows a leader in term ${now.term}.`, '§5.2', { departure: 'knownLeader' }]
    return [`${rejects}: it already voted for S${now.vote} in term ${now.term}.`, '§5.2']
  }
  const grants = `${who} grants S${from} its ${vote} for term ${term}`
  if (type === 'MsgVote' && term === was.term && was.vote !== 0 && was.vote !== from)
    return [`${grants}, although it already voted for S${was.vote}.`, '§5.2', { breach: 'one-vote' }]
  if (ahead !== undefined) return [`${grants}, although ${ahead}.`, '§5.4.1', { breach: 'up-to-date' }]
  return [`${grants}: the candidate's log is up to date.`, type === 'MsgVote' ? '§5.2' : 'thesis §9.6']
}

/** Compares a voter's log with the last entry of a candidate. Undefined if the candidate is up to date. */
function howLogIsAhead({ log }: ServerView, index: number, logTerm: number): string | undefined {
  const lastTerm = log.at(-1)?.term ?? 0
  if (lastTerm > logTerm) return `its own log ends in a newer term (${lastTerm} > ${logTerm})`
  return lastTerm === logTerm && log.length > index ? `its own log is longer (${log.length} > ${index})` : undefined
}

function* explainLog({ was, now, received }: CoreDecision): Generator<Explanation> {
  if (now.log === was.log) return
  const who = `S${now.id}`
  if (received?.type === 'MsgSnap') {
    yield [`${who} installs a snapshot up to entry ${now.log.length}: the leader has discarded those entries.`, '§7', keyMoment]
    return
  }
  const retained = commonLength(was.log, now.log)
  if (retained < was.log.length)
    yield [`${who} deletes ${span(retained, was.log.length)}: the leader's log differs there.`, '§5.3', keyMoment]
  const appends = `${who} appends ${span(retained, now.log.length)} (${now.log.at(-1)?.text})`
  if (now.role !== 'leader') yield [`${appends}: its log matches the leader's up to there.`, '§5.3']
  else if (was.role === 'leader') yield [`${appends} and starts to replicate it.`, '§5.3']
  else yield [`${appends}, to have an entry of its own term to commit.`, '§8']
}

function* explainCommit(decision: CoreDecision): Generator<Explanation> {
  const { was, now, received } = decision
  const who = `S${now.id}`
  if (now.commit > was.commit) {
    const marks: ExplanationFlags = received?.type.endsWith('VoteResp') ? { departure: 'commitByVote' } : {}
    if (was.role === 'leader' && now.term === was.term) yield explainLeadersCommit(decision)
    else yield [`${who} learns of the commit and may apply ${span(was.commit, now.commit)}.`, '§5.3', marks]
  } else if (now.majorityIndex > Math.max(was.majorityIndex, now.commit)) {
    yield [
      `${who} may not commit entry ${now.majorityIndex}: a majority has it, but it is from an older term.`,
      '§5.4.2',
      keyMoment,
    ]
  }
  if (now.conf !== was.conf && now.role === 'leader')
    yield [`${who} now needs ${majorityOf(now)} among ${namesOf(now.conf.voters)}.`, 'thesis §4.1', keyMoment]
}

function explainLeadersCommit({ was, now, off }: CoreDecision): Explanation {
  const commits = `S${now.id} commits ${span(was.commit, now.commit)}`
  const { term } = now.log[now.commit - 1]!
  if (off.includes('majority') && now.majorityIndex < now.commit)
    return [`${commits} without waiting for a majority.`, '§5.3', { breach: 'majority' }]
  if (term < now.term)
    return [`${commits} by counting copies, although it is from the older term ${term}.`, '§5.4.2', { breach: 'current-term' }]
  const changesVoters = now.log.slice(was.commit, now.commit).some(({ text }) => /^(voter|remove)/.test(text))
  const marks: ExplanationFlags = changesVoters ? { ...keyMoment, departure: 'members' } : keyMoment
  return [`${commits}: ${majorityOf(was)} has entry ${now.commit} on disk.`, '§5.3', marks]
}

function* explainRead({ was, now, off }: CoreDecision): Generator<Explanation> {
  if (now.readsServed === was.readsServed) return
  if (!off.includes('quorum-read')) yield [`S${now.id} may answer the read: a majority confirmed the leader.`, '§8']
  else yield [`S${now.id} serves the read, although no majority has confirmed the leader.`, '§8', { breach: 'quorum-read' }]
}

function majorityOf({ conf: { voters } }: ServerView): string {
  return `a majority (${Math.floor(voters.length / 2) + 1} of ${voters.length})`
}

function span(after: number, last: number): string {
  return last === after + 1 ? `entry ${last}` : `entries ${after + 1}–${last}`
}
