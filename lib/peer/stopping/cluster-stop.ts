/** Detects that the whole cluster is stopping, so that the last peers do not wait for writes that cannot commit. */
import type { MembershipView } from '../../control/dispatcher/index.js'

export interface ClusterStopDeps {
  readonly membership: Pick<MembershipView, 'member' | 'observe'>
  /** Node ids; undefined on a worker, which does not know who votes. */
  voters(): readonly string[] | undefined
  /** Node ids. */
  managers(): readonly string[]
}

/**
 * Whether so many managers have announced their stop that no quorum remains. An unresponsive manager does not count, because it
 * may return.
 */
export function isQuorumGone({ membership, voters, managers }: ClusterStopDeps): boolean {
  const hasLeft = (node: string): boolean => membership.member(node)?.state === 'left'
  const voting = voters()
  if (voting !== undefined) return voting.filter(hasLeft).length * 2 >= voting.length && voting.length > 0
  const known = managers()
  return known.length > 0 && known.every(hasLeft)
}

/** Calls `callback` when `isQuorumGone` holds. Returns an unsubscribe function. */
export function whenQuorumGone(deps: ClusterStopDeps, callback: () => void): () => void {
  const check = (): void => {
    if (isQuorumGone(deps)) callback()
  }
  const undo = deps.membership.observe(check)
  check()
  return undo
}
