/**
 * The messages that a Raft leader sends to its followers: log entries, heartbeats, and a snapshot if the entries that a follower
 * needs have been compacted.
 */
import { payloadSizeBytes } from './entries.js'
import { isRaftError } from './errors.js'
import type { Progress } from './progress.js'
import type { Server } from './server.js'
import type { Snapshot } from './state.js'

/** Sends a peer the entries it lacks, or an empty append with the commit index; nothing while it is paused. */
export function sendAppend(raft: Server, peer: Progress): void {
  appendTo(raft, peer, 'even-empty')
}

/** Sends a peer one more message of entries it lacks; false if there was none to send. */
export function sendEntries(raft: Server, peer: Progress): boolean {
  return appendTo(raft, peer, 'only-entries')
}

export function broadcastAppend(raft: Server): void {
  for (const peer of raft.tracker.members) if (peer.id !== raft.id) sendAppend(raft, peer)
}

function appendTo(raft: Server, peer: Progress, mode: 'even-empty' | 'only-entries'): boolean {
  if (peer.paused) return false
  const { log } = raft
  const index = peer.next - 1
  const logTerm = log.term(index)
  if (logTerm === undefined) return sendSnapshot(raft, peer)
  // Send an empty append even when the window is full. Otherwise the loss of all in-flight messages would go unnoticed.
  const throttled = peer.state === 'StateReplicate' && peer.inflights.full
  const entries = throttled ? [] : log.entriesFrom(peer.next, raft.options.maxSizePerMsg)
  if (entries.length === 0 && mode === 'only-entries') return false
  raft.send('MsgApp', peer.id, { index, logTerm, entries, commit: log.committed })
  peer.sentEntries(entries.length, payloadSizeBytes(entries))
  peer.sentCommit = log.committed
  return true
}

function sendSnapshot(raft: Server, peer: Progress): boolean {
  // Snapshots are large, so do not send one to a peer that may be down.
  if (!peer.recentActive) return false
  const snapshot = availableSnapshot(raft)
  if (snapshot === undefined) return false
  peer.becomeSnapshot(snapshot.index)
  raft.send('MsgSnap', peer.id, { snapshot })
  return true
}

function availableSnapshot(raft: Server): Snapshot | undefined {
  try {
    return raft.log.snapshot()
  } catch (error) {
    // The storage is still creating a snapshot. The next append or heartbeat retries.
    if (isRaftError(error, 'ERR_SNAPSHOT_TEMPORARILY_UNAVAILABLE')) return undefined
    throw error
  }
}

/**
 * Sends a heartbeat to every other member, numbered if the options require it. Each heartbeat carries the position of the last
 * waiting read, so the next round makes up for a lost one.
 */
export function broadcastHeartbeat(raft: Server): void {
  const { votePromise, numberedHeartbeats } = raft.options
  const context = raft.reads.heartbeatContext(votePromise > 0 || numberedHeartbeats ? raft.lease.nextBeat() : 0)
  for (const peer of raft.tracker.members) {
    if (peer.id === raft.id) continue
    // Cap the commit index at the peer's match index. Its later entries may differ from ours.
    const commit = Math.min(peer.match, raft.log.committed)
    raft.send('MsgHeartbeat', peer.id, { commit, context })
    peer.sentCommit = commit
  }
}
