import { mebibytes } from '../../model/nodes/manager-memory.js'
import type { RaftRunnerStatus } from '../../raft/runner/index.js'

/** What a starting manager does with a snapshot from the leader, for its log. Undefined if it has none. */
export function describeCatchUp(transfers: RaftRunnerStatus['transfers'], isRestoring: boolean): string | undefined {
  if (isRestoring) return "it is loading the cluster's state from the leader's snapshot"
  const incoming = transfers.find(({ direction }) => direction === 'in')
  return (
    incoming &&
    `it is receiving the cluster's state from the leader: ${mebibytes(incoming.doneBytes)} of ${mebibytes(incoming.sizeBytes)}`
  )
}
