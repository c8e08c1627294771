/** Errors that a caller of the core may have to handle. Match on the code, never on the message. */
export type RaftErrorCode =
  /** The index lies before the first entry kept: only a snapshot has it. */
  | 'ERR_COMPACTED'
  /** The index lies after the last entry. */
  | 'ERR_UNAVAILABLE'
  /** The snapshot is no newer than the stored snapshot. */
  | 'ERR_SNAP_OUT_OF_DATE'
  /** The storage has no snapshot to send just now; the core asks again at the next chance. */
  | 'ERR_SNAPSHOT_TEMPORARILY_UNAVAILABLE'
  /** The proposal did not enter a log and never will; `reason` says why. */
  | 'ERR_PROPOSAL_DROPPED'
  /** A local-only message type arrived from another peer. */
  | 'ERR_STEP_LOCAL_MSG'
  /** A response came from a peer outside the configuration. */
  | 'ERR_STEP_PEER_NOT_FOUND'
  /** The configuration change is illegal in the present configuration. */
  | 'ERR_CONF_CHANGE'
  /** The leader's log conflicts with an entry committed here, so some member lost acknowledged entries. This peer must stop. */
  | 'ERR_OTHER_HISTORY'

/** Why a proposal was refused. The caller uses the reason to decide whether to try another peer, wait or give up. */
export type DropReason =
  'no-leader' | 'campaigning' | 'forwarding-disabled' | 'not-a-member' | 'transferring' | 'too-much-uncommitted'

/** An error that the caller of the core can handle. A violated internal invariant is a SkeinBug instead. */
export class RaftError extends Error {
  /** Always `RaftError`. Use `code` to tell errors apart. */
  override readonly name = 'RaftError'
  /** Says what was refused. Match on it with `isRaftError`. */
  readonly code: RaftErrorCode
  /** Set only for ERR_PROPOSAL_DROPPED. */
  readonly reason: DropReason | undefined
  /** Creates an error. A custom `Storage` throws one for an entry that is compacted or unavailable. */
  constructor(code: RaftErrorCode, message: string, reason?: DropReason) {
    super(message)
    this.code = code
    this.reason = reason
  }
}

// The messages match etcd/raft, so that its test scripts and its users recognise them. The instances are shared because a Storage
// throws them often and their stacks are never read.
/** A storage throws this for an index that it has dropped in favour of a snapshot. */
export const ErrCompacted = new RaftError('ERR_COMPACTED', 'requested index is unavailable due to compaction')
/** A storage throws this for an index past the end of its log. */
export const ErrUnavailable = new RaftError('ERR_UNAVAILABLE', 'requested entry at index is unavailable')
/** A storage throws this when it is given a snapshot that is no newer than its own. */
export const ErrSnapOutOfDate = new RaftError('ERR_SNAP_OUT_OF_DATE', 'requested index is older than the existing snapshot')
/** A storage throws this while it prepares a snapshot. The leader asks again later. */
export const ErrSnapshotTemporarilyUnavailable = new RaftError(
  'ERR_SNAPSHOT_TEMPORARILY_UNAVAILABLE',
  'snapshot is temporarily unavailable',
)
/** `step` refuses a message from the network whose type is only for local use. */
export const ErrStepLocalMsg = new RaftError('ERR_STEP_LOCAL_MSG', 'raft: cannot step raft local message')
/** `step` refuses a response from a node that is not in the configuration. */
export const ErrStepPeerNotFound = new RaftError('ERR_STEP_PEER_NOT_FOUND', 'raft: cannot step as peer not found')

/** Makes the error for a proposal that will never be in a log. */
export function proposalDropped(reason: DropReason): RaftError {
  return new RaftError('ERR_PROPOSAL_DROPPED', 'raft proposal dropped', reason)
}

export function otherHistory({ index, ours, theirs }: { index: number; ours: number; theirs: number }): RaftError {
  const message = `entry ${index} is committed here in term ${ours}, and the leader has another one there, of term ${theirs}`
  return Object.assign(new RaftError('ERR_OTHER_HISTORY', message), { terms: [ours, theirs] })
}

/** True for a RaftError of this code, also when two copies of skein are loaded. */
export function isRaftError(error: unknown, code: RaftErrorCode): error is RaftError {
  return error instanceof Error && 'code' in error && error.code === code
}
