/** This manager's view of Raft's voters: which nodes they are, and which of them it reaches. */

import { wasLastStalled } from '../../../model/nodes/stalled-disk.js'
import type { ManagerOptions } from '../options.js'
import type { StoreReplica } from '../replica/replica.js'
import { isRetired } from './known-managers.js'
import type { QuorumGuardView } from './quorum-guard.js'
import { voterFloor } from './votes.js'

export class Voters {
  readonly #options: ManagerOptions
  readonly #replica: StoreReplica

  constructor(options: ManagerOptions, replica: StoreReplica) {
    this.#options = options
    this.#replica = replica
  }

  /** The node ids of the voters, with '' for a voter whose node is not known here. */
  nodes(raftIds = this.#replica.raft.status().conf.voters): readonly string[] {
    return raftIds.map((id) => (id === this.#options.raftId ? this.#options.node : (this.#replica.links.nodeOf(id) ?? '')))
  }

  /** The reachable voters. The leader counts those that responded recently, and a follower those with a live link. */
  reachable(): ReadonlySet<number> {
    const { conf, quorum, role, id } = this.#replica.raft.status()
    if (role === 'leader') return new Set(quorum.answering)
    const responsive = conf.voters.filter((voter) => {
      if (voter === id) return true
      const node = this.#replica.links.nodeOf(voter)
      return node !== undefined && this.#options.pool.link(node) !== undefined
    })
    return new Set(responsive)
  }

  /** Stopped managers lose their vote while there are more voters than this. Undefined if they always keep it. */
  floor(): number | undefined {
    return voterFloor(this.#options.expect ?? this.#replica.store.view().cluster?.expect, this.#options.votersWanted)
  }

  /** The records of this node and of the managers that are not retired. A retired manager is down and has lost its vote. */
  activeManagers() {
    const [floor, learners] = [this.floor(), this.#replica.raft.status().conf.learners]
    const nodes = [...this.#replica.store.view().nodes()]
    return nodes.filter(
      (each) => each.id === this.#options.node || (each.role === 'manager' && !isRetired(each, floor, learners)),
    )
  }

  /** What decides whether a manager can be demoted or removed without losing the quorum. */
  guardView(): QuorumGuardView {
    const { node: leader, votersWanted } = this.#options
    const canWrite = (node = ''): boolean => !wasLastStalled(this.#replica.store.view().node(node), this.#options.load(node))
    const working = [...this.reachable()].filter((id) => canWrite(this.nodes([id])[0]))
    return { leader, conf: this.#replica.raft.status().conf, reachable: new Set(working), votersWanted }
  }

  roleOf(raftId: number): 'leader' | 'voter' | 'learner' | undefined {
    const { conf, leader } = this.#replica.raft.status()
    if (raftId === leader) return 'leader'
    if (conf.voters.includes(raftId)) return 'voter'
    return conf.learners.includes(raftId) ? 'learner' : undefined
  }

  /** Each voter's record, and whether it responds. */
  describe() {
    const { node, membership } = this.#options
    const linked = this.nodes([...this.reachable()])
    return this.nodes().map((id) => ({
      ...(this.#replica.store.view().node(id) ?? { name: id || 'unknown' }),
      // The connection to a frozen peer stays open for a while, so check its membership state too.
      isReachable: id === node || (linked.includes(id) && (membership?.member(id)?.state ?? 'alive') === 'alive'),
    }))
  }
}
