/**
 * Starts Raft elections: decides whether this peer may become a candidate, and sends its vote requests. "Thesis" refers to
 * Ongaro's 2014 dissertation on Raft.
 */
import { isConfChange } from './conf-change.js'
import { type Message, makeMessage } from './messages.js'
import type { Server } from './server.js'
import type { RaftId } from './state.js'

/**
 * - `pre-election`: tests whether this peer would win, without changing term or vote (thesis §9.6).
 * - `election`: an ordinary election.
 * - `transfer`: requested by the leader, so peers vote even though they have an active leader (thesis §3.10, §4.2.3).
 */
export type CampaignKind = 'pre-election' | 'election' | 'transfer'

const TRANSFER_CONTEXT: Uint8Array = new TextEncoder().encode('CampaignTransfer')

/** True for a vote request that is part of a leadership transfer. */
export function isTransferVote(m: Message): boolean {
  return m.context?.length === TRANSFER_CONTEXT.length && m.context.every((byte, at) => byte === TRANSFER_CONTEXT[at])
}

/** A voter's turn to replace a lost leader, counted from 0. Undefined for a peer that does not vote. */
export function successorRank(voters: readonly RaftId[], lost: RaftId, self: RaftId): number | undefined {
  return voters.includes(self) ? voters.filter((voter) => voter !== lost && voter < self).length : undefined
}

/** Starts an election, if this peer may. The name is etcd's, after `MsgHup`. */
export function hup(raft: Server, kind: CampaignKind): void {
  // `promotable`: this peer is a voter, and has no snapshot waiting to be installed.
  if (raft.state === 'StateLeader' || !raft.promotable || hasUnappliedConfChange(raft)) return
  // `isBound` means that this peer has promised the leader not to vote for a while, and the leader's lease may rely on that. Only
  // a transfer requested by that leader overrides the promise.
  if (kind !== 'transfer' && raft.isBound) return
  campaign(raft, kind)
}

/** Configuration changes take effect when applied. A peer with an unapplied change has a stale voter set and must not lead. */
export function hasUnappliedConfChange({ log }: Server): boolean {
  // While a long backlog is applied, the log may be compacted past `applied` before the core learns of the progress.
  return log.some(Math.max(log.applied + 1, log.firstIndex()), log.committed + 1, isConfChange)
}

/** Requests a vote or pre-vote from every voter. */
export function campaign(raft: Server, kind: CampaignKind): void {
  if (kind === 'pre-election') raft.becomePreCandidate()
  else raft.becomeCandidate()
  const [request, responseType] =
    kind === 'pre-election' ? (['MsgPreVote', 'MsgPreVoteResp'] as const) : (['MsgVote', 'MsgVoteResp'] as const)
  const term = kind === 'pre-election' ? raft.term + 1 : raft.term
  const { log } = raft
  for (const id of raft.tracker.voters.ids()) {
    if (id === raft.id) {
      // Our own vote counts once it is durable, like any other.
      raft.queue(makeMessage(responseType, raft.id, id, term))
      continue
    }
    const context = kind === 'transfer' ? TRANSFER_CONTEXT : null
    raft.queue(makeMessage(request, raft.id, id, term, { index: log.lastIndex(), logTerm: log.lastTerm(), context }))
  }
}

/**
 * Whether this peer is the only voter according to its entire log. If so, no other leader can exist and the peer may campaign
 * without waiting for an election timeout. Any later configuration would need this peer's acknowledgement, so it would be in this
 * log. Undefined while committed entries are unapplied, because they may add voters.
 */
export function votesAlone(raft: Pick<Server, 'id' | 'tracker' | 'log'>): boolean | undefined {
  return raft.log.applied < raft.log.committed ? undefined : isLastVoter(raft)
}

/** See `RawNode.isLastVoter`. */
export function isLastVoter({ id, tracker, log }: Pick<Server, 'id' | 'tracker' | 'log'>): boolean {
  const voters = tracker.voters.ids()
  if (voters.length !== 1 || voters[0] !== id) return false
  return !log.some(Math.max(log.applied + 1, log.firstIndex()), log.lastIndex() + 1, isConfChange)
}
