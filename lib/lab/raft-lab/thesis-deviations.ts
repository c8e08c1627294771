/**
 * Where skein's Raft core deviates from Ongaro's thesis. The Raft lab's page shows each text next to the decisions that it
 * affects.
 */
export const thesisDeviations = {
  givingUp: 'In the thesis, a candidate that cannot win waits for its timeout (§3.4).',
  members: 'In the thesis, a change of members counts once appended, so the new majority commits it (§4.1).',
  staleTerm: 'In the thesis, the server replies with its newer term (§3.3).',
  knownLeader: 'In the thesis, a server that has not voted in this term may still vote (§3.4).',
  commitByVote: 'In the thesis, only a leader passes on the commit index (§3.5).',
  stopping: 'The thesis has no such check: the server would go on, and could overwrite a committed entry.',
  heartbeats: 'In the thesis, a heartbeat is an AppendEntries without entries (§3.4).',
  storedCommit: 'In the thesis, a server forgets its commit index when it restarts (§3.8).',
}

export type ThesisDeviation = keyof typeof thesisDeviations

/** What skein does instead. */
export const skeinsWay: Record<ThesisDeviation, string> = {
  givingUp: 'A candidate gives up as soon as it can no longer win.',
  members: 'A change of members counts once it is applied, so the old majority commits it.',
  staleTerm: 'A server usually ignores a message of an older term.',
  knownLeader: 'A server that knows the leader of its term votes for no other candidate in that term.',
  commitByVote: "A refused vote carries the voter's commit index.",
  stopping: 'A server stops itself when a leader contradicts its committed entries.',
  heartbeats: 'Heartbeats are messages of their own.',
  storedCommit: 'The commit index is stored with the term and the vote.',
}
