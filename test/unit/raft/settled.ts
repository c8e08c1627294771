/** Lets Raft tests wait for a stable leader. `progress.get(id).match` is the last log index that a follower has acknowledged. */
import type { RaftRunnerStatus } from '../../../lib/raft/runner/index.js'

type Status = Pick<RaftRunnerStatus, 'id' | 'role' | 'term' | 'lastIndex' | 'conf' | 'progress'>

/**
 * Whether the election is over: every other voter among `peers` is in the leader's term and has acknowledged its whole log. A
 * majority is not enough. Another candidate may have entered a higher term, or a pre-vote for it may be waiting for a slow disk
 * sync, and either would depose the winner later.
 */
export function isSettled(leader: Status, peers: readonly Status[]): boolean {
  const follows = ({ id, term }: Status) => term === leader.term && leader.progress.get(id)?.match === leader.lastIndex
  const otherVoters = peers.filter(({ id }) => id !== leader.id && leader.conf.voters.includes(id))
  return leader.role === 'leader' && otherVoters.every(follows)
}
