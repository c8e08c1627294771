/**
 * The Raft leader role: appends proposals, handles the followers' responses and advances the commit index. Message names follow
 * etcd/raft, and "thesis" refers to Ongaro's 2014 dissertation.
 *
 * A follower is in `StateProbe` while the leader searches for where their logs match, in `StateReplicate` while entries are
 * streamed to it, and in `StateSnapshot` while it is sent a snapshot.
 */
import { assert } from '../../base/assert.js'
import { decodeConfChange, isConfChange } from './conf-change.js'
import { payloadSizeBytes } from './entries.js'
import { type DropReason, proposalDropped } from './errors.js'
import { isJoint } from './membership.js'
import type { Message } from './messages.js'
import type { Progress } from './progress.js'
import { acknowledgeReads, beatOf, releasePostponedReads, requestRead } from './reads.js'
import { maybeCommit } from './reconfigure.js'
import { broadcastAppend, broadcastHeartbeat, sendAppend, sendEntries } from './replication.js'
import type { Server } from './server.js'
import { type Entry, NONE } from './state.js'
import { continueTransfer, startTransfer } from './transfer.js'

/** Handles a message as leader. */
export function stepLeader(raft: Server, m: Message): void {
  switch (m.type) {
    case 'MsgBeat':
      broadcastHeartbeat(raft)
      return
    case 'MsgCheckQuorum':
      checkQuorum(raft)
      return
    case 'MsgProp': {
      const dropped = propose(raft, m.entries)
      if (dropped !== undefined) throw proposalDropped(dropped)
      return
    }
    case 'MsgReadIndex':
      requestRead(raft, m)
      return
    default: {
      const peer = raft.tracker.get(m.from)
      if (peer !== undefined) stepPeer(raft, peer, m)
    }
  }
}

/** Handles the messages that concern one member's progress. */
function stepPeer(raft: Server, peer: Progress, m: Message): void {
  switch (m.type) {
    case 'MsgAppResp':
      peer.recentActive = true
      if (m.reject) handleRejectedAppend(raft, peer, m)
      else handleAcceptedAppend(raft, peer, m)
      return
    case 'MsgHeartbeatResp':
      peer.recentActive = true
      peer.appendPaused = false
      // The peer lags or is still being probed. An append, even an empty one, reveals where its log ends.
      if (peer.match < raft.log.lastIndex() || peer.state === 'StateProbe') sendAppend(raft, peer)
      // The response echoes the heartbeat's number and the waiting reads in `context`. Its `index` says for how long the follower
      // promises not to vote for another peer, which the leader's read lease relies on.
      raft.lease.promised(m.from, beatOf(m.context), m.index)
      acknowledgeReads(raft, m.from, m.context)
      return
    case 'MsgSnapStatus':
      if (peer.state !== 'StateSnapshot') return
      if (m.reject) peer.abortSnapshot()
      else peer.becomeProbe()
      // After a success, wait for the follower's response. After a failure, wait for the next heartbeat before retrying.
      peer.appendPaused = true
      return
    case 'MsgUnreachable':
      // The pipelined appends were probably lost.
      if (peer.state === 'StateReplicate') peer.becomeProbe()
      // A sole voter may have waited for this learner.
      advanceCommit(raft)
      return
    case 'MsgTransferLeader':
      startTransfer(raft, peer)
      return
    default:
  }
}

/** Steps down unless a quorum was active since the last check (thesis §6.2), then resets the activity flags. */
function checkQuorum(raft: Server): void {
  if (!raft.tracker.quorumActive()) raft.becomeFollower(raft.term, NONE)
  for (const peer of raft.tracker.members) if (peer.id !== raft.id) peer.recentActive = false
}

function handleRejectedAppend(raft: Server, peer: Progress, m: Message): void {
  // None of our entries with a term above the hinted term can match. Skipping them takes one probe per term, not per entry.
  const hint = m.logTerm > 0 ? raft.log.findConflictByTerm(m.rejectHint, m.logTerm).index : m.rejectHint
  if (!peer.maybeDecreaseTo(m.index, hint)) return
  if (peer.state === 'StateReplicate') peer.becomeProbe()
  sendAppend(raft, peer)
}

