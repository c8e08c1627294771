/**
 * Linearizable reads on the Raft leader, by the ReadIndex method (Ongaro 2014 §6.4). The leader notes its commit index, confirms
 * with a round of heartbeats that it still leads, and returns that index. The requester may read once it has applied the index. A
 * "position" numbers the waiting reads; heartbeats carry the latest one, and responses echo it.
 *
 * A follower sends its own term as the `index` of its request. That often saves the round; see `witnessedIndex`.
 */
import { type Message, makeMessage } from './messages.js'
import { broadcastHeartbeat } from './replication.js'
import type { Server } from './server.js'
import { NONE, type RaftId } from './state.js'

/** A member, and a term that it was in after a read began. @internal */
export interface ReadWitness {
  readonly id: RaftId
  readonly term: number
}

/** Handles a local or forwarded read request on the leader. */
export function requestRead(raft: Server, request: Message): void {
  if (!raft.committedInCurrentTerm()) {
    raft.reads.postpone(request)
    return
  }
  const index = witnessedIndex(raft, { id: request.from, term: request.index })
  if (index !== undefined) {
    respond(raft, request, index)
    return
  }
  enqueue(raft, request)
  requestConfirmation(raft)
}

/**
 * The index at which a leader may read without a round of heartbeats, or undefined. A witness in the leader's term proves as much
 * as its response to a heartbeat: when the read began, it had voted for no later leader. If the two form a quorum, as they do
 * among three voters, no later leader existed.
 */
export function witnessedIndex(raft: Server, witness: ReadWitness): number | undefined {
  if (raft.state !== 'StateLeader' || witness.term !== raft.term || !raft.committedInCurrentTerm()) return undefined
  return raft.tracker.voters.isQuorum((id) => id === raft.id || id === witness.id) ? raft.log.committed : undefined
}

/** Resumes the reads that waited for the first commit of the term. They share one heartbeat round. */
export function releasePostponedReads(raft: Server): void {
  const requests = raft.reads.takePostponed()
  for (const request of requests) enqueue(raft, request)
  if (requests.length > 0) requestConfirmation(raft)
}

function enqueue(raft: Server, request: Message): void {
  const { committed } = raft.log
  if (raft.options.readOnlyOption === 'lease') respond(raft, request, committed)
  else raft.reads.add(committed, request)
}

function requestConfirmation(raft: Server): void {
  raft.reads.ack(raft.id, raft.reads.lastPosition)
  respondToConfirmed(raft)
  if (raft.reads.lastPosition > 0) broadcastHeartbeat(raft)
}

/** A follower's heartbeat response proves that it still followed us at the position it echoes. */
export function acknowledgeReads(raft: Server, from: RaftId, context: Uint8Array | null): void {
  const position = readPosition(context)
  if (position === 0) return
  raft.reads.ack(from, position)
  respondToConfirmed(raft)
}

function respondToConfirmed(raft: Server): void {
  for (const { index, request } of raft.reads.takeConfirmed(raft.tracker.voters)) respond(raft, request, index)
}

function respond(raft: Server, request: Message, index: number): void {
  if (request.from === NONE || request.from === raft.id) {
    raft.readStates.push({ index, requestCtx: request.entries[0]!.data })
    return
  }
  raft.queue(makeMessage('MsgReadIndexResp', raft.id, request.from, raft.term, { index, entries: request.entries }))
}

/** The position in a heartbeat context; 0 if there is none. */
function readPosition(context: Uint8Array | null): number {
  return numberAt(context, 0)
}

/**
 * The number of the heartbeat that is answered; 0 if it had none.
 * @advanced Use `RawNode`, which numbers heartbeats and matches their responses itself.
 */
export function beatOf(context: Uint8Array | null): number {
  return numberAt(context, 8)
}

function numberAt(context: Uint8Array | null, at: 0 | 8): number {
  if (context === null || (context.length !== 8 && context.length !== 16) || context.length === at) return 0
  return Number(new DataView(context.buffer, context.byteOffset, context.length).getBigUint64(at))
}
