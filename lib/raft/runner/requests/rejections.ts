/** The runner's errors. A definite failure and an unknown outcome have different codes. */
import { abortedError, type ConfChangeReason, messageOf, SkeinError } from '../../../base/errors.js'
import { type BasicStatus, type ConfState, RaftError, type RaftId } from '../../core/index.js'
import type { QuorumStatus } from '../status.js'

export function raftBusyError(limit: string): SkeinError<'ERR_SKEIN_BUSY'> {
  return new SkeinError('ERR_SKEIN_BUSY', `too much is under way (${limit}); try again later`, { limit })
}

export function tooLarge(size: number, limit: number): SkeinError<'ERR_SKEIN_TOO_LARGE'> {
  return new SkeinError('ERR_SKEIN_TOO_LARGE', `a proposal of ${size} bytes; expected 1 to ${limit}`, {
    what: 'proposal',
    size,
    limit,
  })
}

export function withoutLease(): SkeinError<'ERR_SKEIN_INVALID_OPTION'> {
  return new SkeinError(
    'ERR_SKEIN_INVALID_OPTION',
    'consistency: lease needs the option leaseReads on every peer; or ask linearizable',
    {
      option: 'consistency',
      got: 'lease',
    },
  )
}

export function notAVoter(id: RaftId): SkeinError<'ERR_SKEIN_PRECONDITION'> {
  return new SkeinError('ERR_SKEIN_PRECONDITION', `raft id ${id} is not a voter; promote it first`, {
    what: 'transferLeadership',
    reason: 'not-applicable',
  })
}

export function raftAbortedError(what: string): SkeinError<'ERR_SKEIN_ABORTED'> {
  return abortedError(what, `${what}: the caller's signal was aborted`)
}

/** Prefers the error that stopped the peer, such as a disk failure, because it is more informative. */
export function raftStoppedError(cause?: unknown): SkeinError {
  if (cause instanceof SkeinError) return cause
  return new SkeinError(
    'ERR_SKEIN_STOPPED',
    cause === undefined ? 'this peer is stopped' : `this peer is stopped after an error: ${messageOf(cause)}`,
    { what: 'raft' },
    cause === undefined ? undefined : { cause },
  )
}

export function confChangeRejected(reason: ConfChangeReason, explanation: string): SkeinError<'ERR_SKEIN_CONF_CHANGE'> {
  return new SkeinError('ERR_SKEIN_CONF_CHANGE', `the change of members was refused: ${explanation}`, {
    what: explanation,
    reason,
  })
}

export function notLeader({ id, lead }: Pick<BasicStatus, 'id' | 'lead'>): SkeinError<'ERR_SKEIN_NOT_LEADER'> {
  const leader = lead === 0 || lead === id ? undefined : String(lead)
  const message = leader === undefined ? 'no leader is known' : `raft id ${leader} leads`
  return new SkeinError('ERR_SKEIN_NOT_LEADER', `this peer is not the leader: ${message}`, { leader })
}

export function noQuorum({ voters, reachable }: QuorumStatus, id: RaftId, conf: ConfState): SkeinError<'ERR_SKEIN_NO_QUORUM'> {
  const reason = [conf.voters, conf.votersOutgoing, conf.learners].some((ids) => ids.includes(id))
    ? `${reachable} of ${voters} voters respond`
    : 'this peer is not a member; it was removed, or no leader has added it yet'
  return new SkeinError('ERR_SKEIN_NO_QUORUM', `no majority confirmed the read: ${reason}`, { voters, reachable })
}

/** Converts a dropped proposal into the error for its proposer. Other errors pass through. */
export function proposalRejected(error: unknown, status: BasicStatus): unknown {
  if (!(error instanceof RaftError) || error.code !== 'ERR_PROPOSAL_DROPPED') return error
  switch (error.reason) {
    case 'too-much-uncommitted':
      return raftBusyError('maxUncommittedBytes')
    case 'transferring':
      // Report no leader. The caller can retry shortly and find the new one.
      return new SkeinError('ERR_SKEIN_NOT_LEADER', 'this peer hands its leadership over', { leader: undefined })
    default:
      return notLeader(status)
  }
}
