/**
 * Lets the grader catch a student's follower that commits entries which the leader has not verified. Figure 2 of the Raft paper
 * lets a leader send any part of its log with its current leaderCommit. Most leaders always send enough to overwrite a follower's
 * diverged entries, which hides the bug, so the grader builds a shorter request itself.
 */
import type { GraderMessage } from './actions.js'
import type { LeaderLogs } from './leaders.js'
import type { RpcFields } from './rpc.js'

/** Any other field may describe the entries, and would be wrong for other entries. */
const knownFields = ['term', 'prevLogIndex', 'prevLogTerm', 'entries', 'leaderCommit', 'leaderId', 'leader', 'from', 'to', 'type']

/** `request` with the position and entries of `earlier`. Undefined unless the leader's log has those entries. */
export function withEntriesOf(request: GraderMessage, earlier: GraderMessage, leaders: LeaderLogs): GraderMessage | undefined {
  const { term, index, logTerm, lastIndex } = earlier.rpc
  if ([request, earlier].some(({ rpc, replyTo }) => rpc.kind !== 'appendEntries' || replyTo !== undefined)) return undefined
  if (term >= request.term || leaders.agreeUpTo(term, request.term, lastIndex) < lastIndex) return undefined
  const [fields, old] = [JSON.parse(request.json) as RpcFields, JSON.parse(earlier.json) as RpcFields]
  if (Object.keys({ ...fields, ...old }).some((name) => !knownFields.includes(name))) return undefined
  const json = JSON.stringify({ ...fields, prevLogIndex: index, prevLogTerm: old.prevLogTerm, entries: old.entries })
  return { ...request, json, rpc: { ...request.rpc, index, logTerm, lastIndex }, deliveries: 0, isShortened: true }
}
