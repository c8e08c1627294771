/** Puts the core's decisions into words. The outcome always comes from the core; this file only names the rule behind it. */
import type { Message } from '../../raft/core/index.js'
import { commonLength, type ServerView } from './server.js'

/** A sentence, and its section in Ongaro's thesis "Consensus: Bridging Theory and Practice" (2014). */
export type Explanation = readonly [text: string, section: string]

export interface Decision {
  readonly was: ServerView
  readonly now: ServerView
  readonly received: Message | undefined
  readonly reply: Message | undefined
}

export function* explain(decision: Decision): Generator<Explanation> {
  yield* explainRole(decision)
  if (decision.received !== undefined) yield* explainReply(decision, decision.received)
  yield* explainLog(decision)
  yield* explainCommit(decision)
}

export function namesOf(ids: readonly number[]): string {
  return ids.map((id) => `S${id}`).join(', ')
}

function* explainRole({ was, now, received, reply }: Decision): Generator<Explanation> {
  const who = `S${now.id}`
  if (reply?.type === 'MsgPreVoteResp' && reply.to === now.id)
    yield [`${who} times out and asks whether it could win, without raising its term.`, '9.6']
  if (now.role === 'pre-candidate' || (now.role === was.role && now.term === was.term)) return
  if (now.role === 'leader') yield [`${who} leads term ${now.term}: ${majorityOf(now)} voted for it.`, '3.4']
  else if (now.role === 'candidate') {
    const campaigns = `starts term ${now.term}, votes for itself and asks for votes.`
    if (received?.type === 'MsgTimeoutNow') yield [`At the leader's request, ${who} ${campaigns}`, '3.10']
    else if (was.role === 'pre-candidate') yield [`${who} wins the pre-vote, ${campaigns}`, '9.6']
    else yield [`${who} times out, ${campaigns}`, '3.4']
  } else if (now.term > was.term) {
    if (was.role === 'leader' || was.role === 'candidate') yield [`${who} sees the newer term ${now.term} and steps down.`, '3.3']
    else if (received?.type !== 'MsgVote') yield [`${who} adopts the newer term ${now.term}.`, '3.3']
  } else if (was.role === 'leader') {
    if (now.role === 'joining') yield [`${who} steps down: its own removal is committed.`, '4.2.2']
    else yield [`${who} steps down: no majority replied within an election timeout.`, '6.2']
  } else if (was.role.endsWith('candidate') && received !== undefined) {
    const why = received.type.endsWith('Resp') ? 'it can no longer win' : `S${received.from} leads this term`
    yield [`${who} ends its campaign: ${why}.`, '3.4']
  }
}

function* explainReply(decision: Decision, { type, from, term, index, logTerm }: Message): Generator<Explanation> {
  const { was, now, reply } = decision
  const who = `S${now.id}`
  if (from === now.id || type === 'MsgStorageAppendResp') return
  if (term > 0 && term < was.term)
    yield [`${who} disregards S${from}: term ${term} is older than its own term ${was.term}.`, '3.3']
  else if (type === 'MsgVote' || type === 'MsgPreVote') yield explainVote(decision, decision.received!)
  else if (type === 'MsgApp' && reply?.reject)
    yield [`${who} rejects the append: it has no entry ${index} of term ${logTerm}. S${from} must try an earlier index.`, '3.5']
}

function explainVote({ now, reply }: Decision, { type, from, term, index, logTerm }: Message): Explanation {
  const [who, vote] = [`S${now.id}`, type === 'MsgVote' ? 'vote' : 'pre-vote']
  if (reply === undefined) return [`${who} ignores the request of S${from}: the leader is still active.`, '4.2.3']
  if (!reply.reject)
    return [
      `${who} grants S${from} its ${vote} for term ${term}: the candidate's log is up to date.`,
      type === 'MsgVote' ? '3.4' : '9.6',
    ]
  const refuses = `${who} refuses S${from} its ${vote}`
  const lastTerm = now.log.at(-1)?.term ?? 0
  if (lastTerm > logTerm) return [`${refuses}: its own log ends in a newer term (${lastTerm} > ${logTerm}).`, '3.6.1']
  if (lastTerm === logTerm && now.log.length > index)
    return [`${refuses}: its own log is longer (${now.log.length} > ${index}).`, '3.6.1']
  return [`${refuses}: it already ${now.vote === 0 ? 'follows a leader' : `voted for S${now.vote}`} in term ${now.term}.`, '3.4']
}

function* explainLog({ was, now, received }: Decision): Generator<Explanation> {
  if (now.log === was.log) return
  const who = `S${now.id}`
  if (received?.type === 'MsgSnap') {
    yield [`${who} installs a snapshot up to entry ${now.log.length}: the leader has discarded those entries.`, '5.1']
    return
  }
  const kept = commonLength(was.log, now.log)
  if (kept < was.log.length) yield [`${who} deletes ${span(kept, was.log.length)}: the leader's log differs there.`, '3.5']
  const appends = `${who} appends ${span(kept, now.log.length)} (${now.log.at(-1)?.text})`
  if (now.role !== 'leader') yield [`${appends}: its log matches the leader's up to there.`, '3.5']
  else if (was.role === 'leader') yield [`${appends} and starts to replicate it.`, '3.5']
  else yield [`${appends}, to have an entry of its own term to commit.`, '6.4']
}

function* explainCommit({ was, now }: Decision): Generator<Explanation> {
  const who = `S${now.id}`
  if (now.commit > was.commit) {
    const entries = span(was.commit, now.commit)
    if (was.role === 'leader') yield [`${who} commits ${entries}: ${majorityOf(was)} has entry ${now.commit} on disk.`, '3.5']
    else yield [`${who} learns of the commit and may apply ${entries}.`, '3.5']
  } else if (now.majorityIndex > Math.max(was.majorityIndex, now.commit)) {
    yield [`${who} may not commit entry ${now.majorityIndex}: a majority has it, but it is from an older term.`, '3.6.2']
  }
  if (now.conf !== was.conf && now.role === 'leader')
    yield [`${who} now needs ${majorityOf(now)} among ${namesOf(now.conf.voters)}.`, '4.1']
  if (now.readsAnswered > was.readsAnswered) yield [`${who} may answer the read: a majority confirmed the leader.`, '6.4']
}

function majorityOf({ conf: { voters } }: ServerView): string {
  return `a majority (${Math.floor(voters.length / 2) + 1} of ${voters.length})`
}

function span(after: number, last: number): string {
  return last === after + 1 ? `entry ${last}` : `entries ${after + 1}–${last}`
}
