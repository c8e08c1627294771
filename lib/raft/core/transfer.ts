/**
 * Raft leadership transfer, on the leader. `MsgTimeoutNow` tells the chosen follower to start an election at once. Sending it
 * ends the leader's read lease, because the others may then vote for that follower.
 */
import type { Progress } from './progress.js'
import { sendAppend } from './replication.js'
import type { Server } from './server.js'
import { NONE } from './state.js'

/**
 * Starts a leadership transfer: brings the peer's log up to date, then sends MsgTimeoutNow (thesis §3.10). Proposals are refused
 * meanwhile. After an election timeout the leader aborts the transfer and keeps leading.
 */
export function startTransfer(raft: Server, peer: Progress): void {
  if (peer.isLearner || peer.id === raft.leadTransferee) return
  abortTransfer(raft)
  if (peer.id === raft.id) return
  raft.electionElapsed = 0
  raft.leadTransferee = peer.id
  if (peer.match === raft.log.lastIndex()) sendTimeoutNow(raft, peer)
  else sendAppend(raft, peer)
}

/** Call after an acknowledgement. Sends MsgTimeoutNow if the peer is the transferee and has the whole log. */
export function continueTransfer(raft: Server, peer: Progress): void {
  if (peer.id === raft.leadTransferee && peer.match === raft.log.lastIndex()) sendTimeoutNow(raft, peer)
}

export function abortTransfer(raft: Server): void {
  raft.leadTransferee = NONE
}

function sendTimeoutNow(raft: Server, peer: Progress): void {
  raft.lease.giveAway()
  raft.send('MsgTimeoutNow', peer.id)
}
