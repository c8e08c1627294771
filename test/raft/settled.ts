import type { RaftRunnerStatus } from '../../lib/raft/index.js'

type Status = Pick<RaftRunnerStatus, 'id' | 'role' | 'term' | 'lastIndex' | 'conf' | 'progress'>

/**
 * Whether an election is over for all these peers. A majority is not enough: a rival may have entered a higher term, or a pre-vote
 * for it may wait behind a slow sync. Either deposes the winner later. A voter that acknowledges the winner's log holds neither.
 */
export function isSettled(leader: Status, peers: readonly Status[]): boolean {
  const follows = ({ id, term }: Status) => term === leader.term && leader.progress.get(id)?.match === leader.lastIndex
  const otherVoters = peers.filter(({ id }) => id !== leader.id && leader.conf.voters.includes(id))
  return leader.role === 'leader' && otherVoters.every(follows)
}
