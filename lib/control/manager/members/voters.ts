/** This manager's view of Raft's voters: which nodes they are, and which of them it reaches. */

import type { Node } from '../../../model/nodes/node.js'
import { wasLastStalled } from '../../../model/nodes/stalled-disk.js'
import { votersOf } from '../../../raft/core/membership.js'
import { keepsUp } from '../../../raft/core/standby-wait.js'
import type { ManagerOptions } from '../options.js'
import type { StoreReplica } from '../replica/replica.js'
import { type ManagerRecord, managerRecords, type VoteFacts } from './electorate.js'
import type { QuorumGuardView } from './quorum-guard.js'

export class Voters {
  readonly #options: ManagerOptions
  readonly #replica: StoreReplica

  constructor(options: ManagerOptions, replica: StoreReplica) {
    this.#options = options
    this.#replica = replica
  }

  /** The node ids of the voters, with '' for a voter whose node is not known here. */
  nodes(raftIds = votersOf(this.#replica.raft.status().conf)): readonly string[] {
    return raftIds.map((id) => (id === this.#options.raftId ? this.#options.node : (this.#replica.links.nodeOf(id) ?? '')))
  }

  /** The reachable voters. The leader counts those that responded recently, and a follower those with a live link. */
  reachable(): ReadonlySet<number> {
    const { conf, quorum, role, id } = this.#replica.raft.status()
    if (role === 'leader') return new Set(quorum.answering)
    const responsive = votersOf(conf).filter((voter) => {
      if (voter === id) return true
      const node = this.#replica.links.nodeOf(voter)
      return node !== undefined && this.#options.pool.link(node) !== undefined
    })
    return new Set(responsive)
  }

  records(): readonly ManagerRecord[] {
    return managerRecords(this.#replica.store.view().managerNodes())
  }

  facts(): VoteFacts {
    const [{ store, raft }, { node, votingRule: managers, expect, electionTicks, tickMs }] = [this.#replica, this.#options]
    return {
      cluster: store.view().cluster,
      records: this.records(),
      voters: votersOf(raft.status().conf),
      own: { node, managers, expect },
      nowMs: store.time.peek(),
      electionMs: electionTicks * tickMs,
    }
  }

  /** The records of this node and of the managers that are worth dialling. A stopped standby dials the voters when it returns. */
  activeManagers() {
    const { learners } = this.#replica.raft.status().conf
    const isRetired = ({ state, raftId = 0 }: Node): boolean => state === 'down' && learners.includes(raftId)
    const nodes = [...this.#replica.store.view().nodes()]
    return nodes.filter((each) => each.id === this.#options.node || (each.role === 'manager' && !isRetired(each)))
  }

  /**
   * True if a write is acknowledged from a single disk. A standby cannot see the others' logs, and takes itself to count while it
   * has a leader and its own writes finish.
   */
  isOnOneDisk(hasLeader: boolean): boolean {
    const { clock, electionTicks, tickMs } = this.#options
    const { id: self, role, conf, progress, commitIndex } = this.#replica.raft.status()
    if (votersOf(conf).length !== 1 || !hasLeader) return false
    const isWriting = clock.now() - (this.#replica.raft.writingSinceMs ?? clock.now()) < electionTicks * tickMs
    const counts = (id: number): boolean => {
      const peer = progress.get(id)
      return role === 'leader' ? peer !== undefined && keepsUp(peer, commitIndex) : id === self && isWriting
    }
    const copies = this.records().filter(({ raftId }) => conf.voters.includes(raftId) || counts(raftId))
    return copies.filter(({ isEphemeral }) => !isEphemeral).length === 1
  }

  /** What decides whether a manager can be demoted or removed without losing the quorum. */
  guardView(): QuorumGuardView {
    const { node: leader } = this.#options
    const canWrite = (node = ''): boolean => !wasLastStalled(this.#replica.store.view().node(node), this.#options.load(node))
    const working = [...this.reachable()].filter((id) => canWrite(this.nodes([id])[0]))
    const { conf, progress, commitIndex } = this.#replica.raft.status()
    const hasStandby = [...progress.values()].some((peer) => keepsUp(peer, commitIndex))
    return { leader, conf, reachable: new Set(working), hasStandby }
  }

  roleOf(raftId: number): 'leader' | 'voter' | 'learner' | undefined {
    const { conf, leader } = this.#replica.raft.status()
    if (raftId === leader) return 'leader'
    if (votersOf(conf).includes(raftId)) return 'voter'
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
