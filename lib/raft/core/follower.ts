/**
 * The Raft follower role: accepts the leader's entries, heartbeats and snapshots, and forwards proposals and reads to it. Message
 * names follow etcd/raft, and "thesis" refers to Ongaro's 2014 dissertation.
 */
import { hup } from './campaign.js'
import { otherHistory, proposalDropped } from './errors.js'
import type { RaftLog } from './log.js'
import type { Message } from './messages.js'
import { adoptConf } from './reconfigure.js'
import type { Server } from './server.js'
import { NONE, type Snapshot } from './state.js'

/** Handles a message as follower. */
export function stepFollower(raft: Server, m: Message): void {
  switch (m.type) {
    case 'MsgProp':
      if (raft.lead === NONE) throw proposalDropped('no-leader')
      if (raft.options.disableProposalForwarding) throw proposalDropped('forwarding-disabled')
      raft.forward(m, raft.lead)
      return
    case 'MsgApp':
      recordLeaderContact(raft, m)
      handleAppend(raft, m)
      return
    case 'MsgHeartbeat':
      recordLeaderContact(raft, m)
      handleHeartbeat(raft, m)
      return
    case 'MsgSnap':
      recordLeaderContact(raft, m)
      handleSnapshot(raft, m)
      return
    case 'MsgTransferLeader':
      if (raft.lead !== NONE) raft.forward(m, raft.lead)
      return
    case 'MsgReadIndex':
      // A follower is the witness of its own reads only.
      if (raft.lead !== NONE) raft.forward(m.from === raft.id ? { ...m, index: raft.term } : m, raft.lead)
      return
    case 'MsgForgetLeader':
      // With lease reads the old leader counts on us not to vote for another.
      if (raft.options.readOnlyOption !== 'lease' && raft.options.votePromise === 0) raft.lead = NONE
      return
    case 'MsgTimeoutNow':
      // No pre-vote: the leader asked, so we are not coming back from a partition.
      hup(raft, 'transfer')
      return
    case 'MsgReadIndexResp':
      if (m.entries.length === 1) raft.readStates.push({ index: m.index, requestCtx: m.entries[0]!.data })
      return
    default:
  }
}

function recordLeaderContact(raft: Server, m: Message): void {
  raft.electionElapsed = 0
  raft.lead = m.from
}

/** Thesis §3.5: appends if the preceding entry matches. Otherwise rejects with a hint of where the logs may match. */
export function handleAppend(raft: Server, m: Message): void {
  const { log } = raft
  rejectOtherHistory(log, m)
  if (m.index < log.committed) {
    // The message is stale. Committed entries match the leader's log, as far as they can be compared.
    raft.send('MsgAppResp', m.from, { index: log.committed })
    return
  }
  const lastNew = log.maybeAppend({ prevIndex: m.index, prevTerm: m.logTerm, entries: m.entries }, m.commit)
  if (lastNew !== undefined) {
    raft.send('MsgAppResp', m.from, { index: lastNew })
    return
  }
  const hint = log.findConflictByTerm(Math.min(m.index, log.lastIndex()), m.logTerm)
  raft.send('MsgAppResp', m.from, { index: m.index, reject: true, rejectHint: hint.index, logTerm: hint.term })
}

/**
 * A leader has every committed entry (thesis §3.6.3). A conflict with our committed entries means that some member lost
 * acknowledged entries and elected a leader without them. Replying would acknowledge entries that this peer does not have.
 * Compacted entries cannot be compared.
 * @throws {RaftError} ERR_OTHER_HISTORY
 */
function rejectOtherHistory(log: RaftLog, { index, logTerm, entries }: Message): void {
  rejectOtherEntry(log, index, logTerm)
  for (const entry of entries) {
    if (entry.index > log.committed) return
    rejectOtherEntry(log, entry.index, entry.term)
  }
}

function rejectOtherEntry(log: RaftLog, index: number, term: number): void {
  const ours = index > log.committed ? undefined : log.term(index)
  if (ours !== undefined && ours !== term) throw otherHistory({ index, ours, theirs: term })
}

/**
 * The response's `index` carries the vote promise: for how long this peer will not vote for another. The leader's lease relies on
 * it.
 */
export function handleHeartbeat(raft: Server, m: Message): void {
  raft.log.commitTo(m.commit)
  raft.ticksSincePromise = 0
  raft.send('MsgHeartbeatResp', m.from, { context: m.context, index: raft.options.votePromise })
}

/** Thesis §5.1. Whether or not the snapshot is restored, the response reports the last index known to match. */
export function handleSnapshot(raft: Server, m: Message): void {
  if (m.snapshot !== null) rejectOtherEntry(raft.log, m.snapshot.index, m.snapshot.term)
  const restored = m.snapshot !== null && restore(raft, m.snapshot)
  raft.send('MsgAppResp', m.from, { index: restored ? raft.log.lastIndex() : raft.log.committed })
}

/** Restores a snapshot and its configuration. Returns false if the snapshot is unnecessary or excludes this peer. */
function restore(raft: Server, snapshot: Snapshot): boolean {
  const { log } = raft
  if (snapshot.index <= log.committed) return false
  const { voters, votersOutgoing, learners } = snapshot.confState
  // Ignore a configuration that excludes this peer. `learnersNext` needs no check: it is a subset of the outgoing voters.
  if (!voters.includes(raft.id) && !votersOutgoing.includes(raft.id) && !learners.includes(raft.id)) return false
  if (log.matches(snapshot.index, snapshot.term)) {
    // The log already covers the snapshot. Committing is faster than restoring and keeps the later entries.
    log.commitTo(snapshot.index)
    return false
  }
  log.restore(snapshot)
  raft.restoredIndex = snapshot.index
  raft.tracker = raft.newTracker()
  adoptConf(raft, snapshot.confState)
  return true
}