function handleAcceptedAppend(raft: Server, peer: Progress, m: Message): void {
  const { log } = raft
  // A probed peer that confirms its known match index may return to replication, even though the index did not advance.
  const confirmed = peer.state === 'StateProbe' && peer.match === m.index
  if (!peer.maybeUpdate(m.index) && !confirmed) return
  if (peer.state === 'StateProbe') {
    peer.becomeReplicate()
  } else if (peer.state === 'StateReplicate') {
    peer.inflights.freeUpTo(m.index)
  } else if (peer.match + 1 >= log.firstIndex()) {
    // Our log now continues the follower's log, so the snapshot in flight is unnecessary.
    peer.becomeProbe()
    peer.becomeReplicate()
  }
  const isSelf = peer.id === raft.id
  if (!advanceCommit(raft) && !isSelf && peer.canBumpCommit(log.committed)) sendAppend(raft, peer)
  if (isSelf) return
  // The window may have opened by several messages.
  while (sendEntries(raft, peer));
  continueTransfer(raft, peer)
}

/** Commits what may be committed, and tells the followers. Returns false if there was nothing. */
export function advanceCommit(raft: Server): boolean {
  if (!maybeCommit(raft)) return false
  releasePostponedReads(raft)
  broadcastAppend(raft)
  return true
}

/** Appends proposals to the log and replicates them immediately. Returns the reason if they are dropped. */
function propose(raft: Server, proposals: readonly Entry[]): DropReason | undefined {
  assert(proposals.length > 0, 'a proposal proposes something')
  if (raft.tracker.get(raft.id) === undefined) return 'not-a-member'
  if (raft.leadTransferee !== NONE) return 'transferring'
  // Decode first, so that a malformed configuration change throws before the log is modified.
  const firstIndex = raft.log.lastIndex() + 1
  const pendingBefore = raft.pendingConfIndex
  const entries = proposals.map((entry, at) => {
    if (!isConfChange(entry)) return entry
    const isLeave = decodeConfChange(entry).changes.length === 0
    if (!raft.options.disableConfChangeValidation && !isConfChangeTimely(raft, isLeave ? 'leave' : 'change')) return NO_CHANGE
    raft.pendingConfIndex = firstIndex + at
    return entry
  })
  const dropped = appendAsLeader(raft, entries)
  if (dropped !== undefined) {
    raft.pendingConfIndex = pendingBefore
    return dropped
  }
  broadcastAppend(raft)
  return undefined
}

/** Replaces a configuration change that is not allowed now. The proposer takes the empty entry at its index as a rejection. */
const NO_CHANGE: Entry = { type: 'EntryNormal', term: 0, index: 0, data: new Uint8Array(0) }

/** One change at a time, and a joint configuration is left before anything else changes (thesis §4.1, §4.3). */
function isConfChangeTimely(raft: Server, kind: 'leave' | 'change'): boolean {
  const isPending = raft.pendingConfIndex > raft.log.applied
  return !isPending && (kind === 'leave') === isJoint(raft.tracker.conf)
}

/** Appends to the leader's own log; its acknowledgement to itself waits, like a follower's, until the entries are durable. */
export function appendAsLeader(raft: Server, proposals: readonly Entry[]): DropReason | undefined {
  const sizeBytes = payloadSizeBytes(proposals)
  // The first proposal always fits. So do empty entries, which a leader needs to start a term or leave a joint configuration.
  const isOverfull = raft.uncommittedBytes + sizeBytes > raft.options.maxUncommittedEntriesSize
  if (raft.uncommittedBytes > 0 && sizeBytes > 0 && isOverfull) return 'too-much-uncommitted'
  raft.uncommittedBytes += sizeBytes
  const { log, term } = raft
  let index = log.lastIndex()
  log.append(proposals.map(({ type, data }) => ({ type, term, index: ++index, data })))
  raft.send('MsgAppResp', raft.id, { index })
  return undefined
}

/**
 * Proposes leaving an auto-leave joint configuration once it has been applied here. During a leadership transfer the proposal is
 * dropped. This leader or the next one retries when it applies another entry.
 */
export function leaveJointIfDue(raft: Server): void {
  const isDue = raft.state === 'StateLeader' && raft.tracker.conf.autoLeave && raft.log.applied >= raft.pendingConfIndex
  if (isDue) propose(raft, [{ type: 'EntryConfChangeV2', term: 0, index: 0, data: new Uint8Array(0) }])
}
