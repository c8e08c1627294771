import type { Status } from '../../protocol/contract/status.js'
import type { StoredIdentity } from '../directory/state-dir.js'

/**
 * The result of `peer.status()` on a worker. A worker takes no part in Raft, so the Raft fields are empty, and `quorum` counts
 * the managers that it knows and those that it is connected to.
 */
export function workerStatus({ cluster, node, name }: StoredIdentity, managers: number, linked: number): Status {
  return {
    cluster,
    node,
    name,
    role: 'worker',
    leading: false,
    term: 0,
    leader: undefined,
    leaderName: undefined,
    commitIndex: 0,
    appliedIndex: 0,
    quorum: { voters: managers, reachable: linked, mayLose: 0 },
    stale: true,
  }
}
