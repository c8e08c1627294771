/**
 * The Raft candidate role: counts the votes of an election, and returns to follower if another peer wins. A pre-candidate first
 * tests whether it would win, without raising its term. Message names follow etcd/raft.
 */
import { campaign, hasUnappliedConfChange } from './campaign.js'
import { proposalDropped } from './errors.js'
import { handleAppend, handleHeartbeat, handleSnapshot } from './follower.js'
import type { Message } from './messages.js'
import { broadcastAppend } from './replication.js'
import type { Server } from './server.js'
import { NONE } from './state.js'

/** Handles a message as candidate or pre-candidate. */
export function stepCandidate(raft: Server, m: Message): void {
  switch (m.type) {
    case 'MsgProp':
      throw proposalDropped('campaigning')
    case 'MsgApp':
      raft.becomeFollower(m.term, m.from) // the message has our term, so another candidate won this election
      handleAppend(raft, m)
      return
    case 'MsgHeartbeat':
      raft.becomeFollower(m.term, m.from)
      handleHeartbeat(raft, m)
      return
    case 'MsgSnap':
      raft.becomeFollower(m.term, m.from)
      handleSnapshot(raft, m)
      return
    case 'MsgVoteResp':
      if (raft.state === 'StateCandidate') countVote(raft, m)
      return
    case 'MsgPreVoteResp':
      if (raft.state === 'StatePreCandidate' && !isStaleGrant(raft, m)) countVote(raft, m)
      return
    default:
  }
}

/**
 * A pre-vote is granted for the next term. A grant for another term answers an earlier campaign. `electionsAsInEtcd` turns this
 * check off, for etcd's test scripts.
 */
function isStaleGrant(raft: Server, m: Message): boolean {
  return !m.reject && m.term !== raft.term + 1 && !raft.options.electionsAsInEtcd
}

function countVote(raft: Server, m: Message): void {
  learnCommit(raft, m)
  if (hasUnappliedConfChange(raft)) {
    // The voter set is about to change and may no longer include this peer.
    raft.becomeFollower(raft.term, NONE)
    return
  }
  raft.tracker.recordVote(m.from, m.reject ? 'rejected' : 'granted')
  switch (raft.tracker.voteResult()) {
    case 'VoteWon':
      if (raft.state === 'StatePreCandidate') {
        campaign(raft, 'election')
        return
      }
      raft.becomeLeader()
      broadcastAppend(raft)
      return
    case 'VoteLost':
      raft.becomeFollower(raft.term, NONE)
      return
    case 'VotePending':
  }
}

/**
 * A rejected vote carries the voter's last committed entry. If our log has that entry, commit up to it. The newly committed
 * entries may include a configuration change.
 */
function learnCommit({ log }: Server, { reject, commit, logTerm }: Message): void {
  if (reject && commit > log.committed && log.matches(commit, logTerm)) log.commitTo(commit)
}
